// Package routing decides, on the leader, which topics replicate through object storage and which replicate directly.
// The policy is a pure function of the previous decisions and a traffic sample. See docs/design/adr/0020-routing.md.
package routing

import (
	"cmp"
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
	// minTopicRate is the rate, in bytes per second, below which a topic saves too little to justify delaying its
	// consumers: $10 a month with RF=3 on AWS.
	minTopicRate = 0.1e6
	// A topic stays direct for a hold time after a producer has forced it off the relay and, without pipelining, after
	// each acks=all request. The hold doubles whenever the topic was relayed, so that the route does not flap, and
	// resets once the topic has been relayed for maxHold.
	minHold = 30 * time.Second
	maxHold = time.Hour
	// A topic is direct while it has maxShortLived recent short-lived connections. Their count decays with the time
	// constant shortLivedWindow.
	maxShortLived    = 3
	shortLivedWindow = 10 * time.Second
)

// Policy holds the parameters of routing.
type Policy struct {
	// Auto enables automatic routing. Without it, topics with no rule are direct.
	Auto bool
	// Pipelining reports whether the broker pipelines produce requests. Without it, no acks=all producer has headroom.
	Pipelining bool
	// MinRate returns the combined rate of relayed topics, in bytes per second, from which object storage saves money
	// with the given number of cross-AZ followers. It may return 0 or +Inf.
	MinRate func(followers float64) float64
	// Latency is the latency that the relay currently adds.
	Latency time.Duration
}

// TopicID is a Kafka topic id.
type TopicID = [16]byte

// Sample is a topic's traffic on this leader during one interval.
type Sample struct {
	Rule  walbridgev1.TopicRule
	Bytes uint64
	// AcksAll reports whether any request used acks=all.
	AcksAll bool
	// UnmeasuredProducers reports whether some acks=all producers are missing from the report.
	UnmeasuredProducers bool
	// Followers is the mean number of followers in other racks per partition.
	Followers float64
	// LeaderShare is the fraction of the topic's partitions that this broker leads, or 0 if that is unknown.
	LeaderShare float64
}

func (s Sample) isOptedOut() bool {
	return s.Rule == walbridgev1.TopicRule_TOPIC_RULE_INTERNAL || s.Rule == walbridgev1.TopicRule_TOPIC_RULE_EXCLUDED ||
		s.Rule == walbridgev1.TopicRule_TOPIC_RULE_TOPIC_DISABLED
}

// State holds the decisions after an interval, and the history for the next one. The zero value has no history.
type State struct {
	Routes map[TopicID]Route

	producers map[uint64]producerState
}

// Explanation describes a decision to an operator.
type Explanation struct {
	Reason string
	// Remedy is how to have a direct topic relayed. It is empty for a relayed topic, or if no action is needed.
	Remedy string
}

func (e Explanation) isSet() bool { return e.Reason != "" }

const (
	includeTopic   = "add the topic to walbridge.topics.include"
	acceptsLatency = "if its clients tolerate the added latency, " + includeTopic
)

// Route is the decision for a topic. The zero value is direct.
type Route struct {
	Relayed bool
	Explanation
	// Rate is the moving average of the produce rate, in bytes per second.
	Rate float64

	hold, holdLeft time.Duration
	holdReason     Explanation
	// holdCauses lists the ids of the connections that caused the hold. It is immutable.
	holdCauses []uint64
	relayedFor time.Duration
	shortLived float64
	// pending is how long the volume has favored the other route.
	pending time.Duration
}

// Decide returns the route of every sampled topic after an interval, which must be positive. It does not modify its
// arguments.
func (p Policy) Decide(previous State, samples map[TopicID]Sample, producers []Producer, interval time.Duration) State {
	states, byTopic := p.assessProducers(previous, samples, producers, interval)
	routes := make(map[TopicID]Route, len(samples))
	var candidates []TopicID
	var total float64 // of the topics that would share objects, each as a fraction of its MinRate
	for id, s := range samples {
		r, objection := p.observe(previous.Routes[id].withdrawHold(states), s, byTopic[id], interval)
		relayed, reason := p.fixedRoute(s)
		if reason = cmp.Or(reason, objection); reason.isSet() {
			r.Relayed, r.Explanation, r.pending = relayed, reason, 0
		} else {
			candidates = append(candidates, id)
		}
		if relayed && r.Rate > 0 || !reason.isSet() && r.Rate >= r.threshold()*minTopicRate {
			total += r.Rate / p.MinRate(s.Followers)
		}
		routes[id] = r
	}
	for _, id := range candidates {
		routes[id] = p.routeByVolume(routes[id], samples[id], byTopic[id].count > 0, total, interval)
	}
	return State{routes, states}
}

