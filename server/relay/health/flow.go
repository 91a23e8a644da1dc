package health

import (
	"cmp"
	"maps"
	"slices"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

const (
	// Interval is the duration of a Sample.
	Interval = time.Second
	// MaxSamples is the number of samples on which a verdict is based.
	MaxSamples = 10
	// minFaultRatio is the share of faults that makes a sample faulty, among the bytes that should go through the relay.
	minFaultRatio = 0.1
	// minFaultySamples is the number of recent faulty samples that makes a flow failing. A route change, a single
	// cooldown or a broker's crash does not last that long.
	minFaultySamples = 3
	// minorCauseRatio is the fraction of a healthy flow's relayed bytes below which a cause needs no remedy. Even a healthy
	// flow has occasional timeouts and small uploads.
	minorCauseRatio = 0.05
)

// Cause explains why records cross AZs.
type Cause struct {
	Reason Reason
	// Detail is a message for the operator. Default: the summary of Reason.
	Detail string
}

// toProto returns the cause with its remedy, and with the rate of the records that it explains.
func (c Cause) toProto(bytesPerSecond float64) *walbridgev1.RelayCause {
	return &walbridgev1.RelayCause{
		Reason:         string(c.Reason),
		Detail:         cmp.Or(c.Detail, c.Reason.Summary()),
		Remedy:         c.Reason.Remedy(),
		BytesPerSecond: bytesPerSecond,
	}
}

// Sample is the traffic from one leader to one follower during one Interval. The zero value is empty.
type Sample struct {
	// Replicated counts the record bytes that the follower fetched, on any route.
	Replicated int64
	// CrossAZ counts the bytes that crossed AZs for those fetches: direct and inline records, and pointers.
	CrossAZ int64
	// Relayed counts the record bytes that went through the relay without a known fault.
	Relayed int64

	// causes divides the cross-AZ records by reason.
	causes map[Reason]portion
	// directBytes divides the directly fetched records by topic and reason.
	directBytes map[topicReason]int64
}

// portion is the cross-AZ records that one reason explains.
type portion struct {
	bytes int64
	// detail is from the most recent cause with that reason.
	detail string
}

// plus returns the sum of p and a more recent portion.
func (p portion) plus(later portion) portion {
	return portion{bytes: p.bytes + later.bytes, detail: later.detail}
}

type topicReason struct {
	topic  string
	reason Reason
}

// Add attributes cross-AZ record bytes to a cause. Zero bytes record a cause whose fetches returned no records. The topic
// is empty unless the bytes were fetched directly.
func (s *Sample) Add(cause Cause, topic string, bytes int64) {
	if s.causes == nil {
		s.causes = map[Reason]portion{}
		s.directBytes = map[topicReason]int64{}
	}
	s.causes[cause.Reason] = s.causes[cause.Reason].plus(portion{bytes: bytes, detail: cause.Detail})
	if topic != "" {
		s.directBytes[topicReason{topic: topic, reason: cause.Reason}] += bytes
	}
}

// isFaulty reports whether faults affect a significant share of the sample. A fault without records counts if nothing was
// relayed either.
func (s Sample) isFaulty() bool {
	hasFault := false
	var faultyBytes int64
	for reason, explained := range s.causes {
		if reason.IsFault() {
			hasFault = true
			faultyBytes += explained.bytes
		}
	}
	relayableBytes := faultyBytes + s.Relayed
	return hasFault && float64(faultyBytes) >= minFaultRatio*float64(relayableBytes)
}

// Flow is the replication from a leader to a follower.
type Flow struct {
	Leader, Follower int32
	// Replicated is the total of [Sample.Replicated] since the daemon started.
	Replicated uint64
	// CrossAZ is the total of [Sample.CrossAZ] since the daemon started.
	CrossAZ uint64
	// Samples holds at most MaxSamples consecutive samples, oldest first.
	Samples []Sample
}

// perSecond converts bytes to a mean rate over all of the flow's samples.
func (f Flow) perSecond(bytes int64) float64 {
	samples := max(1, len(f.Samples))
	return float64(bytes) / (float64(samples) * Interval.Seconds())
}

// causes returns the cross-AZ records of all samples, by reason.
func (f Flow) causes() map[Reason]portion {
	causes := map[Reason]portion{}
	for _, sample := range f.Samples {
		for reason, explained := range sample.causes {
			causes[reason] = causes[reason].plus(explained)
		}
	}
	return causes
}

// directBytes returns the directly fetched records of all samples, by topic and reason.
func (f Flow) directBytes() map[topicReason]int64 {
	total := map[topicReason]int64{}
	for _, sample := range f.Samples {
		for key, bytes := range sample.directBytes {
			total[key] += bytes
		}
	}
	return total
}

// assess returns the flow's traffic, whether it is failing, and the main cause of its cross-AZ records.
func (f Flow) assess() *walbridgev1.RelayFlow {
	traffic := &walbridgev1.RelayTraffic{ReplicatedBytes: f.Replicated, CrossAzBytes: f.CrossAZ}
	faultySamples := 0
	relayedPerSecond := 0.0
	for _, sample := range f.Samples {
		addTraffic(traffic, &walbridgev1.RelayTraffic{
			ReplicatedBytesPerSecond: f.perSecond(sample.Replicated),
			CrossAzBytesPerSecond:    f.perSecond(sample.CrossAZ),
		})
		relayedPerSecond += f.perSecond(sample.Relayed)
		if sample.isFaulty() {
			faultySamples++
		}
	}
	flow := &walbridgev1.RelayFlow{Leader: f.Leader, Follower: f.Follower, Traffic: traffic}

	causes := f.causes()
	if faultySamples >= minFaultySamples {
		// The cause of a failure is the largest fault, even if another reason explains more bytes.
		maps.DeleteFunc(causes, func(reason Reason, _ portion) bool { return !reason.IsFault() })
		flow.Failing = true
		flow.Cause = f.largestCause(causes)
		return flow
	}
	maps.DeleteFunc(causes, func(_ Reason, explained portion) bool { return explained.bytes <= 0 })
	flow.Cause = f.largestCause(causes)
	if flow.Cause != nil && flow.Cause.BytesPerSecond < minorCauseRatio*relayedPerSecond {
		flow.Cause.Remedy = ""
	}
	return flow
}

// largestCause returns the cause with the most bytes, or nil if there are no causes. Ties go to the first reason by name.
func (f Flow) largestCause(causes map[Reason]portion) *walbridgev1.RelayCause {
	var largest *walbridgev1.RelayCause
	for _, reason := range slices.Sorted(maps.Keys(causes)) {
		explained := causes[reason]
		rate := f.perSecond(explained.bytes)
		if largest == nil || rate > largest.BytesPerSecond {
			largest = Cause{Reason: reason, Detail: explained.detail}.toProto(rate)
		}
	}
	return largest
}
