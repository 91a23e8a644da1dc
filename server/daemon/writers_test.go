package daemon_test

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/fence"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
)

// Each kind has its own incarnation, whose claim records the kind.
func TestSeparateIncarnationPerKind(t *testing.T) {
	r := start(t, func(o *daemon.Options) { o.Config.Quorum = 3 }) // The test reads the claims from one zone.
	s := section(100)
	kinds := map[incarnation.Kind]uint32{}
	for range 3 {
		for _, kind := range []incarnation.Kind{incarnation.Replicated, incarnation.Unreplicated} {
			h := header(s)
			h.Entries[0].Replicated = kind == incarnation.Replicated
			resp, err := r.copySections(t.Context(), h, 100, s)
			require.NoError(t, err)
			x, err := frame.ParseExtent(resp.GetExtent())
			require.NoError(t, err)
			if n := x.Object.Incarnation; kinds[kind] != 0 && kinds[kind] != n {
				t.Errorf("%s data is in incarnations %d and %d", kind, kinds[kind], n)
			}
			kinds[kind] = x.Object.Incarnation
			if owner := owner(t, r.zones[0], x.Object.Incarnation); owner.Kind != kind {
				t.Errorf("%s data is in an incarnation for %q", kind, owner.Kind)
			}
			if got, err := r.fetch(t.Context(), resp.GetExtent(), wholeEntry(resp.GetEntries()[0])); err != nil ||
				!bytes.Equal(got, s) {
				t.Errorf("read %q, %v", got, err)
			}
		}
	}
	if st := r.status(t); st.GetFramesWritten() != 6 ||
		st.GetIncarnation() != max(kinds["single"], kinds["replicated"]) {
		t.Errorf("kinds %v, status %v", kinds, st)
	}
}

// Status must report the highest incarnation even with the relay enabled, or doctor detects a second daemon.
func TestStatusReportsLastIncarnation(t *testing.T) {
	r := start(t, func(o *daemon.Options) { o.Config.Quorum, o.Config.Relay.Listen = 3, "tcp://127.0.0.1:0" })
	last, _, err := incarnation.Last(t.Context(), r.zones[0], cluster, broker)
	require.NoError(t, err)
	require.Equal(t, last, r.status(t).GetIncarnation())
}

func TestCopyRejectsMixedKinds(t *testing.T) {
	r := start(t, nil)
	s := section(100)
	h := header(s, s)
	h.Entries[1].Replicated = true
	_, err := r.copySections(t.Context(), h, 100, s, s)
	wantError(t, err, codes.InvalidArgument, "INVALID")
	wantNothingStored(t, r)
}

func TestUnusedKindCreatesNoObjects(t *testing.T) {
	r := start(t, nil)
	s := section(100)
	h := header(s)
	h.Entries[0].Replicated = true
	if _, err := r.copySections(t.Context(), h, 100, s); err != nil {
		t.Fatal(err)
	}
	var names []string
	for o, err := range r.zones[0].List(t.Context(),
		frame.IncarnationDir(cluster, broker, r.status(t).GetIncarnation())) {
		require.NoError(t, err)
		names = append(names, o.Name)
	}
	if len(names) > 0 {
		t.Errorf("unexpected RF=1 objects: %q", slices.Sorted(slices.Values(names)))
	}
}

func owner(t *testing.T, zone backends.Bucket, number uint32) incarnation.Owner {
	t.Helper()
	claims, err := incarnation.Claims(t.Context(), zone, cluster, broker)
	require.NoError(t, err)
	o, err := incarnation.Read(t.Context(), zone, cluster, broker, number, claims[number])
	require.NoError(t, err)
	return o
}

// A fenced daemon rejects RF=1 uploads and stops.
func TestFencedDaemonStops(t *testing.T) {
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
	require.NoError(t, err)
	by := incarnation.Owner{Host: "new-host"}
	require.NoError(t, (fence.Broker{Zones: other, Cluster: cluster, ID: broker}).Fence(t.Context(), 8, by))
	h.Entries[0].Replicated = true
	if _, err := r.copySections(t.Context(), h, 100, s); err != nil {
		t.Errorf("upload of a replicated partition: %v", err)
	}
	h.Entries[0].Replicated = false
	_, err = r.copySections(t.Context(), h, 100, s)
	wantError(t, err, codes.FailedPrecondition, "FENCED")
	if !strings.Contains(err.Error(), "new-host") {
		t.Errorf("%v does not name the host", err)
	}
	if err := <-r.done; !errors.Is(err, fence.ErrFenced) {
		t.Errorf("Run = %v, want ErrFenced", err)
	}
	r.done <- nil
}
