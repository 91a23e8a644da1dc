package cooldown

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The cases are those of the agent's LocalFetchersTest.
func TestOccasionalSuccessesDoNotPreventACooldown(t *testing.T) {
	now := time.Now()
	for successesBetweenFailures, failures := range map[int]int{0: 3, 1: 4, 5: 5, 9: 21} {
		var s State
		for range failures {
			require.False(t, s.IsActive(now))
			s.RecordFailure(now)
			for range successesBetweenFailures {
				s.RecordSuccess()
			}
		}
		require.True(t, s.IsActive(now))
	}
}

func TestCooldownDoublesAndStartsOver(t *testing.T) {
	now := time.Now()
	s := State{readsOwed: maxReadsOwed}
	requireCooldown := func(length time.Duration) {
		t.Helper()
		s.RecordFailure(now)
		s.RecordFailure(now) // A failure during a cooldown does not extend it.
		now = now.Add(length)
		require.True(t, s.IsActive(now.Add(-time.Nanosecond)))
		require.False(t, s.IsActive(now))
	}
	for _, seconds := range []time.Duration{1, 2, 4, 8, 16, 32, 60, 60} {
		requireCooldown(seconds * time.Second)
	}
	now = now.Add(time.Minute)
	requireCooldown(time.Second)
}
