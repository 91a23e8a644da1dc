// Package cooldown models how a follower's agent backs off after failed bucket reads. The agent's own rule is in
// LocalFetchers.java and Cooldown.java. The trial and the scale simulations run without brokers, and use this model instead.
package cooldown

import "time"

const (
	// failuresBeforeCooldown is the number of recent failed reads that start a cooldown.
	failuresBeforeCooldown = 3
	// readsPerFailure is the number of successful reads that cancel one failed read.
	readsPerFailure = 10
	maxReadsOwed    = failuresBeforeCooldown * readsPerFailure

	// The cooldown doubles from minLength to maxLength, and starts over once resetAfter has passed without a cooldown.
	minLength  = time.Second
	maxLength  = time.Minute
	resetAfter = time.Minute
)

// State is the backoff of one replica fetcher. The zero value has had no failure. It is not safe for concurrent use.
type State struct {
	// readsOwed is the number of successful reads that it would take to cancel all recent failed reads.
	readsOwed int
	// length is the duration of the latest cooldown, and end is when that cooldown ends.
	length time.Duration
	end    time.Time
}

// IsActive reports whether the follower fetches directly at the given time.
func (s *State) IsActive(now time.Time) bool { return now.Before(s.end) }

// RecordSuccess counts a successful read.
func (s *State) RecordSuccess() { s.readsOwed = max(0, s.readsOwed-1) }

// RecordFailure counts a failed read, and starts a cooldown after several recent failures.
func (s *State) RecordFailure(now time.Time) {
	s.readsOwed = min(maxReadsOwed, s.readsOwed+readsPerFailure)
	if s.readsOwed < maxReadsOwed || s.IsActive(now) {
		return
	}
	if now.Sub(s.end) >= resetAfter {
		s.length = minLength
	} else {
		s.length = min(2*s.length, maxLength)
	}
	s.end = now.Add(s.length)
}
