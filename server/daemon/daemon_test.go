package daemon_test

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
	"github.com/walbridge/walbridge/server/rpc/agenttest"
)

func TestCopyAndFetch(t *testing.T) {
	r := start(t, nil)
	sections := [][]byte{section(300_000), section(segmenttest.Overhead), section(2000)}
	resp, err := r.copySections(t.Context(), header(sections...), 1000, sections...)
	require.NoError(t, err)
	require.Equal(t, id16, resp.GetCombinedSegmentId())
	require.LessOrEqual(t, len(resp.GetLocation()), 64)
	r.wantStored(t, resp, sections...)
	got, err := r.client.Fetch(t.Context(), agenttest.Part(resp.GetLocation(), resp.GetSections()[2], 1, 3))
	require.NoError(t, err)
	require.Equal(t, sections[2][1:4], got, "the end position is inclusive")

	second := r.upload(t)
	second.Sections[0].LocationIndex = 1
	request := agenttest.Whole(resp.GetLocation(), resp.GetSections()[2], second.GetSections()[0])
	request.Locations = append(request.Locations, second.GetLocation())
	request.StartPosition = 1990
	got, err = r.client.Fetch(t.Context(), request)
	require.NoError(t, err)
	require.Equal(t, append(sections[2][1990:], section(100)...), got, "sections of two copies")
}

// An invalid upload is rejected with a specific code and is not stored.
func TestCopyErrors(t *testing.T) {
	s := section(100)
	for name, change := range map[string]func(*walbridgev1.CopyHeader){
		"short id":              func(h *walbridgev1.CopyHeader) { h.CombinedSegmentId = []byte{1} },
		"no durability":         func(h *walbridgev1.CopyHeader) { h.Durability = walbridgev1.Durability_DURABILITY_UNSPECIFIED },
		"unknown durability":    func(h *walbridgev1.CopyHeader) { h.Durability = 99 },
		"backup with readers":   func(h *walbridgev1.CopyHeader) { h.Readers = []*walbridgev1.Readers{{Ids: []int32{1}}} },
		"relay without readers": func(h *walbridgev1.CopyHeader) { h.Durability = walbridgev1.Durability_DURABILITY_RELAY },
		"backup that is relayed": func(h *walbridgev1.CopyHeader) {
			h.Entries[0] = &framev1.Entry{TopicId: id16, Length: 100, Relayed: true, Encrypted: true}
		},
		"no entry":  func(h *walbridgev1.CopyHeader) { h.Entries = nil },
		"bad entry": func(h *walbridgev1.CopyHeader) { h.Entries[0].Topic = "../x" },
		"too large": func(h *walbridgev1.CopyHeader) { h.Entries[0].Length = config.MaxCopyBytes + 1 },
		"truncated": func(h *walbridgev1.CopyHeader) { h.Entries[0].Length++ },
		"too long":  func(h *walbridgev1.CopyHeader) { h.Entries[0].Length-- },
	} {
		t.Run(name, func(t *testing.T) {
			r, h := start(t, nil), header(s)
			change(h)
			_, err := r.copySections(t.Context(), h, 100, s)
			wantError(t, err, codes.InvalidArgument, "INVALID")
			wantNothingStored(t, r)
		})
	}
	t.Run("wrong checksum", func(t *testing.T) {
		r := start(t, nil)
		_, err := r.copyChunks(t.Context(), header(s), [][]byte{s}, []uint32{1})
		wantError(t, err, codes.DataLoss, "CHECKSUM")
		wantNothingStored(t, r)
	})
}

func wantNothingStored(t *testing.T, r *testDaemon) {
	t.Helper()
	require.Empty(t, r.list(t, &walbridgev1.ListFramesRequest{}))
	require.Zero(t, r.status(t).GetInflightBytes())
}

