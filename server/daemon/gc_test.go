package daemon_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
)

// GC deletes an earlier incarnation's expired replicated data, and retains its RF=1 data.
func TestGC(t *testing.T) {
	var r testDaemon
	var names []string
	origin := time.Now().Add(-5 * time.Hour)
	d := start(t, func(o *daemon.Options) {
		for _, z := range o.Zones {
			r.zones = append(r.zones, z.Bucket)
		}
		for i, kind := range []incarnation.Kind{incarnation.Replicated, incarnation.Unreplicated} {
			id := frame.ObjectID{
				Broker: broker, Incarnation: uint32(origin.Sub(incarnation.Time(0)).Seconds()) + uint32(i),
			}
			claim := incarnation.ClaimName(cluster, broker, id.Incarnation)
			for _, z := range r.zones {
				require.NoError(t, backends.Write(t.Context(), z, claim, fmt.Appendf(nil, `{"kind":%q}`, kind)))
			}
			for _, after := range []time.Duration{time.Minute, 4 * time.Hour} {
				id.ULID = ulid.MustNew(ulid.Timestamp(origin.Add(after)), ulid.DefaultEntropy())
				r.put(t, id)
				names = append(names, id.Name(cluster))
			}
		}
	})
	slices.Sort(names)
	eventually(t, "only the first object is deleted", func() bool {
		return slices.Equal(names[1:], d.list(t, &walbridgev1.ListCombinedSegmentsRequest{}))
	})
	stream, err := d.client.RunGC(t.Context(), &walbridgev1.RunGCRequest{DryRun: true})
	require.NoError(t, err)
	for _, want := range []string{"within retention", "the only copy", "within retention"} {
		if m, err := stream.Recv(); err != nil || m.GetExpired() || !strings.Contains(m.GetReason(), want) {
			t.Errorf("got %v, %v; want retained with reason %q", m, err, want)
		}
	}
	status := d.status(t).GetGc()
	require.Len(t, status.GetZones(), 3)
	require.Empty(t, status.GetHaltReason())
}
