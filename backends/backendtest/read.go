package backendtest

import (
	"bytes"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

func readRange(t testing.TB, b backends.Bucket) {
	const name, size = "read/a", 1000
	want := pattern(name, size)
	Put(t, b, name, want)
	for _, r := range []struct {
		off int64
		n   int
		err error
	}{
		{0, size, nil},
		{0, 1, nil},
		{1, size - 1, nil},
		{499, 2, nil},
		{size - 1, 1, nil},
		{0, 0, nil},
		{500, 0, nil},
		{size, 0, nil}, // an empty range may start at the end
		{size, 1, backends.ErrRange},
		{size - 1, 2, backends.ErrRange},
		{0, size + 1, backends.ErrRange},
		{size + 1, 0, backends.ErrRange},
		{size + 1, 1, backends.ErrRange},
		{1 << 40, 1, backends.ErrRange},
		{math.MaxInt64, 1, backends.ErrRange},
		{math.MaxInt64 - 5, 10, backends.ErrRange},
		{math.MaxInt64, 0, backends.ErrRange},
		{-1, 1, backends.ErrRange},
		{-1, 0, backends.ErrRange},
		{-1, size, backends.ErrRange},
		{math.MinInt64, 1, backends.ErrRange},
	} {
		p := make([]byte, r.n)
		require.ErrorIs(t, b.ReadAt(deadline(t), name, p, r.off), r.err, "%d bytes at %d", r.n, r.off)
		if r.err == nil {
			require.Equal(t, want[r.off:r.off+int64(r.n)], p, "%d bytes at %d", r.n, r.off)
		}
	}
}

func readNotFound(t testing.TB, b backends.Bucket) {
	wantMissing(t, b, "read/a") // in an empty bucket
	Put(t, b, "read/a/b", pattern("b", 10))
	wantMissing(t, b, "read/a") // a directory
	wantMissing(t, b, "read/a/c")
	wantMissing(t, b, "read/a/b/c") // below an object
	wantMissing(t, b, "rea")
}

// ReadAt writes only to p, not to the bytes around it.
func readConfined(t testing.TB, b backends.Bucket) {
	const name, before, n, after = "read/a", 10, 100, 300
	Put(t, b, name, pattern(name, 1000))
	frame := pattern("frame", before+n+after)
	want := bytes.Clone(frame)
	copy(want[before:], pattern(name, 1000)[50:50+n])
	require.NoError(t, b.ReadAt(deadline(t), name, frame[before:before+n], 50))
	require.Equal(t, want, frame)
}
