package daemon_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/write/segment/segmenttest"
)

// writeSegment writes a log segment with b after another batch, and returns b's position.
func writeSegment(t *testing.T, partition int, b []byte) *walbridgev1.Source {
	t.Helper()
	before := segmenttest.Batch(0, 100, 1, 5)
	dir := t.TempDir()
	require.NoError(t, segmenttest.LogDir(dir, cluster, broker))
	path, err := segmenttest.Segment(dir, "orders", int32(partition), append(bytes.Clone(before), b...))
	require.NoError(t, err)
	return &walbridgev1.Source{Path: path, Position: uint64(len(before))}
}

// batches returns the record batches of header's entries: offsets 100 to 109, leader epoch 4.
func batches() []byte {
	return append(segmenttest.Batch(100, 4, 4, 7777), segmenttest.Batch(104, 6, 4, 6666)...)
}

// Sections in files and sections in chunks, in any order, are stored in the same way.
func TestCopyFromFiles(t *testing.T) {
	ctx := t.Context()
	r := start(t, nil)
	chunk := section(5000)
	inLog := batches()
	for name, files := range map[string][]bool{
		"all": {true, true}, "none": {false, false}, "first": {true, false, false}, "last": {false, false, true},
		"middle": {false, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			var sections, chunks [][]byte
			var sources []*walbridgev1.Source
			for i, file := range files {
				if file {
					sections, sources = append(sections, inLog), append(sources, writeSegment(t, i, inLog))
				} else {
					sections, sources = append(sections, chunk), append(sources, &walbridgev1.Source{})
					chunks = append(chunks, chunk)
				}
			}
			h := header(sections...)
			h.Sources = sources
			h.CombinedSegmentId = bytes.Repeat([]byte{byte(len(name))}, 16)
			resp, err := r.copySections(ctx, h, 700, chunks...)
			require.NoError(t, err)
			r.wantStored(t, resp, sections...)
			frames := r.listFrames(t, &walbridgev1.ListCombinedSegmentsRequest{})
			at := slices.IndexFunc(frames, func(m *walbridgev1.ListCombinedSegmentsResponse) bool {
				return bytes.Equal(m.GetExtent(), resp.GetExtent())
			})
			require.NotEqual(t, -1, at, "the frame is not listed")
			for i, e := range frames[at].GetIndex().GetEntries() {
				require.Equal(t, map[bool]int64{true: 7777, false: 8888}[files[i]], e.GetMaxTimestampMs())
			}
		})
	}
}

// Streamed sections are validated against their entries, like sections read from files.
func TestCopyRejectsMismatchedBatches(t *testing.T) {
	r := start(t, nil)
	for name, tc := range map[string]struct {
		section []byte
		want    string
	}{
		"noise":           {bytes.Repeat([]byte("noise"), 100), "has format v111"},
		"other epoch":     {segmenttest.Batch(100, 10, 5, 1), "leader epoch 5"},
		"older epoch":     {segmenttest.Batch(100, 10, 1, 1), "leader epoch 1"},
		"other offsets":   {segmenttest.Batch(101, 9, 4, 1), "starts at offset 101, not 100"},
		"fewer records":   {segmenttest.Batch(100, 9, 4, 1), "end at offset 108, not 109"},
		"half a batch":    {section(100)[:80], "100 bytes, but 80 are left"},
		"a damaged batch": {flipLastBit(section(100)), "has CRC-32C"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := r.copySections(t.Context(), header(section(100), tc.section), 30, section(100), tc.section)
			wantError(t, err, codes.InvalidArgument, "INVALID")
			require.ErrorContains(t, err, "entry 1 (orders-1)")
			require.ErrorContains(t, err, tc.want)
			wantNothingStored(t, r)
		})
	}
	// Batches of an earlier leader are accepted if they match the leader epoch history.
	old := segmenttest.Batch(30, 10, 1, 1)
	h := header(old)
	h.Entries[0].BaseOffset, h.Entries[0].LastOffset = 30, 39
	_, err := r.copySections(t.Context(), h, 30, old)
	require.NoError(t, err)
}

func flipLastBit(b []byte) []byte {
	b[len(b)-1] ^= 1
	return b
}

func TestCopyRejectsInvalidSources(t *testing.T) {
	ctx := t.Context()
	r := start(t, nil)
	wrong := flipLastBit(batches())
	for _, tc := range []struct {
		name    string
		sources []*walbridgev1.Source
		chunks  [][]byte
		code    codes.Code
		reason  string
	}{
		{"wrong byte", []*walbridgev1.Source{writeSegment(t, 0, wrong)}, nil, codes.FailedPrecondition, "SOURCE"},
		{"no file", []*walbridgev1.Source{{Path: "/nowhere/0.log"}}, nil, codes.FailedPrecondition, "SOURCE"},
		{"more sources than entries", []*walbridgev1.Source{writeSegment(t, 0, batches()), {}}, nil,
			codes.InvalidArgument, "INVALID"},
		{"both source and chunks", []*walbridgev1.Source{writeSegment(t, 0, batches())}, [][]byte{batches()},
			codes.InvalidArgument, "INVALID"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			h := header(batches())
			h.Sources = tc.sources
			_, err := r.copySections(ctx, h, 700, tc.chunks...)
			wantError(t, err, tc.code, tc.reason)
		})
	}
	require.Empty(t, r.list(t, &walbridgev1.ListCombinedSegmentsRequest{}))
	status, err := r.client.GetStatus(ctx, &walbridgev1.GetStatusRequest{})
	require.NoError(t, err)
	require.EqualValues(t, 2, status.GetUploadsFailed(), "an unreadable file must not trigger WalbridgeUploadFailures")
}
