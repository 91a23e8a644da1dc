package routing

import (
	"fmt"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// Direct topics bypass the daemon, but share its CPUs. See docs/design/adr/0034-cpu-contention.md.
const (
	// contendedPressure is the CPU pressure from which the relay's CPU time counts as taken from the broker.
	contendedPressure = 0.4
	// minSynchronousRate, in bytes per second, excludes health checks and other small closed-loop producers. An
	// asynchronous producer needs no minimum: its load counts full batches, and a starved one has a low rate.
	minSynchronousRate = 1e6
	saturatingSamples  = 2
)

// isSaturating reports whether the broker's speed limits the throughput of a connection on the direct route.
func isSaturating(t *walbridgev1.ProducerTraffic, interval time.Duration) bool {
	isSmall := t.GetMaxInFlight() <= 1 && float64(t.GetBytes()) < minSynchronousRate*interval.Seconds()
	return !isSmall && directLoad(t, interval) >= maxDirectLoad
}

// findContention returns [State.Contention].
func (p Policy) findContention(states map[uint64]producerState, producers []Producer) string {
	if p.CPUPressure < contendedPressure {
		return ""
	}
	for _, producer := range producers {
		if states[producer.Traffic.GetId()].saturating >= saturatingSamples {
			return fmt.Sprintf("acks=all producer %.64q", producer.Traffic.GetClientId())
		}
	}
	return ""
}

// contentionObjection explains why a topic must be direct, or returns "" if none of its brokers has contention.
func contentionObjection(local string, followers []int32) string {
	const remedy = "add CPU capacity, or add the topic to walbridge.topics.include"
	switch {
	case local != "":
		return fmt.Sprintf("CPU contention on the leader limits %s; %s", local, remedy)
	case len(followers) > 0:
		return fmt.Sprintf("CPU contention on broker %d limits its producers; %s", followers[0], remedy)
	}
	return ""
}
