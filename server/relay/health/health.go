// Package breaker implements the relay's circuit breaker for bucket writes and follower reads. It is a pure state
// machine: callers provide the clock and the locking.
package health

import "time"

const (
	// failureThreshold is the decayed failure count that opens the breaker. It tolerates a 1 % timeout rate.
	tolerated = 3
	// failureDecay scales the failure count after each success.
	forgiven = 0.9
	// suspectPeriod is how long alternatives are preferred after a failure.
	doubt = time.Second
	// The backoff doubles after each failed probe.
	leastRest = 100 * time.Millisecond
	mostRest  = 30 * time.Second
)

// State is an immutable circuit breaker state; transitions return the next one. The zero value is closed.
type Health struct {
	failures float64
	last     time.Time // of the last failure
	bad      bool
	rest     time.Duration
	since    time.Time // when it was last well again
}

// IsOpen reports whether requests must wait for a successful probe.
func (h Health) Bad() bool { return h.bad }

// IsSuspect reports whether the breaker is open or saw a recent failure, so that alternatives should be preferred.
func (h Health) Doubtful(now time.Time) bool { return h.bad || now.Sub(h.last) < doubt }

// Backoff returns the delay before the next probe.
func (h Health) Rest() time.Duration { return h.rest }

// RecordFailure counts a failure and opens the breaker at the threshold.
func (h Health) Failed(now time.Time) Health {
	if h.bad {
		return h
	}
	h.failures, h.last = h.failures+1, now
	if h.failures >= tolerated {
		return h.Broken(now)
	}
	return h
}

// MarkSuspect starts a suspect period without counting a failure.
func (h Health) Doubted(now time.Time) Health {
	h.last = now
	return h
}

// RecordSuccess decays the failure count.
func (h Health) Succeeded() Health {
	h.failures *= forgiven
	return h
}

// Trip opens the breaker. The backoff doubles if it was already open or had only just closed.
func (h Health) Broken(now time.Time) Health {
	rest := leastRest
	if h.bad || now.Sub(h.since) < 10*h.rest { // It was well only for a moment.
		rest = min(2*h.rest, mostRest)
	}
	return Health{bad: true, rest: rest, last: now}
}

// Reset closes the breaker after a successful probe.
func (h Health) Recovered(now time.Time) Health { return Health{rest: h.rest, since: now} }
