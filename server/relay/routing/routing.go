// Package routing decides, on the leader, which topics replicate through object storage and which replicate directly.
// The policy is a pure function of the previous decisions and a traffic sample. See docs/design/adr/0020-routing.md.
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
	// minTopicShare is the fraction of Policy.MinRate below which a topic saves too little to justify delaying its
	// consumers: 0.1 MB/s by default, or $10 a month with RF=3 on AWS.
	minTopicShare = 1.0 / 64
	// A topic stays direct for a hold time after each acks=all request. The hold doubles whenever such a request finds
	// the topic relayed, so that a periodic producer does not make the route flap.
	minHold = 30 * time.Second
	maxHold = time.Hour
)

// Policy holds the parameters of routing.
type Policy struct {
	// Auto enables automatic routing. Without it, topics with no rule are direct.
	Auto bool
	// MinRate is the combined rate of relayed topics, in bytes per second, from which object storage saves money.
	MinRate float64
}

// TopicID is a Kafka topic id.
type TopicID = [16]byte

// Sample is a topic's traffic on this leader during one interval.
type Sample struct {
	Rule  walbridgev1.TopicRule
	Bytes uint64
	// AcksAll reports whether any request used acks=all.
	AcksAll bool
	// CrossAZ reports whether the topic has a follower in another rack.
	CrossAZ bool
}

// Route is the decision for a topic. The zero value is direct.
type Route struct {
	Relayed bool
	// Reason explains the decision to an operator.
	Reason string
	// Rate is the moving average of the produce rate, in bytes per second.
	Rate float64

	hold, holdLeft time.Duration
	// pending is how long the volume has favored the other route.
	pending time.Duration
}

// Decide returns the route of every sampled topic after an interval, which must be positive. It does not modify its
// arguments.
func (p Policy) Decide(
	previous map[TopicID]Route, samples map[TopicID]Sample, interval time.Duration,
) map[TopicID]Route {
	routes := make(map[TopicID]Route, len(samples))
	var candidates []TopicID
	var total float64 // of the topics that would share objects
	for id, s := range samples {
		r := previous[id].observe(s, interval)
		if relayed, reason := p.fixedRoute(s, r); reason != "" {
			r.Relayed, r.Reason, r.pending = relayed, reason, 0
			if relayed {
				total += r.Rate
			}
		} else {
			candidates = append(candidates, id)
			if r.Rate >= p.threshold(r)*minTopicShare {
				total += r.Rate
			}
		}
		routes[id] = r
	}
	for _, id := range candidates {
		routes[id] = p.routeByVolume(routes[id], total, interval)
	}
	return routes
}

// observe updates the rate and the acks=all hold.
func (r Route) observe(s Sample, interval time.Duration) Route {
	weight := 1 - math.Exp(-interval.Seconds()/rateWindow.Seconds())
	r.Rate += weight * (float64(s.Bytes)/interval.Seconds() - r.Rate)
	r.holdLeft = max(0, r.holdLeft-interval)
	if s.AcksAll {
		if r.Relayed && s.Rule == walbridgev1.TopicRule_TOPIC_RULE_NONE {
			r.hold *= 2
		}
		r.hold = min(max(r.hold, minHold), maxHold)
		r.holdLeft = r.hold
	}
	return r
}

// fixedRoute returns the route of a topic whose volume does not matter. Otherwise reason is empty.
func (p Policy) fixedRoute(s Sample, r Route) (relayed bool, reason string) {
	switch {
	case s.Rule == walbridgev1.TopicRule_TOPIC_RULE_INTERNAL:
		return false, "internal topic"
	case s.Rule == walbridgev1.TopicRule_TOPIC_RULE_TOPIC_DISABLED:
		return false, "remote.wal.storage.enable=false"
	case s.Rule == walbridgev1.TopicRule_TOPIC_RULE_EXCLUDED:
		return false, "matches walbridge.topics.exclude"
	case !s.CrossAZ:
		return false, "no follower in another rack"
	case s.Rule == walbridgev1.TopicRule_TOPIC_RULE_TOPIC_ENABLED:
		return true, "remote.wal.storage.enable=true"
	case s.Rule == walbridgev1.TopicRule_TOPIC_RULE_INCLUDED:
		return true, "matches walbridge.topics.include"
	case s.Rule != walbridgev1.TopicRule_TOPIC_RULE_NONE:
		return false, "invalid routing configuration; see the broker's log"
	case !p.Auto:
		return false, "walbridge.relay.auto.routing.enable=false"
	case r.holdLeft > 0:
		return false, fmt.Sprintf("acks=all producer within the last %v", r.hold)
	}
	return false, ""
}

// threshold returns the combined rate that a topic needs to become, or to remain, relayed.
func (p Policy) threshold(r Route) float64 {
	if r.Relayed {
		return p.MinRate / 2
	}
	return p.MinRate
}

func (p Policy) routeByVolume(r Route, total float64, interval time.Duration) Route {
	worthwhile, delay := false, leaveDelay
	switch need := p.threshold(r); {
	case r.Rate < need*minTopicShare:
		r.Reason = fmt.Sprintf("low volume: below %.2g MB/s", need*minTopicShare/1e6)
	case total < need:
		r.Reason = fmt.Sprintf("low volume: this broker's eligible topics total %.2f MB/s, below %.2f MB/s",
			total/1e6, need/1e6)
	default:
		worthwhile, delay = true, enterDelay
		r.Reason = "high volume with acks=0 or acks=1"
	}
	if r.pending += interval; worthwhile == r.Relayed || r.pending >= delay {
		r.Relayed, r.pending = worthwhile, 0
	} else {
		r.Reason += fmt.Sprintf("; the route changes if this lasts %v", delay)
	}
	return r
}

// slowLimit is how long a follower may be slow before it falls back.
const slowLimit = 3 * time.Second

// Slowness detects a follower that keeps up through the relay, but with more delay than object storage explains, as
// behind a CPU-throttled daemon. It is the time spent above the expected lag minus the time spent below, and never
// negative.
type Slowness time.Duration

// Observe returns the slowness after an interval, and whether the follower should fall back, which resets it.
func (s Slowness) Observe(slow bool, interval time.Duration) (next Slowness, fallBack bool) {
	if !slow {
		return max(0, s-Slowness(interval)), false
	}
	if s += Slowness(interval); s >= Slowness(slowLimit) {
		return 0, true
	}
	return s, false
}
