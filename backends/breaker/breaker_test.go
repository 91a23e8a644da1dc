package breaker_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/breaker"
)

var errTimeout = context.DeadlineExceeded

func withBreaker(t *testing.T, test func(*testing.T, *breaker.Breaker)) {
	synctest.Test(t, func(t *testing.T) {
		test(t, breaker.New(breaker.Options{Threshold: 3, Backoff: time.Second, MaxBackoff: 4 * time.Second}))
	})
}

// awaitBackoff waits for the end of the backoff, and returns how long that took.
func awaitBackoff(b *breaker.Breaker) time.Duration {
	start := time.Now()
	for b.State().IsBackingOff() {
		time.Sleep(100 * time.Millisecond)
	}
	return time.Since(start)
}

func TestThreshold(t *testing.T) {
	withBreaker(t, func(t *testing.T, b *breaker.Breaker) {
		for range 100 {
			for range 99 {
				b.RecordSuccess()
			}
			b.RecordFailure(errTimeout)
		}
		require.False(t, b.State().IsOpen(), "at a 1 % failure rate")
		require.True(t, b.State().IsSuspect())
		b.Reset()
		require.False(t, b.State().IsSuspect())
		for range 3 {
			require.False(t, b.State().IsOpen())
			b.RecordFailure(errTimeout)
		}
		b.RecordSuccess()
		require.True(t, b.State().IsOpen())
	})
}

func TestBackoff(t *testing.T) {
	withBreaker(t, func(t *testing.T, b *breaker.Breaker) {
		for _, want := range []time.Duration{time.Second, 2 * time.Second, 4 * time.Second, 4 * time.Second} {
			b.Trip(errTimeout)
			time.Sleep(want / 2)
			b.RecordFailure(errTimeout)
			require.Equal(t, want/2, awaitBackoff(b), "a failure during the backoff does not extend it")
		}
		b.Reset()
		b.Trip(errTimeout)
		require.Equal(t, 4*time.Second, awaitBackoff(b), "the breaker had only just closed")
		b.Reset()
		time.Sleep(time.Minute)
		b.Trip(errTimeout)
		require.Equal(t, time.Second, awaitBackoff(b))
	})
}

func TestProbes(t *testing.T) {
	withBreaker(t, func(t *testing.T, b *breaker.Breaker) {
		start := time.Now()
		probes := make(chan time.Duration, 1)
		probe := func(context.Context) {
			b.Reset()
			probes <- time.Since(start)
		}
		go b.RunProbes(t.Context(), probe, func() time.Duration { return time.Hour })
		b.Suspect()
		require.Zero(t, <-probes)
		synctest.Wait()
		b.Trip(errTimeout)
		require.Equal(t, time.Second, <-probes)
		b.Trip(errTimeout)
		b.Suspect()
		require.Equal(t, 3*time.Second, <-probes, "a suspicion does not shorten the backoff")
	})
}

func TestTimeoutDoesNotHideRecentError(t *testing.T) {
	withBreaker(t, func(t *testing.T, b *breaker.Breaker) {
		b.Trip(backends.ErrDenied)
		b.Trip(errTimeout)
		require.ErrorIs(t, b.State().Err, backends.ErrDenied)
		time.Sleep(time.Minute)
		b.Trip(errTimeout)
		require.ErrorIs(t, b.State().Err, errTimeout)
	})
}
