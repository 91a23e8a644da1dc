package frame

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

// twoFrames returns an object and its frames.
func twoFrames(t testing.TB) ([]byte, []Scanned) {
	first, second := sampleFrame(t), encode(t, sampleSections()[1])
	return slices.Concat(first.Bytes, second.Bytes), []Scanned{{0, first}, {first.Size(), second}}
}

func collect(b []byte, depth Depth) ([]Scanned, error) {
	var frames []Scanned
	for s, err := range Scan(sampleName, object(b), depth) {
		if err != nil {
			return frames, err
		}
		frames = append(frames, s)
	}
	return frames, nil
}

// checkFrames compares the frames that were found with those that were written.
func checkFrames(t *testing.T, got, want []Scanned, depth Depth) {
	t.Helper()
	require.Len(t, got, len(want))
	for i, w := range want {
		if depth == IndexOnly {
			w.Frame = withoutBytes(w.Frame)
		}
		require.Equal(t, w.Position, got[i].Position)
		requireSame(t, w.Frame, got[i].Frame)
	}
}

func eachDepth(t *testing.T, test func(t *testing.T, depth Depth)) {
	t.Run("IndexOnly", func(t *testing.T) { test(t, IndexOnly) })
	t.Run("Whole", func(t *testing.T) { test(t, Whole) })
}

func TestScan(t *testing.T) {
	eachDepth(t, func(t *testing.T, depth Depth) {
		b, want := twoFrames(t)
		got, err := collect(b, depth)
		require.NoError(t, err)
		checkFrames(t, got, want, depth)
		for _, s := range got {
			e := s.Extent(sampleObject, s.Position)
			require.Equal(t, backends.Checksum(b[e.Position:][:e.Length]), e.CRC32C)
			require.Equal(t, sampleObject, e.Object)
		}
	})
}

func TestScanEmptyObject(t *testing.T) {
	eachDepth(t, func(t *testing.T, depth Depth) {
		got, err := collect(nil, depth)
		require.NoError(t, err)
		require.Empty(t, got)
	})
}

// An object that ends between two frames is valid; only an extent shows that it once had more.
func TestScanDetectsEveryTruncation(t *testing.T) {
	eachDepth(t, func(t *testing.T, depth Depth) {
		b, want := twoFrames(t)
		for n := range int64(len(b)) {
			got, err := collect(b[:n], depth)
			whole := min(n/want[1].Position, 1)
			checkFrames(t, got, want[:whole], depth)
			if n == want[whole].Position {
				require.NoError(t, err, "%d bytes", n)
				continue
			}
			c := requireCorrupt(t, err)
			require.True(t, c.Truncated, err)
			require.Equal(t, sampleName, c.Object)
			require.IsNonDecreasing(t, []int64{want[whole].Position, c.Offset, n})
		}
	})
}

// IndexOnly does not detect corrupt section data, but finds the same frames.
func TestScanDetectsEveryFlip(t *testing.T) {
	eachDepth(t, func(t *testing.T, depth Depth) {
		b, want := twoFrames(t)
		for i, changed := range bitFlips(b) {
			damaged := min(int64(i)/want[1].Position, 1)
			f := want[damaged]
			got, err := collect(changed, depth)
			if inData := int64(i)-f.Position >= f.Header.IndexEnd(); depth == IndexOnly && inData {
				require.NoError(t, err, "byte %d", i)
				checkFrames(t, got, want, depth)
				continue
			}
			c := requireCorrupt(t, err)
			require.Equal(t, sampleName, c.Object)
			require.IsNonDecreasing(t, []int64{f.Position, c.Offset, int64(i)})
			checkFrames(t, got, want[:damaged], depth)
		}
	})
}

// Some file systems leave zeros after an interrupted append.
func TestScanZeroFilledTail(t *testing.T) {
	eachDepth(t, func(t *testing.T, depth Depth) {
		b, want := twoFrames(t)
		got, err := collect(append(b, make([]byte, 4096)...), depth)
		checkFrames(t, got, want, depth)
		require.EqualValues(t, len(b), requireCorrupt(t, err).Offset)
	})
}

func TestScanNewerVersion(t *testing.T) {
	eachDepth(t, func(t *testing.T, depth Depth) {
		b, want := twoFrames(t)
		next := b[want[1].Position:]
		next[4]++
		resealHeader(next)
		got, err := collect(b, depth)
		checkFrames(t, got, want[:1], depth)
		require.ErrorIs(t, err, ErrVersion)
	})
}

// Whichever read fails, the scan ends with its error and reports no corruption.
func TestScanReturnsReadErrors(t *testing.T) {
	eachDepth(t, func(t *testing.T, depth Depth) {
		b, _ := twoFrames(t)
		for failing := 1; ; failing++ {
			calls := 0
			read := func(p []byte, off int64, _ func([]byte) error) error {
				if calls++; calls == failing {
					return backends.ErrThrottled
				}
				return object(b)(p, off, nil)
			}
			var last error
			for _, err := range Scan(sampleName, read, depth) {
				last = err
			}
			if calls < failing {
				require.NoError(t, last)
				require.Equal(t, 2*3+2, calls)
				return
			}
			require.ErrorIs(t, last, backends.ErrThrottled)
			require.NotErrorIs(t, last, backends.ErrChecksum)
			require.Equal(t, failing, calls)
		}
	})
}

func TestScanStopsOnBreak(t *testing.T) {
	b, _ := twoFrames(t)
	calls := 0
	read := func(p []byte, off int64, _ func([]byte) error) error {
		calls++
		return object(b)(p, off, nil)
	}
	for range Scan(sampleName, read, Whole) {
		break
	}
	require.Equal(t, 3, calls, "reads for one frame")
}

// A header can claim 2 GiB in an object of 32 bytes.
func TestScanBoundsAllocations(t *testing.T) {
	h := Header{IndexLength: MaxIndex, DataLength: MaxSize - MaxIndex - HeaderSize}.append(nil)
	read := func(p []byte, off int64, _ func([]byte) error) error {
		require.LessOrEqual(t, len(p), HeaderSize)
		return object(h)(p, off, nil)
	}
	for _, err := range Scan(sampleName, read, Whole) {
		require.True(t, requireCorrupt(t, err).Truncated)
	}
}
