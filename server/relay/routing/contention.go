package routing

import (
	"fmt"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
)

// Direct topics bypass the daemon, but share its CPUs. See docs/design/adr/0034-cpu-contention.md.
const (
	// contentionDelay is how much the relay's CPU use can delay a direct request on a saturated host.
	contentionDelay = 10 * time.Millisecond
	// minSynchronousRate, in bytes per second, excludes health checks and other small closed-loop producers. It
	// does not apply to asynchronous producers, because a starved one has a low rate.
	minSynchronousRate = 1e6
	// minQueueingRate, in requests per second, excludes producers that are busy only because a few requests are slow.
	minQueueingRate  = 50
	sensitiveSamples = 2
)

// isDelaySensitive reports whether a connection on the direct route is at its capacity, or would be after
// contentionDelay.
func isDelaySensitive(t *walbridgev1.ProducerTraffic, interval time.Duration) bool {
	isFull := directLoad(t, interval) >= maxDirectLoad
	if t.GetMaxInFlight() <= 1 {
		return isFull && float64(t.GetBytes()) >= minSynchronousRate*interval.Seconds()
	}
	// A client that sends one partition per request, like librdkafka, queues small requests instead of filling batches.
	isQueueing := !t.GetMultiPartition() && t.GetBytes() > t.GetMaxPartitionBytes() &&
		busyFraction(t, interval) >= maxDirectLoad && float64(t.GetRequests()) >= minQueueingRate*interval.Seconds()
	// directLoad misses fast producers, because their latency excludes the time that a request waits to be read.
	delayed, _ := producerLoad(t, 1, true, meanLatency(t)+contentionDelay, interval)
	return isFull || isQueueing || delayed >= maxDirectLoad
}

// findContention returns [State.Contention].
func (p Policy) findContention(states map[uint64]producerState, producers []Producer) string {
	if p.CPUPressure < inlinepolicy.SaturatedPressure {
		return ""
	}
	for _, producer := range producers {
		if states[producer.Traffic.GetId()].sensitive >= sensitiveSamples {
			return fmt.Sprintf("acks=all producer %.64q", producer.Traffic.GetClientId())
		}
	}
	return ""
}

// contentionObjection explains why a topic must be direct, if one of its brokers has contention.
func contentionObjection(local string, follower *int32) Explanation {
	const remedy = "add CPU capacity, or " + includeTopic
	switch {
	case local != "":
		return Explanation{"CPU contention on the leader slows " + local, remedy}
	case follower != nil:
		return Explanation{fmt.Sprintf("CPU contention on broker %d slows its producers", *follower), remedy}
	}
	return Explanation{}
}
