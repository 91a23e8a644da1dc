package gc

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

func TestNewPinsStartAPassEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pin := &framev1.Pin{}
		w := newLeaderWatcher(func() Report { return Report{Pins: &framev1.PinSet{Partitions: []*framev1.Pin{pin}}} })
		delayAfter := func(change func()) time.Duration {
			w.reset()
			change()
			start := time.Now()
			w.await(t.Context(), time.After(Interval))
			return time.Since(start)
		}
		require.Equal(t, Interval, delayAfter(func() { pin.HighWatermark++ }))
		require.Equal(t, reportInterval, delayAfter(func() { pin.BackedUp = true }))
		require.Equal(t, reportInterval, delayAfter(func() { pin.Partition++ }))
		for range earlyPassBurst - 2 {
			require.Equal(t, reportInterval, delayAfter(func() { pin.LeaderEpoch++ }))
		}
		require.Greater(t, delayAfter(func() { pin.LeaderEpoch++ }), earlyPassInterval/2)
	})
}
