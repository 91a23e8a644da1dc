package breaker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTransitions(t *testing.T) {
	now := time.Unix(1000, 0)
	s := State{}.RecordFailure(now)
	require.False(t, s.IsOpen())
	require.True(t, s.IsSuspect(now))
	require.False(t, s.IsSuspect(now.Add(2*time.Second)))
	for range 10_000 { // One in a hundred fails.
		for range 99 {
			s = s.RecordSuccess()
		}
		s = s.RecordFailure(now)
	}
	require.False(t, s.IsOpen(), "at a 1 % failure rate")
	s = s.RecordFailure(now).RecordFailure(now)
	require.True(t, s.IsOpen())
	require.Equal(t, minBackoff, s.Backoff())
	require.Equal(t, s, s.RecordFailure(now))
	for range 20 {
		s = s.Trip(now)
	}
	require.Equal(t, maxBackoff, s.Backoff())
	s = s.Reset(now)
	require.False(t, s.IsOpen() || s.IsSuspect(now))
	require.Equal(t, maxBackoff, s.Trip(now.Add(time.Second)).Backoff())
	require.Equal(t, minBackoff, s.Trip(now.Add(time.Hour)).Backoff())
}