func TestFetchErrors(t *testing.T) {
	r := start(t, nil)
	resp := r.upload(t)
	x, err := frame.ParseExtent(resp.GetLocation())
	require.NoError(t, err)
	other := x
	other.Object.ULID[15] ^= 1
	missing, _ := other.AppendBinary(nil)
	flipped := bytes.Clone(resp.GetLocation())
	flipped[20] ^= 1
	location, at := resp.GetLocation(), resp.GetSections()[0]
	otherTopic := &walbridgev1.SectionRange{Position: at.GetPosition(), Length: at.GetLength(), TopicId: make([]byte, 16)}
	for _, tc := range []struct {
		name    string
		request *walbridgev1.FetchLogSegmentRequest
		code    codes.Code
		reason  string
	}{
		{"no location", &walbridgev1.FetchLogSegmentRequest{Sections: resp.GetSections()}, codes.InvalidArgument, "INVALID"},
		{"empty location", agenttest.Whole(nil, at), codes.InvalidArgument, "INVALID"},
		{"flipped location", agenttest.Whole(flipped, at), codes.InvalidArgument, "INVALID"},
		{"no object", agenttest.Whole(missing, at), codes.NotFound, "NOT_FOUND"},
		{"empty section", agenttest.Whole(location, &walbridgev1.SectionRange{}), codes.InvalidArgument, "INVALID"},
		{"negative", agenttest.Part(location, at, -1, 3), codes.InvalidArgument, "INVALID"},
		{"inverted", agenttest.Part(location, at, 4, 3), codes.InvalidArgument, "INVALID"},
		{"beyond", agenttest.Part(location, at, 100, 109), codes.OutOfRange, "RANGE"},
		{"other topic", agenttest.Whole(location, otherTopic), codes.InvalidArgument, "INVALID"},
		{"no such section", agenttest.Whole(location, &walbridgev1.SectionRange{Position: 1, Length: 2}), codes.InvalidArgument, "INVALID"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			_, err := r.client.Fetch(t.Context(), tc.request)
			wantError(t, err, tc.code, tc.reason)
		})
	}
}

// An upload over the in-flight limit is rejected immediately, without affecting accepted uploads.
func TestInflightBound(t *testing.T) {
	var appends *gate
	r := start(t, func(o *daemon.Options) {
		o.Config.Limits.InflightBytes = 1000
		appends = gateAppends(o)
	})
	appends.closed.Store(true)
	s := section(600)
	upload := func() error {
		_, err := r.copySections(t.Context(), header(s), 100, s)
		return err
	}
	first := make(chan error, 1)
	go func() { first <- upload() }()
	r.awaitInflight(t, 600)
	wantError(t, upload(), codes.ResourceExhausted, "FULL")
	appends.open()
	require.NoError(t, <-first)
	require.NoError(t, upload())
}

// A stalled upload that has reserved the whole memory budget is evicted by another connection's upload.
func TestStalledUploadIsEvicted(t *testing.T) {
	r := start(t, func(o *daemon.Options) { o.Config.Limits.InflightBytes = 1000 })
	stalled := r.startUpload(t, header(section(1000)))
	r.awaitInflight(t, 1000)
	conn, err := grpc.NewClient(r.conn.Target(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	second := &testDaemon{client: agenttest.NewClient(conn)}
	s := section(600)
	_, err = second.copySections(t.Context(), header(s), 100, s)
	require.NoError(t, err)
	wantError(t, stalled.RecvMsg(&walbridgev1.CopyLogSegmentDataResponse{}), codes.ResourceExhausted, "FULL")
}

// A stalled upload releases its memory after timeouts.copy.
func TestStalledUploadTimesOut(t *testing.T) {
	r := start(t, func(o *daemon.Options) { o.Config.Timeouts.Copy = config.Duration(200 * time.Millisecond) })
	err := r.startUpload(t, header(section(100))).RecvMsg(&walbridgev1.CopyLogSegmentDataResponse{})
	wantError(t, err, codes.DeadlineExceeded, "UNAVAILABLE")
	r.awaitInflight(t, 0)
}

// The loss of one zone appears in the status but does not fail requests.
func TestZoneLost(t *testing.T) {
	r := start(t, nil)
	before := r.upload(t)
	r.plans[0].Set(faulty.Faults{Fail: 1}, faulty.Create, faulty.Append, faulty.Read, faulty.List, faulty.Delete)
	r.wantStored(t, before, section(100))
	for range 20 {
		r.upload(t)
	}
	eventually(t, "zone a is down", func() bool {
		return r.status(t).GetZones()[0].GetState() == walbridgev1.ZoneState_ZONE_STATE_DOWN
	})
	st := r.status(t)
	require.False(t, st.GetHealthy())
	require.NotEmpty(t, st.GetZones()[0].GetLastError())
	require.Equal(t, walbridgev1.ZoneState_ZONE_STATE_HEALTHY, st.GetZones()[1].GetState())
}

// Without a quorum, an upload fails before the client's deadline, so the client receives an error that names a zone.
func TestQuorumLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startOn(t, bufconn.Listen(1<<20), nil)
		for _, p := range r.plans[:2] {
			p.Set(faulty.Faults{Fail: 1}, faulty.Create, faulty.Append)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := r.tryUpload(ctx)
		require.Contains(t, []codes.Code{codes.Unavailable, codes.DeadlineExceeded}, status.Code(err), err)
		require.Regexp(t, "zone [ab]", err.Error())
	})
}

