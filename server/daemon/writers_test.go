package daemon_test

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/server/fence"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
)

// Each kind of data has an incarnation of its own, whose claim says which it is.
func TestKindsAreKeptApart(t *testing.T) {
	r := start(t, nil)
	s := section(100)
	kinds := map[incarnation.Kind]uint32{}
	for range 3 {
		for _, kind := range []incarnation.Kind{incarnation.Replicated, incarnation.Unreplicated} {
			h := header(s)
			h.Entries[0].Replicated = kind == incarnation.Replicated
			answer, err := r.copySections(t.Context(), h, 100, s)
			if err != nil {
				t.Fatal(err)
			}
			x, err := frame.ParseExtent(answer.GetExtent())
			if err != nil {
				t.Fatal(err)
			}
			if n := x.Object.Incarnation; kinds[kind] != 0 && kinds[kind] != n {
				t.Errorf("%s data is in incarnations %d and %d", kind, kinds[kind], n)
			}
			kinds[kind] = x.Object.Incarnation
			if owner := owner(t, r.zones[0], x.Object.Incarnation); owner.Kind != kind {
				t.Errorf("%s data is in an incarnation for %q", kind, owner.Kind)
			}
			if got, err := r.fetch(t.Context(), answer.GetExtent(), whole(answer.GetEntries()[0])); err != nil || !bytes.Equal(got, s) {
				t.Errorf("read %q, %v", got, err)
			}
		}
	}
	if st := r.status(t); st.GetFramesWritten() != 6 || st.GetIncarnation() != max(kinds["single"], kinds["replicated"]) {
		t.Errorf("kinds %v, status %v", kinds, st)
	}
}

func TestMixedCopyIsRefused(t *testing.T) {
	r := start(t, nil)
	s := section(100)
	h := header(s, s)
	h.Entries[1].Replicated = true
	_, err := r.copySections(t.Context(), h, 100, s, s)
	wantError(t, err, codes.InvalidArgument, "INVALID")
	wantNothingStored(t, r)
}

// A kind that the broker does not have costs no objects.
func TestUnusedKindOpensNothing(t *testing.T) {
	r := start(t, nil)
	s := section(100)
	h := header(s)
	h.Entries[0].Replicated = true
	if _, err := r.copySections(t.Context(), h, 100, s); err != nil {
		t.Fatal(err)
	}
	var names []string
	for o, err := range r.zones[0].List(t.Context(), frame.IncarnationDir(cluster, broker, r.status(t).GetIncarnation())) {
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, o.Name)
	}
	if len(names) > 0 {
		t.Errorf("opened for single replicas: %q", slices.Sorted(slices.Values(names)))
	}
}

func owner(t *testing.T, zone backends.Bucket, number uint32) incarnation.Owner {
	t.Helper()
	claims, err := incarnation.Claims(t.Context(), zone, cluster, broker)
	if err != nil {
		t.Fatal(err)
	}
	o, err := incarnation.Read(t.Context(), zone, cluster, broker, number, claims[number])
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// A daemon whose broker was restored on another host acknowledges nothing more of single replicas, and stops.
func TestDaemonOfARestoredBrokerStops(t *testing.T) {
	r := start(t, nil)
	s := section(100)
	h := header(s)
	h.Entries[0].BrokerEpoch = 7
	if _, err := r.copySections(t.Context(), h, 100, s); err != nil {
		t.Fatal(err)
	}
	var zones []backends.Zone
	for i, z := range r.zones {
		zones = append(zones, backends.Zone{Name: string(rune('a' + i)), Bucket: z})
	}
	other, err := quorum.New(zones, quorum.Options{})
	if err != nil {
		t.Fatal(err)
	}
	by := incarnation.Owner{Host: "new-host"}
	if err := (fence.Broker{Zones: other, Cluster: cluster, ID: broker}).Fence(t.Context(), 8, by); err != nil {
		t.Fatal(err)
	}
	h.Entries[0].Replicated = true
	if _, err := r.copySections(t.Context(), h, 100, s); err != nil {
		t.Errorf("a copy of a replicated partition: %v", err)
	}
	h.Entries[0].Replicated = false
	_, err = r.copySections(t.Context(), h, 100, s)
	wantError(t, err, codes.FailedPrecondition, "FENCED")
	if !strings.Contains(err.Error(), "new-host") {
		t.Errorf("%v does not name the host", err)
	}
	if err := <-r.done; !errors.Is(err, fence.ErrFenced) {
		t.Errorf("the daemon ended with %v", err)
	}
	r.done <- nil
}
