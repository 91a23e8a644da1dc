package daemon_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
)

// The daemon computes each entry's maximum timestamp from its record batches.
func TestCopySetsMaxTimestamp(t *testing.T) {
	r := start(t, nil)
	batches := slices.Concat(segmenttest.Batch(100, 4, 4, 7777), segmenttest.Batch(104, 6, 4, 6666))
	sections := [][]byte{section(5000), batches}
	response, err := r.copySections(t.Context(), header(sections...), 700, sections...)
	require.NoError(t, err)
	r.wantStored(t, response, sections...)

	frames := r.listFrames(t, &walbridgev1.ListFramesRequest{})
	require.Len(t, frames, 1)
	entries := frames[0].GetIndex().GetEntries()
	require.EqualValues(t, 8888, entries[0].GetMaxTimestampMs())
	require.EqualValues(t, 7777, entries[1].GetMaxTimestampMs())
}

// Sections are validated against their entries.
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
