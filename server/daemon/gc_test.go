package daemon_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// GC deletes the relay's expired data, and retains an earlier incarnation's backup, which has no pin.
func TestGC(t *testing.T) {
	started := time.Now().Add(-5 * time.Hour)
	old, recent := objectAt(started, time.Minute), objectAt(started, 4*time.Hour)
	relayed := old
	relayed.Incarnation = incarnation.Relay
	d := start(t, func(o *daemon.Options) {
		r := beforeStart(o)
		r.put(t, relayed)
		r.put(t, old)
		r.put(t, recent)
	})
	var windows []*walbridgev1.RunGCResponse
	eventually(t, "only the relay's window is deleted", func() bool {
		var err error
		windows, err = receiveAll(d.client.RunGC(t.Context(), &walbridgev1.RunGCRequest{}))
		return err == nil && len(windows) == 2
	})
	for i, want := range []string{"pinned", "within retention"} {
		require.Equal(t, "backup", windows[i].GetKind())
		require.False(t, windows[i].GetExpired())
		require.Contains(t, windows[i].GetReason(), want)
	}
	status := d.status(t).GetGc()
	require.Len(t, status.GetZones(), 3)
	require.Empty(t, status.GetHaltReason())
}
