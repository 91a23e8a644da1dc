package quorum

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/internal/sim"
)

var rule = breakerRule{failures: 3, interval: time.Second}

func TestBreakerStates(t *testing.T) {
	start := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	at := func(d time.Duration) time.Time { return start.Add(d) }
	var b breaker
	want := func(d time.Duration, state breakerState) {
		t.Helper()
		require.Equal(t, state, b.state(at(d), rule), "%v after the start", d)
	}
	want(0, closed)
	b = b.failed(at(0), rule).failed(at(0), rule)
	want(0, closed)
	b = b.succeeded().failed(at(0), rule).failed(at(0), rule)
	want(0, closed) // the success in between resets the count
	b = b.failed(at(0), rule)
	want(0, open)
	want(999*time.Millisecond, open)
	b = b.failed(at(900*time.Millisecond), rule) // started before the breaker opened
	want(time.Second, halfOpen)
	require.Equal(t, 100*ms, b.remainingCooldown(at(900*time.Millisecond), rule))
	b = b.restartCooldown(at(2 * time.Second))
	want(2*time.Second, open)
	want(3*time.Second, halfOpen)
	b = b.failed(at(3*time.Second), rule) // the try itself fails
	want(3*time.Second, open)
	want(4*time.Second, halfOpen)
	b = b.succeeded()
	want(4*time.Second, closed)
	want(time.Hour, closed)
}

// For any sequence of events: a breaker is closed if and only if there were fewer consecutive failures than the rule
// allows; it is open at most for the interval; and failures while it is open do not prolong that.
func TestBreakerRandom(t *testing.T) {
	seed := sim.Seed(t)
	r := rand.New(rand.NewPCG(seed, 0))
	now, since := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), 0
	var b breaker
	for range 100_000 {
		now = now.Add(time.Duration(r.Int64N(int64(rule.interval))))
		before := b.state(now, rule)
		switch r.IntN(8) {
		case 0:
			b, since = b.succeeded(), 0
		case 1:
			if before == halfOpen {
				b = b.restartCooldown(now)
			}
		default:
			due := b.remainingCooldown(now, rule)
			b = b.failed(now, rule)
			since++
			if before == open {
				require.Equal(t, due, b.remainingCooldown(now, rule), "a failure while open changed the cooldown")
			}
		}
		state, due := b.state(now, rule), b.remainingCooldown(now, rule)
		require.Equal(t, since < rule.failures, state == closed, "state %d after %d failures", state, since)
		require.False(t, state == open && due > rule.interval, "open for another %v", due)
		require.Equal(t, since >= rule.failures && due <= 0, state == halfOpen, "state %d, due in %v", state, due)
	}
}
