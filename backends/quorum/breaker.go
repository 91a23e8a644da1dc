package quorum

import "time"

// breakerState is the state of a zone's circuit breaker.
type breakerState int

const (
	closed   breakerState = iota // the zone receives writes
	open                         // the failure threshold was reached; writes skip the zone
	halfOpen                     // the cooldown has elapsed; the zone may be retried
)

// breaker tracks a zone's failures. It is a value and has no clock: state decides from the given time.
type breaker struct {
	failures      int       // since the last successful write
	cooldownStart time.Time // start of the interval: when the zone went down or, if later, was last tried
}

// breakerRule configures the failure threshold and the cooldown.
type breakerRule struct {
	failures int
	interval time.Duration
}

func (b breaker) state(now time.Time, rule breakerRule) breakerState {
	switch {
	case b.failures < rule.failures:
		return closed
	case now.Sub(b.cooldownStart) < rule.interval:
		return open
	}
	return halfOpen
}

// failed returns b after a failure. Failures while the breaker is open belong to operations that started before; they
// do not postpone the next try.
func (b breaker) failed(now time.Time, rule breakerRule) breaker {
	if b.state(now, rule) != open {
		b.failures++
		b.cooldownStart = now
	}
	return b
}

// restartCooldown returns b with its cooldown starting at t, if the breaker is open.
func (b breaker) restartCooldown(t time.Time) breaker {
	b.cooldownStart = t
	return b
}

// succeeded returns b after a successful write. One is enough to close the breaker.
func (b breaker) succeeded() breaker { return breaker{} }

// remainingCooldown returns how long to wait before the zone may be tried.
func (b breaker) remainingCooldown(now time.Time, rule breakerRule) time.Duration {
	return b.cooldownStart.Add(rule.interval).Sub(now)
}
