package daemon_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// GC deletes an earlier incarnation's expired replicated data, and retains its RF=1 data.
func TestGC(t *testing.T) {
	var names []string
	origin := time.Now().Add(-5 * time.Hour)
	d := start(t, func(o *daemon.Options) {
		r := beforeStart(o)
		for i, kind := range []incarnation.Kind{incarnation.Replicated, incarnation.Unreplicated} {
			started := origin.Add(time.Duration(i) * time.Second)
			first, last := objectAt(started, time.Minute), objectAt(started, 4*time.Hour)
			claim := incarnation.ClaimName(cluster, broker, first.Incarnation)
			for _, z := range r.zones {
				require.NoError(t, backends.Write(t.Context(), z, claim, fmt.Appendf(nil, `{"kind":%q}`, kind)))
			}
			r.put(t, first)
			r.put(t, last)
			names = append(names, first.Name(cluster), last.Name(cluster))
		}
	})
	slices.Sort(names)
	eventually(t, "only the first object is deleted", func() bool {
		return slices.Equal(names[1:], d.list(t, &walbridgev1.ListCombinedSegmentsRequest{}))
	})
	windows, err := receiveAll(d.client.RunGC(t.Context(), &walbridgev1.RunGCRequest{DryRun: true}))
	require.NoError(t, err)
	for i, want := range []string{"within retention", "the only copy", "within retention"} {
		require.False(t, windows[i].GetExpired())
		require.Contains(t, windows[i].GetReason(), want)
	}
	status := d.status(t).GetGc()
	require.Len(t, status.GetZones(), 3)
	require.Empty(t, status.GetHaltReason())
}
