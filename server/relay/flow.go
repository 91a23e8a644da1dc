package relay

import (
	"slices"
	"strings"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
)

// path is how bytes reach a follower. The values appear in metric labels.
type path string

const (
	// pathStore is for records that the follower reads from a bucket. Only these bytes do not cross AZs.
	pathStore path = "store"
	// pathPointer is for the pointers to such records.
	pathPointer path = "pointer"
	// pathInline is for records on the relayed route that the leader sends in its Fetch response.
	pathInline path = "inline"
	// pathDirect is for records that are replicated as in stock Kafka.
	pathDirect path = "direct"
)

// counterKey identifies a byte count.
type counterKey struct {
	path path
	// reason is empty unless the path is inline or direct.
	reason health.Reason
}

// counters holds bytes since the daemon started.
type counters map[counterKey]uint64

// sum returns the bytes on the given paths, for all reasons.
func (c counters) sum(paths ...path) uint64 {
	var total uint64
	for key, bytes := range c {
		if slices.Contains(paths, key.path) {
			total += bytes
		}
	}
	return total
}

// replicated returns the record bytes, all of which would have crossed AZs with stock Kafka.
func (c counters) replicated() uint64 { return c.sum(pathStore, pathInline, pathDirect) }

// crossAZ returns the bytes that did cross AZs.
func (c counters) crossAZ() uint64 { return c.sum(pathPointer, pathInline, pathDirect) }

// avoided returns by how many bytes the relay has reduced the cross-AZ traffic, or 0 if it has not.
func (c counters) avoided() uint64 {
	if c.crossAZ() > c.replicated() {
		return 0
	}
	return c.replicated() - c.crossAZ()
}

// flow is the traffic to one follower. It is guarded by the mutex of [traffic].
type flow struct {
	follower int32
	bytes    counters
	// samples has the recent, complete samples, from which package health derives the verdict.
	samples []health.Sample
	// current is the sample in progress.
	current health.Sample

	// fetchers is the number of the follower's fetchers that accept pointers, as of the agent's latest request.
	fetchers uint32
	// blocked is why the follower could not use the relay at all, as of that request. It is zero if the follower could.
	blocked health.Cause

	// isSwitching is set if, in the current sample, the follower has fetched a relayed topic directly without a known
	// cause. That is normal for a moment after a route change.
	isSwitching bool
	// switchingSamples counts the consecutive complete samples in which isSwitching was set.
	switchingSamples int
}

// record counts what the leader has served to the follower, and attributes the cross-AZ records to their causes.
func (f *flow) record(served *walbridgev1.FollowerTraffic, blocked health.Cause, table *topicTable) {
	f.fetchers = served.GetFetchers()
	f.blocked = blocked
	if blocked.Reason != "" && !blocked.Reason.IsCooldown() {
		// A lasting cause is recorded even if no records are produced, so that a fault shows before it costs money.
		f.current.Add(blocked, "", 0)
	}
	f.addPointers(served.GetPointerBytes())
	for _, topic := range served.GetTopics() {
		f.addStored(topic.GetStoredBytes())
		for reason, bytes := range topic.GetInlineBytes() {
			f.addInline(health.Parse(reason, health.StoreUnavailable), bytes)
		}
		if topic.GetDirectBytes() > 0 {
			f.addDirect(f.directCause(topic, table), topic.GetName(), topic.GetDirectBytes())
		}
	}
}

func (f *flow) addPointers(bytes uint64) {
	f.bytes[counterKey{path: pathPointer}] += bytes
	f.current.CrossAZ += int64(bytes)
}

func (f *flow) addStored(bytes uint64) {
	f.bytes[counterKey{path: pathStore}] += bytes
	f.current.Replicated += int64(bytes)
	f.current.Relayed += int64(bytes)
}

func (f *flow) addInline(reason health.Reason, bytes uint64) {
	f.bytes[counterKey{path: pathInline, reason: reason}] += bytes
	f.current.Replicated += int64(bytes)
	f.current.CrossAZ += int64(bytes)
	if !reason.IsFault() {
		f.current.Relayed += int64(bytes)
	}
	f.current.Add(health.Cause{Reason: reason}, "", int64(bytes))
}

func (f *flow) addDirect(cause health.Cause, topic string, bytes uint64) {
	f.bytes[counterKey{path: pathDirect, reason: cause.Reason}] += bytes
	f.current.Replicated += int64(bytes)
	f.current.CrossAZ += int64(bytes)
	f.current.Add(cause, topic, int64(bytes))
}

// directCause returns why the follower has fetched records of a topic directly. It can set isSwitching.
func (f *flow) directCause(served *walbridgev1.ServedTopic, table *topicTable) health.Cause {
	var id topicID
	copy(id[:], served.GetTopicId())
	reported := table.topics[id]
	switch {
	case f.isBlockedFor(served.GetName(), reported):
		return f.blocked
	case reported.isCatchingUp(f.follower):
		return health.Cause{Reason: health.CatchUp}
	case !reported.isWhollyRelayed():
		return health.Cause{Reason: health.Policy}
	}
	// The topic should be relayed. The follower gets health.MaxSamples samples to switch routes, and is at fault afterwards.
	f.isSwitching = true
	if f.switchingSamples >= health.MaxSamples {
		return health.Cause{Reason: health.Slow, Detail: "partitions of relayed topics are still fetched directly"}
	}
	return health.Cause{Reason: health.CatchUp}
}

// isBlockedFor reports whether f.blocked is the explanation for the direct fetches of a topic.
func (f *flow) isBlockedFor(name string, reported topic) bool {
	isInternal := strings.HasPrefix(name, "__") // Internal topics are never relayed.
	if f.blocked.Reason == "" || isInternal {
		return false
	}
	// A cooldown affects only the relayed topics.
	return reported.GetRelayed() || !f.blocked.Reason.IsCooldown()
}

// endSample completes the current sample, and starts the next.
func (f *flow) endSample() {
	kept := f.samples
	if len(kept) >= health.MaxSamples {
		kept = kept[1:]
	}
	// Build a new slice, because assessments read the old slice without the lock.
	f.samples = append(slices.Clone(kept), f.current)
	f.current = health.Sample{}

	if f.isSwitching {
		f.switchingSamples++
	} else {
		f.switchingSamples = 0
	}
	f.isSwitching = false
}