// observe updates the rate and the hold. If a producer requires the direct route, objection explains why.
func (p Policy) observe(r Route, s Sample, producers topicProducers, interval time.Duration) (_ Route, objection Explanation) {
	weight := 1 - math.Exp(-interval.Seconds()/rateWindow.Seconds())
	r.Rate += weight * (float64(s.Bytes)/interval.Seconds() - r.Rate)
	r.shortLived = r.shortLived*math.Exp(-interval.Seconds()/shortLivedWindow.Seconds()) + float64(producers.shortLived)
	r.holdLeft = max(0, r.holdLeft-interval)
	if !r.Relayed {
		r.relayedFor = 0
	} else if r.relayedFor += interval; r.relayedFor >= maxHold {
		r.hold = 0
	}
	switch {
	case !p.Pipelining:
	case producers.objection.isSet():
		objection = producers.objection
	case s.UnmeasuredProducers:
		objection = Explanation{
			"acks=all producers that are not measured: too many connections, or topics per connection", acceptsLatency,
		}
	case s.AcksAll && producers.count == 0:
		objection = Explanation{Reason: "acks=all producers that are not measured yet"}
	case r.shortLived >= maxShortLived:
		objection = Explanation{"acks=all producers with short-lived connections", "reuse producer instances"}
	}
	evicted := r.Relayed && s.Rule == walbridgev1.TopicRule_TOPIC_RULE_NONE
	if !p.Pipelining && s.AcksAll || evicted && objection.isSet() {
		if evicted {
			r.hold *= 2
		}
		r.hold = min(max(r.hold, minHold), maxHold)
		r.holdLeft, r.holdCauses = r.hold, producers.objecting
		r.holdReason = Explanation{
			fmt.Sprintf("acks=all producer within the last %v, without produce pipelining", r.hold), acceptsLatency,
		}
		if objection.isSet() {
			r.holdReason = Explanation{fmt.Sprintf("within the last %v: %s", r.hold, objection.Reason), objection.Remedy}
		}
	}
	if !objection.isSet() && r.holdLeft > 0 {
		objection = r.holdReason
	}
	return r, objection
}

// fixedRoute returns the route of a topic whose traffic does not matter. Otherwise reason is not set.
func (p Policy) fixedRoute(s Sample) (relayed bool, reason Explanation) {
	switch {
	case s.Rule == walbridgev1.TopicRule_TOPIC_RULE_INTERNAL:
		return false, Explanation{"internal topic", "none: internal topics are always direct"}
	case s.Rule == walbridgev1.TopicRule_TOPIC_RULE_TOPIC_DISABLED:
		return false, Explanation{"remote.wal.storage.enable=false", "delete the topic configuration remote.wal.storage.enable"}
	case s.Rule == walbridgev1.TopicRule_TOPIC_RULE_EXCLUDED:
		return false, Explanation{"matches walbridge.topics.exclude", "remove the topic from walbridge.topics.exclude"}
	case s.Followers == 0:
		return false, Explanation{"no follower in another rack", "if its replicas are in several zones, check broker.rack"}
	case s.Rule == walbridgev1.TopicRule_TOPIC_RULE_TOPIC_ENABLED:
		return true, Explanation{Reason: "remote.wal.storage.enable=true"}
	case s.Rule == walbridgev1.TopicRule_TOPIC_RULE_INCLUDED:
		return true, Explanation{Reason: "matches walbridge.topics.include"}
	case s.Rule != walbridgev1.TopicRule_TOPIC_RULE_NONE:
		return false, Explanation{"invalid routing configuration", "see the broker's log"}
	case !p.Auto:
		return false, Explanation{"walbridge.relay.auto.routing.enable=false", acceptsLatency}
	case math.IsInf(p.MinRate(s.Followers), 1):
		return false, Explanation{
			"object storage costs more than this topic's cross-AZ traffic", "check relay.prices, or use a cheaper bucket",
		}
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

func (p Policy) routeByVolume(r Route, s Sample, acksAll bool, total float64, interval time.Duration) Route {
	worthwhile, delay := false, leaveDelay
	switch need, minRate := r.threshold(), p.MinRate(s.Followers); {
	case r.Rate < need*minTopicRate:
		r.Explanation = Explanation{fmt.Sprintf("low volume: below %.2g MB/s", need*minTopicRate/1e6), acceptsLatency}
	case total < need:
		r.Reason = fmt.Sprintf("low volume: this broker's eligible topics total %.2f MB/s, below %.2f MB/s",
			total*minRate/1e6, need*minRate/1e6)
		r.Remedy = "raise relay.latency_target, which lowers a broker's minimum rate, or " + includeTopic
	default:
		worthwhile, delay = true, enterDelay
		if r.Explanation = (Explanation{Reason: "high volume"}); acksAll {
			r.Reason += ", and all acks=all producers have headroom"
		} else if s.Bytes > 0 {
			r.Reason += " with acks=0 or acks=1"
		}
	}
	if r.Relayed || s.Bytes > 0 { // The average outlasts a burst, but an idle producer's headroom is unknown.
		r.pending += interval
	}
	if worthwhile == r.Relayed || r.pending >= delay {
		r.Relayed, r.pending = worthwhile, 0
	} else {
		r.Reason += fmt.Sprintf("; the route changes if this lasts %v", delay)
		r.Remedy = ""
	}
	return r
}
