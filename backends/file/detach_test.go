package file

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/semaphore"

	"github.com/walbridge/walbridge/backends/backendtest"
)

var errLate = errors.New("late")

// A call that outlives its ctx keeps its slot, and its result is dropped.
func TestDetachLate(t *testing.T) {
	for late, wantDropped := range map[error][]int{nil: {7}, errLate: nil} {
		synctest.Test(t, func(t *testing.T) {
			s := semaphore.NewWeighted(1)
			var dropped []int
			start := time.Now()
			call := func() (int, error) { time.Sleep(time.Minute); return 7, late }
			v, err := detach(backendtest.Within(t, time.Second), s, call, func(v int) { dropped = append(dropped, v) })
			require.Zero(t, v)
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.Equal(t, time.Second, time.Since(start))
			require.False(t, s.TryAcquire(1), "the slot was released while the call was running")

			err = detachErr(backendtest.Within(t, time.Second), s, func() error { return nil })
			require.ErrorIs(t, err, context.DeadlineExceeded, "a call without a slot")

			time.Sleep(time.Hour)
			synctest.Wait()
			require.True(t, s.TryAcquire(1), "the call kept its slot")
			require.Equal(t, wantDropped, dropped)
		})
	}
}

func TestDetachInTime(t *testing.T) {
	s, drop := semaphore.NewWeighted(2), func(int) { t.Error("dropped") }
	v, err := detach(t.Context(), s, func() (int, error) { return 7, errLate }, drop)
	require.Equal(t, 7, v)
	require.ErrorIs(t, err, errLate)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = detach(ended, s, func() (int, error) { t.Error("called"); return 0, nil }, drop)
	require.ErrorIs(t, err, context.Canceled)
}

// After a ReadAt has failed, the caller may reuse its buffer.
func TestTargetRevoked(t *testing.T) {
	p := []byte("....")
	dst := &target{p: p}
	dst.put([]byte("ab"), 1)
	dst.revoke()
	dst.put([]byte("xyz"), 0)
	require.Equal(t, ".ab.", string(p))
}
