// Package breaker implements the circuit breaker of one of the relay's buckets. While the breaker is closed, the relay
// writes to the bucket. Repeated failures open the breaker. The relay then avoids the bucket, and probes it after each
// backoff until a probe succeeds and closes the breaker again.
//
// The package is a pure state machine: callers provide the clock and the locking.
package breaker

import "time"

const (
	// failureThreshold is the decayed failure count that opens the breaker. It tolerates a 1 % timeout rate.
	failureThreshold = 3
	// failureDecay scales the failure count after each success.
	failureDecay = 0.9
	// suspectPeriod is how long alternatives are preferred after a failure.
	suspectPeriod = time.Second
	// minBackoff is the delay before the first probe. The backoff doubles after each failed probe.
	minBackoff = 100 * time.Millisecond
	maxBackoff = 30 * time.Second
	// stableBackoffs is how long the breaker must stay closed, in multiples of its last backoff, before the backoff starts
	// over. A bucket that passes probes but fails real writes is thus tried less and less often.
	stableBackoffs = 10
)

// State is an immutable circuit breaker state; transitions return the next one. The zero value is closed.
type State struct {
	// failures counts the recent failures. Each success reduces it.
	failures float64
	// suspectSince is the start of the latest suspect period.
	suspectSince time.Time
	isOpen       bool
	// backoff is kept after the breaker closes, in case it opens again soon.
	backoff  time.Duration
	closedAt time.Time
}

// IsOpen reports whether requests must wait for a successful probe.
func (s State) IsOpen() bool { return s.isOpen }

// IsSuspect reports whether the breaker is open or saw a recent failure, so that alternatives should be preferred.
func (s State) IsSuspect(now time.Time) bool {
	return s.isOpen || now.Sub(s.suspectSince) < suspectPeriod
}

// Backoff returns the delay before the next probe.
func (s State) Backoff() time.Duration { return s.backoff }

// RecordFailure counts a failure and opens the breaker at the threshold.
func (s State) RecordFailure(now time.Time) State {
	if s.isOpen {
		return s
	}
	s.failures++
	s.suspectSince = now
	if s.failures >= failureThreshold {
		return s.Trip(now)
	}
	return s
}

// MarkSuspect starts a suspect period without counting a failure.
func (s State) MarkSuspect(now time.Time) State {
	s.suspectSince = now
	return s
}

// RecordSuccess decays the failure count.
func (s State) RecordSuccess() State {
	s.failures *= failureDecay
	return s
}

// Trip opens the breaker. The backoff doubles if it was already open or had only just closed.
func (s State) Trip(now time.Time) State {
	backoff := minBackoff
	wasStable := !s.isOpen && now.Sub(s.closedAt) >= stableBackoffs*s.backoff
	if !wasStable {
		backoff = min(2*s.backoff, maxBackoff)
	}
	return State{isOpen: true, backoff: backoff, suspectSince: now}
}

// Reset closes the breaker after a successful probe.
func (s State) Reset(now time.Time) State { return State{backoff: s.backoff, closedAt: now} }
