package routing

import (
	"slices"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// minExpectedOverlaps is the evidence that a producer is synchronous: at the same load, this many requests with random
// arrival times would have overlapped another. None does in 5 % of such series.
const minExpectedOverlaps = 3

// A producer has resumed if it exceeds minResumedRatio times its median direct rate for minResumedSeconds and
// minResumedRequests. Shorter bursts also come from a sticky partitioner.
const (
	minResumedRatio    = 2
	minResumedSeconds  = 5
	minResumedRequests = 50
)

// serialRun is a series of relayed samples in which a connection had at most one request in flight, and was busy for most
// of this leader's share of the time. That is how one leader sees a synchronous producer that waits for several leaders in
// turn. See docs/design/adr/0025-routing-acks-all.md.
type serialRun struct {
	samples                               int
	seconds, busySeconds, requests, bytes float64
	// activeSeconds excludes samples without a request, in which a sticky partitioner may use other leaders.
	activeSeconds float64
}

// extend returns the run after one more sample, or an empty run if the sample ends it. share is [Sample.LeaderShare].
func (r serialRun) extend(t *walbridgev1.ProducerTraffic, relayed bool, share float64, interval time.Duration) serialRun {
	r.samples++
	r.seconds += interval.Seconds()
	r.busySeconds += float64(t.GetBusyMicros()) / 1e6
	r.requests += float64(t.GetRequests())
	r.bytes += float64(t.GetBytes())
	if t.GetRequests() > 0 {
		r.activeSeconds += interval.Seconds()
	}
	isSpread := share > 0 && share < 1
	if !relayed || !isSpread || t.GetMaxInFlight() > 1 || r.busySeconds < maxRelayedLoad*share*r.seconds {
		return serialRun{}
	}
	return r
}

// rate returns the bytes per second in the samples with a request.
func (r serialRun) rate() float64 { return r.bytes / r.activeSeconds }

// waitsForSeveralLeaders reports whether the connection's serialRun shows a latency-bound producer. A timer also avoids
// overlaps, but keeps its direct rate.
func (s producerState) waitsForSeveralLeaders() bool {
	r := s.serial
	// With many leaders, overlaps are too rare to wait for.
	isConclusive := r.requests*r.busySeconds >= minExpectedOverlaps*r.seconds || r.requests >= minRoundTrips
	if r.samples < asyncSamples || !isConclusive {
		return false
	}
	return len(s.directRates) == 0 || r.rate() < minRateRatio*s.peakDirectRate || s.hasResumed()
}

// hasResumed reports whether the serialRun is a workload that has not run on the direct route, like that of a job that
// paused during the hold. The direct rates then do not show that it has headroom.
func (s producerState) hasResumed() bool {
	r := s.serial
	if r.activeSeconds < max(minResumedSeconds, r.seconds/2) || r.requests < minResumedRequests {
		return false
	}
	return len(s.activeRates) < baselineSamples ||
		r.rate() > minResumedRatio*slices.Sorted(slices.Values(s.activeRates))[baselineSamples/2]
}

// leaderShare returns the highest [Sample.LeaderShare] of the topics.
func leaderShare(topics []TopicID, samples map[TopicID]Sample) (share float64) {
	for _, id := range topics {
		share = max(share, samples[id].LeaderShare)
	}
	return share
}
