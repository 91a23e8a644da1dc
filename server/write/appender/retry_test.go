package appender

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

func TestAttemptTimeout(t *testing.T) {
	const limit = 3 * time.Second
	for left, want := range map[time.Duration]time.Duration{
		time.Minute:            limit,
		6 * time.Second:        limit,
		2 * time.Second:        time.Second,
		150 * time.Millisecond: minAttemptTimeout, // All but 50 ms: a second attempt could not succeed in those.
		50 * time.Millisecond:  50 * time.Millisecond,
	} {
		require.Equal(t, want, attemptTimeout(left, limit), "with %v left", left)
	}
}

func TestBackoffIsBounded(t *testing.T) {
	other := errors.New("boom")
	for n := 1; n < 2000; n++ {
		for _, err := range []error{other, backends.ErrThrottled} {
			require.IsNonDecreasing(t, []time.Duration{2 * time.Millisecond, retryDelay(n, err), 500 * time.Millisecond})
		}
	}
	require.GreaterOrEqual(t, retryDelay(1, backends.ErrThrottled), 10*retryDelay(1, other))
}