func TestListAndIncarnation(t *testing.T) {
	r := start(t, nil)
	resp := r.upload(t)
	found := r.listFrames(t, &walbridgev1.ListFramesRequest{})
	require.Len(t, found, 1)
	require.Equal(t, resp.GetLocation(), found[0].GetLocation())
	require.Equal(t, "orders", found[0].GetIndex().GetEntries()[0].GetTopic())
	require.NotZero(t, found[0].GetIndex().GetIncarnation())
	otherBroker := int32(broker + 1)
	require.Empty(t, r.list(t, &walbridgev1.ListFramesRequest{BrokerId: &otherBroker}))
	require.Empty(t, r.list(t, &walbridgev1.ListFramesRequest{Topic: "other"}))
}

// A shutdown completes in-flight uploads.
func TestStopDrains(t *testing.T) {
	var appends *gate
	r := start(t, func(o *daemon.Options) {
		appends = gateAppends(o)
		o.OnStopping = appends.open
	})
	appends.closed.Store(true)
	completed := make(chan error, 1)
	go func() {
		_, err := r.tryUpload(t.Context())
		completed <- err
	}()
	r.awaitInflight(t, 100)
	require.NoError(t, r.stop())
	require.NoError(t, <-completed)
}

// A listing falls back to other zones if the local replica is corrupt.
func TestListSkipsCorruptReplica(t *testing.T) {
	r := start(t, func(o *daemon.Options) {
		o.Writers = 1
		o.Config.Combine.MaxFramesPerObject = 32
	})
	s := section(segmenttest.Overhead) // Short, so that most of the flipped bits are in headers and indexes.
	want := map[string]bool{}
	r.plans[0].Set(faulty.Faults{Corrupt: 1}, faulty.Append)
	for range 8 {
		resp, err := r.copySections(t.Context(), header(s), 1000, s)
		require.NoError(t, err)
		want[string(resp.GetLocation())] = true
	}
	objects := map[string]bool{}
	for _, m := range r.listFrames(t, &walbridgev1.ListFramesRequest{}) {
		require.Empty(t, m.GetError())
		objects[m.GetObject()] = true
		delete(want, string(m.GetLocation()))
	}
	require.Empty(t, want, "acknowledged frames are not listed")
	require.Len(t, objects, 1)
}

// Empty chunks are rejected, because they would bypass the memory limit.
func TestEmptyChunk(t *testing.T) {
	r := start(t, nil)
	s := section(100)
	_, err := r.copyChunks(t.Context(), header(s), [][]byte{{}, s}, []uint32{backends.Checksum(s)})
	wantError(t, err, codes.InvalidArgument, "INVALID")
	wantNothingStored(t, r)
}
