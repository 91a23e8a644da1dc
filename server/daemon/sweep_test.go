package daemon_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/integration/harness/await"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
)

// A daemon deletes what the one before it left, as far as that is older than the retention and was not the only copy.
func TestSweep(t *testing.T) {
	var r running
	var names []string
	began := time.Now().Add(-5 * time.Hour)
	start := start(t, func(o *daemon.Options) {
		for _, z := range o.Zones {
			r.zones = append(r.zones, z.Bucket)
		}
		for i, kind := range []incarnation.Kind{incarnation.Replicated, incarnation.Unreplicated} {
			id := frame.ObjectID{Broker: broker, Incarnation: uint32(began.Sub(incarnation.Time(0)).Seconds()) + uint32(i)}
			claim := incarnation.ClaimName(cluster, broker, id.Incarnation)
			for _, z := range r.zones {
				store(t, z, claim, `{"kind":"`+string(kind)+`"}`)
			}
			for _, after := range []time.Duration{time.Minute, 4 * time.Hour} {
				id.ULID = ulid.MustNew(ulid.Timestamp(began.Add(after)), ulid.DefaultEntropy())
				r.put(t, id)
				names = append(names, id.Name(cluster))
			}
		}
	})
	slices.Sort(names)
	err := await.Until(t.Context(), 10*time.Second, "the first object is gone", func(context.Context) error {
		if got := start.list(t, &walbridgev1.ListCombinedSegmentsRequest{}); !slices.Equal(got, names[1:]) {
			return fmt.Errorf("there are %q, want %q", got, names[1:])
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	stream, err := start.client.RunGC(t.Context(), &walbridgev1.RunGCRequest{DryRun: true})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"within retention", "the only copy", "within retention"} {
		if m, err := stream.Recv(); err != nil || m.GetExpired() || !strings.Contains(m.GetReason(), want) {
			t.Errorf("got %v, %v; want that it stays, since %q", m, err, want)
		}
	}
	s, err := start.client.GetStatus(t.Context(), &walbridgev1.GetStatusRequest{})
	if err != nil || len(s.GetGc().GetZones()) != 3 || s.GetGc().GetHaltReason() != "" {
		t.Errorf("got %v, %v", s.GetGc(), err)
	}
}

func store(t *testing.T, b backends.Bucket, name, content string) {
	t.Helper()
	if err := backends.Write(t.Context(), b, name, []byte(content)); err != nil {
		t.Fatal(err)
	}
}
