package combine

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
		low, high := backoff(n, other, 0), backoff(n, backends.ErrThrottled, 0.999)
		require.GreaterOrEqual(t, low, 2*time.Millisecond)
		require.IsNonDecreasing(t, []time.Duration{low, high, 500 * time.Millisecond})
	}
	require.GreaterOrEqual(t, backoff(1, backends.ErrThrottled, 0), 10*backoff(1, other, 0.999))
}
