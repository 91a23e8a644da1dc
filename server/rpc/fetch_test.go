package rpc

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// A range returns the same bytes however they are divided into sections.
func FuzzByteRange(f *testing.F) {
	for _, r := range [][2]int64{
		{0, 9}, {0, 0}, {9, 9}, {2, 7}, {3, 10}, {0, math.MaxInt64}, {10, 10}, {math.MaxInt64, math.MaxInt64},
		{5, 4}, {-1, 5}, {0, -1}, {math.MinInt64, math.MaxInt64},
	} {
		f.Add(uint8(3), r[0], r[1])
	}
	all := []byte("0123456789")
	f.Fuzz(func(t *testing.T, sectionBytes uint8, start, end int64) {
		request := &walbridgev1.FetchLogSegmentRequest{StartPosition: start, EndPosition: &end}
		if start < 0 || end < start {
			require.Error(t, checkFetch(request))
			return
		}
		require.NoError(t, checkFetch(request))
		requested := requestedRange(request)
		var got []byte
		for section := range slices.Chunk(all, 1+int(sectionBytes)) {
			got = append(got, requested.next(section)...)
		}
		if start >= int64(len(all)) {
			require.ErrorIs(t, requested.finish(), backends.ErrRange)
			require.Empty(t, got)
			return
		}
		require.NoError(t, requested.finish())
		require.Equal(t, all[start:min(end, 9)+1], got)
	})
}
