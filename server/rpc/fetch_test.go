package rpc

import (
	"errors"
	"math"
	"testing"

	"github.com/walbridge/walbridge/backends"
)

func TestClampRange(t *testing.T) {
	for _, tc := range []struct {
		length, start, end int64
		off, n             int64
		err                error
	}{
		{100, 0, 99, 0, 100, nil},
		{100, 0, 0, 0, 1, nil},
		{100, 99, 99, 99, 1, nil},
		{100, 10, 19, 10, 10, nil},
		{100, 10, 100, 10, 90, nil}, // Clamped.
		{100, 0, math.MaxInt64, 0, 100, nil},
		{math.MaxUint32, 1, math.MaxInt64, 1, math.MaxUint32 - 1, nil},
		{100, 100, 100, 0, 0, backends.ErrRange},
		{100, math.MaxInt64, math.MaxInt64, 0, 0, backends.ErrRange},
		{100, 10, 9, 0, 0, errInvalid},
		{100, 200, 150, 0, 0, errInvalid},
		{100, -1, 10, 0, 0, errInvalid},
		{100, 0, -1, 0, 0, errInvalid},
		{100, math.MinInt64, math.MaxInt64, 0, 0, errInvalid},
	} {
		off, n, err := clampRange(tc.length, tc.start, tc.end)
		if off != tc.off || n != tc.n || !errors.Is(err, tc.err) || (err == nil) != (tc.err == nil) {
			t.Errorf("clampRange(%d, %d, %d) = %d, %d, %v; want %d, %d, %v",
				tc.length, tc.start, tc.end, off, n, err, tc.off, tc.n, tc.err)
		}
	}
}

// Any range that clampRange accepts lies within the section.
func FuzzClampRange(f *testing.F) {
	f.Add(uint32(100), int64(0), int64(99))
	f.Add(uint32(1), int64(math.MaxInt64), int64(math.MinInt64))
	f.Fuzz(func(t *testing.T, length uint32, start, end int64) {
		off, n, err := clampRange(int64(length), start, end)
		if err != nil {
			return
		}
		if off != start || n < 1 || off < 0 || off+n > int64(length) || off+n-1 > end {
			t.Errorf("clampRange(%d, %d, %d) = %d, %d", length, start, end, off, n)
		}
	})
}
