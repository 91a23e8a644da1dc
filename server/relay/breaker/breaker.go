// Package breaker implements the relay's circuit breaker for bucket writes and follower reads. It is a pure state
// machine: callers provide the clock and the locking.
package breaker

import "time"

const (
	// failureThreshold is the decayed failure count that opens the breaker. It tolerates a 1 % timeout rate.
	failureThreshold = 3
	// failureDecay scales the failure count after each success.
	failureDecay = 0.9
	// suspectPeriod is how long alternatives are preferred after a failure.
	suspectPeriod = time.Second
	// The backoff doubles after each failed probe.
	minBackoff = 100 * time.Millisecond
	maxBackoff = 30 * time.Second
)

// State is an immutable circuit breaker state; transitions return the next one. The zero value is closed.
type State struct {
	failures float64
	failedAt time.Time
	open     bool
	backoff  time.Duration
	closedAt time.Time
}

// IsOpen reports whether requests must wait for a successful probe.
func (s State) IsOpen() bool { return s.open }

// IsSuspect reports whether the breaker is open or saw a recent failure, so that alternatives should be preferred.
func (s State) IsSuspect(now time.Time) bool { return s.open || now.Sub(s.failedAt) < suspectPeriod }

// Backoff returns the delay before the next probe.
func (s State) Backoff() time.Duration { return s.backoff }

// RecordFailure counts a failure and opens the breaker at the threshold.
func (s State) RecordFailure(now time.Time) State {
	if s.open {
		return s
	}
	s.failures, s.failedAt = s.failures+1, now
	if s.failures >= failureThreshold {
		return s.Trip(now)
	}
	return s
}

// MarkSuspect starts a suspect period without counting a failure.
func (s State) MarkSuspect(now time.Time) State {
	s.failedAt = now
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
	if s.open || now.Sub(s.closedAt) < 10*s.backoff {
		backoff = min(2*s.backoff, maxBackoff)
	}
	return State{open: true, backoff: backoff, failedAt: now}
}

// Reset closes the breaker after a successful probe.
func (s State) Reset(now time.Time) State { return State{backoff: s.backoff, closedAt: now} }
