package daemon_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/test/bufconn"

	"github.com/walbridge/walbridge/backends"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/appender"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// GC deletes the relay's expired data, and retains an earlier incarnation's backup, which has no pin.
func TestGC(t *testing.T) { synctest.Test(t, testGC) }

func testGC(t *testing.T) {
	started := incarnationEpoch.Add(1000 * time.Second)
	time.Sleep(time.Until(started.Add(5 * time.Hour)))
	old, recent := objectAt(started, time.Minute), objectAt(started, 270*time.Minute)
	relayed := old
	relayed.Incarnation = incarnation.Relay
	d := startOn(t, bufconn.Listen(1<<20), func(o *daemon.Options) {
		r := beforeStart(o)
		r.put(t, relayed)
		r.put(t, old)
		r.put(t, recent)
	})
	time.Sleep(10 * time.Minute) // The earlier daemon's objects close.
	_, err := receiveAll(d.client.RunGC(t.Context(), &walbridgev1.RunGCRequest{}))
	require.ErrorContains(t, err, "run walbridge backup erase", "a caller must not take the listing for an erasure")

	dryRun, err := receiveAll(d.client.RunGC(t.Context(), &walbridgev1.RunGCRequest{DryRun: true}))
	require.NoError(t, err)
	require.EqualValues(t, 2, dryRun[0].GetTotals().GetWindows())
	windows := dryRun[1:]
	require.Len(t, windows, 2, "only the relay's window is deleted")
	for i, want := range []string{"pinned", "within retention"} {
		require.Equal(t, "backup", windows[i].GetKind())
		require.Equal(t, "1m", windows[i].GetPeriod())
		require.Contains(t, windows[i].GetReason(), want)
	}
	status := d.status(t).GetGc()
	require.Len(t, status.GetZones(), 3)
	require.Empty(t, status.GetHaltReason())
	require.EqualValues(t, 2, status.GetWindows())
}

// undeletableRelay is a bucket that rejects the deletion of the relay's objects.
type undeletableRelay struct{ backends.Bucket }

func (b undeletableRelay) Delete(ctx context.Context, names []string) ([]string, error) {
	if _, id, err := frame.ParseName(names[0]); err == nil && id.Incarnation == incarnation.Relay {
		return nil, backends.ErrDenied
	}
	return b.Bucket.Delete(ctx, names)
}

// The relay's expiry is no part of GC, but GC's status and dry run include its results.
func TestGCReportsTheRelaysExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		started := incarnationEpoch.Add(1000 * time.Second)
		time.Sleep(time.Until(started.Add(time.Hour)))
		expired, recent := objectAt(started, time.Minute), objectAt(started, time.Hour)
		expired.Incarnation, recent.Incarnation = incarnation.Relay, incarnation.Relay
		d := startOn(t, bufconn.Listen(1<<20), func(o *daemon.Options) {
			r := beforeStart(o)
			r.put(t, expired)
			r.put(t, recent)
			o.Zones[1].Bucket = undeletableRelay{o.Zones[1].Bucket}
		})
		time.Sleep(70 * time.Second)

		dryRun, err := receiveAll(d.client.RunGC(t.Context(), &walbridgev1.RunGCRequest{DryRun: true}))
		require.NoError(t, err)
		require.Len(t, dryRun, 2)
		require.Equal(t, recent.Window().Start, dryRun[1].GetWindow().AsTime())
		require.Equal(t, appender.Relayed, dryRun[1].GetKind())
		require.Equal(t, "within retention", dryRun[1].GetReason())

		zones := d.status(t).GetGc().GetZones()
		require.Empty(t, zones[0].GetLastError())
		require.EqualValues(t, 1, zones[0].GetDeletedObjects())
		require.Contains(t, zones[1].GetLastError(), backends.ErrDenied.Error())
		require.Zero(t, zones[1].GetDeletedObjects())
	})
}
