// Package routing decides, on the leader, which topics replicate through object storage and which replicate directly.
// The policy is a pure function of the previous decisions and a traffic sample. The agent then exempts single requests
// and partitions. See docs/design/adr/0020-routing.md.
package routing

import (
	"fmt"
	"math"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

const (
	// rateWindow is the time constant of the moving average of produce rates.
	rateWindow = 2 * time.Second
	// A topic is relayed after enterDelay of sufficient volume, and direct after leaveDelay below half of that volume.
	enterDelay = 3 * time.Second
	leaveDelay = 10 * time.Second
	// MinTopicRate is the rate, in bytes per second, below which a topic saves too little to justify delaying its
	// consumers: $10 a month with RF=3 on AWS.
	MinTopicRate = 0.1e6

	selectTopic = "if its clients tolerate the added latency, select the topic"
)

// Policy holds the parameters of routing.
type Policy struct {
	// Auto enables automatic routing. Without it, topics with no rule are direct.
	Auto bool
	// MinRate returns the combined rate of relayed topics, in bytes per second, from which object storage saves money
	// with the given number of cross-AZ followers. It may return 0 or +Inf.
	MinRate func(followers float64) float64
}

// TopicID is a Kafka topic id.
type TopicID = [16]byte

// Sample is a topic's traffic on this leader during one interval.
type Sample struct {
	Rule walbridgev1.TopicRule
	// Bytes were produced. EligibleBytes and EligibleBatches exclude the partitions that the agent keeps direct.
	Bytes, EligibleBytes, EligibleBatches uint64
	// Followers is the mean number of followers in other racks per partition.
	Followers float64
	// Partitions counts the topic's partitions on this leader. LatencyBound and LeaderChanges count those that the agent
	// keeps direct, by reason.
	Partitions, LatencyBound, LeaderChanges int
	// Producer is the client id of its busiest latency-bound producer, or nil if none is known.
	Producer *string
}

// Explanation describes a decision to an operator.
type Explanation struct {
	Reason string
	// Remedy is how to relay the direct traffic. It is empty if there is none, or if no action is needed.
	Remedy string
	// Selectable reports whether selecting the topic explicitly would relay that traffic.
	Selectable bool
}

// Route is the decision for a topic. The zero value is direct.
type Route struct {
	Relayed bool
	Explanation
	// DirectPartitions is the number of partitions that are direct even if the topic is relayed.
	DirectPartitions int
	// Rate, EligibleRate and BatchRate are the moving averages of the sample's counts, per second.
	Rate, EligibleRate, BatchRate float64
	// IsCandidate reports whether the topic is relayed, or would be if the broker had enough such traffic.
	IsCandidate bool

	// pending is how long the volume has favored the other route.
	pending time.Duration
}

// Decide returns the route of every sampled topic after an interval, which must be positive. It does not modify its
// arguments.
func (p Policy) Decide(previous map[TopicID]Route, samples map[TopicID]Sample, interval time.Duration) map[TopicID]Route {
	routes := make(map[TopicID]Route, len(samples))
	var automatic []TopicID
	var total float64 // of the topics that would share objects, each as a fraction of its MinRate
	for id, s := range samples {
		r := previous[id].withRates(s, interval)
		r.DirectPartitions = 0
		isForced, fixed := p.fixedRoute(s)
		isAutomatic := fixed.Reason == ""
		if isAutomatic {
			automatic = append(automatic, id)
		} else {
			r.Relayed, r.Explanation, r.pending = isForced, fixed, 0
		}
		if isForced {
			r = r.withDirectPartitions(s)
		}
		hasForcedTraffic := isForced && r.EligibleRate > 0
		hasVolume := isAutomatic && r.EligibleRate >= r.threshold()*MinTopicRate
		if hasForcedTraffic || hasVolume {
			total += r.EligibleRate / p.MinRate(s.Followers)
		}
		r.IsCandidate = hasVolume || r.Relayed
		routes[id] = r
	}
	for _, id := range automatic {
		routes[id] = p.routeByVolume(routes[id], samples[id], total, interval).withDirectPartitions(samples[id])
	}
	return routes
}

// withRates adds a sample to the moving averages.
func (r Route) withRates(s Sample, interval time.Duration) Route {
	weight := 1 - math.Exp(-interval.Seconds()/rateWindow.Seconds())
	r.Rate += weight * (float64(s.Bytes)/interval.Seconds() - r.Rate)
	r.EligibleRate += weight * (float64(s.EligibleBytes)/interval.Seconds() - r.EligibleRate)
	r.BatchRate += weight * (float64(s.EligibleBatches)/interval.Seconds() - r.BatchRate)
	return r
}

// fixedRoute returns the route of a topic whose traffic does not matter. Otherwise the explanation is empty.
func (p Policy) fixedRoute(s Sample) (relayed bool, _ Explanation) {
	direct := func(reason, remedy string) (bool, Explanation) {
		return false, Explanation{reason, remedy, remedy == selectTopic}
	}
	switch {
	case s.Rule == walbridgev1.TopicRule_TOPIC_RULE_INTERNAL:
		return direct("internal topic", "none: internal topics are always direct")
	case s.Rule == walbridgev1.TopicRule_TOPIC_RULE_TOPIC_DISABLED:
		return direct("remote.wal.storage.enable=false", "delete the topic configuration remote.wal.storage.enable")
	case s.Rule == walbridgev1.TopicRule_TOPIC_RULE_EXCLUDED:
		return direct("matches walbridge.topics.exclude", "remove the topic from walbridge.topics.exclude")
	case s.Followers == 0:
		return direct("no follower in another rack", "if its replicas are in several zones, check broker.rack")
	case s.Rule == walbridgev1.TopicRule_TOPIC_RULE_TOPIC_ENABLED:
		return true, Explanation{Reason: "remote.wal.storage.enable=true"}
	case s.Rule == walbridgev1.TopicRule_TOPIC_RULE_INCLUDED:
		return true, Explanation{Reason: "matches walbridge.topics.include"}
	case s.Rule != walbridgev1.TopicRule_TOPIC_RULE_NONE:
		return direct("invalid routing configuration", "see the broker's log")
	case !p.Auto:
		return direct("walbridge.relay.auto.routing.enable=false", selectTopic)
	case math.IsInf(p.MinRate(s.Followers), 1):
		return direct("object storage costs more than this topic's cross-AZ traffic", "check relay.prices, or use a cheaper bucket")
	}
	return false, Explanation{}
}

// threshold returns the fraction of the minimum rates that a topic needs to become, or to remain, relayed.
func (r Route) threshold() float64 {
	if r.Relayed {
		return 0.5
	}
	return 1
}

// routeByVolume routes a topic that has no rule. A route changes only after the volume has favored that for a delay.
func (p Policy) routeByVolume(r Route, s Sample, total float64, interval time.Duration) Route {
	worthwhile, delay := false, leaveDelay
	switch need, minRate := r.threshold(), p.MinRate(s.Followers); {
	case r.EligibleRate < need*MinTopicRate:
		r.Explanation = Explanation{fmt.Sprintf("low volume: below %.2g MB/s", need*MinTopicRate/1e6), selectTopic, true}
	case total < need:
		r.Explanation = Explanation{
			Reason: fmt.Sprintf("low volume: this broker's eligible topics total %.2f MB/s, below %.2f MB/s",
				total*minRate/1e6, need*minRate/1e6),
			Remedy: "raise relay.latency_target, which lowers a broker's minimum rate, or select the topic", Selectable: true,
		}
	default:
		worthwhile, delay, r.Explanation = true, enterDelay, Explanation{Reason: "high volume"}
	}
	if r.Relayed || s.EligibleBytes > 0 { // The average outlasts a burst.
		r.pending += interval
	}
	if worthwhile == r.Relayed || r.pending >= delay {
		r.Relayed, r.pending = worthwhile, 0
	} else {
		r.Explanation = Explanation{Reason: fmt.Sprintf("%s; the route changes if this lasts %v", r.Reason, delay)}
	}
	return r
}

// withDirectPartitions explains the partitions that the agent keeps direct, unless the topic would be direct anyway.
func (r Route) withDirectPartitions(s Sample) Route {
	r.DirectPartitions = s.LatencyBound + s.LeaderChanges
	cause := Explanation{"a leader change is expected", "none, or run the pending preferred election or reassignment", false}
	switch {
	case r.DirectPartitions == 0 || !r.Relayed && r.Rate < MinTopicRate:
		return r
	case s.LatencyBound >= s.LeaderChanges && s.Producer != nil:
		cause = Explanation{fmt.Sprintf("producer %.64q is latency-bound", *s.Producer), "tune the producer, and select the topic", true}
	case s.LatencyBound >= s.LeaderChanges:
		cause = Explanation{"acks=all producers are new or were latency-bound, or pipelining is disabled", selectTopic, true}
	}
	r.Explanation = cause
	r.Reason = fmt.Sprintf("%d of %d partitions are direct: %s", r.DirectPartitions, s.Partitions, cause.Reason)
	return r
}
