package compact

import (
	"bytes"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
)

const firstWindow = "c/1/0000000007/20261201T1200"

// unevenSections returns one upload of a large partition 0, and of the small partitions 1 and 2.
func unevenSections(f *catalogtest.Fixture, offset int64) (sections []frame.Section) {
	for p, size := range []int{20_000, 10, 100} {
		batch := segmenttest.BatchOf(bytes.Repeat([]byte{'x'}, size), offset, 1, 0, 5)
		sections = append(sections, f.Section(int32(p), batch, offset, offset))
	}
	return sections
}

func TestSmallPartitionsAreInOneObject(t *testing.T) {
	f := catalogtest.New(t)
	for offset := range int64(60) {
		f.PutFrame(nil, unevenSections(f, offset)...)
	}
	w, err := catalog.ListWindow(t.Context(), f.Quorum(), firstWindow)
	require.NoError(t, err)
	compactor, err := New(f.Zones(), "", nil)
	require.NoError(t, err)
	compactor.frameBytes = 128 << 10
	created, err := compactor.Compact(t.Context(), Sources{Objects: w.Objects}, w.Dir, keepAll)
	require.NoError(t, err)
	require.GreaterOrEqual(t, len(created), 10)

	sections := map[int32]int{}
	for _, name := range created {
		for o, listErr := range f.Quorum().List(t.Context(), firstWindow) {
			require.NoError(t, listErr)
			if o.Name != name {
				continue
			}
			require.LessOrEqual(t, o.Size, compactor.frameBytes, "the waiting sections count against the buffer")
			for scanned, scanErr := range catalog.Frames(t.Context(), f.Quorum(), o, frame.Whole) {
				require.NoError(t, scanErr)
				for _, e := range scanned.Index.GetEntries() {
					sections[e.GetPartition()]++
				}
			}
		}
	}
	require.Equal(t, 1, sections[1])
	require.Equal(t, 1, sections[2])
}

// Virtual time stands still while a goroutine waits for a mutex, so this test hangs if a write holds one.
func TestReadsWaitForASlowWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := catalogtest.New(t)
		for offset := range int64(60) {
			f.PutFrame(nil, unevenSections(f, offset)...)
		}
		w, err := catalog.ListWindow(t.Context(), f.Quorum(), firstWindow)
		require.NoError(t, err)
		compactor, err := New(f.Zones(), "", &backends.Zone{Name: "archive", Bucket: catalogtest.NewModeledBucket(latency.Standard)})
		require.NoError(t, err)
		compactor.frameBytes = 128 << 10
		created, err := compactor.Compact(t.Context(), Sources{Objects: w.Objects, Sections: 180}, w.Dir, keepAll)
		require.NoError(t, err)
		require.GreaterOrEqual(t, len(created), 10)
	})
}

// GC deletes the sources if Compact succeeds, so a bug that loses a waiting section must make it fail.
func TestCompactChecksThatItHasWrittenEveryOffset(t *testing.T) {
	f := catalogtest.New(t)
	compactor, err := New(f.Zones(), "", nil)
	require.NoError(t, err)
	compactor.frameBytes = 128 << 10
	out, err := compactor.newOutput(firstWindow, keepAll)
	require.NoError(t, err)
	source, err := frame.Encode(frame.Identity{ClusterID: catalogtest.Cluster}, unevenSections(f, 0))
	require.NoError(t, err)
	decoded, err := frame.Decode(source.Bytes)
	require.NoError(t, err)
	require.NoError(t, out.addFrame(t.Context(), frame.ObjectID{}, decoded))
	require.NoError(t, out.flush(t.Context(), 10_000))
	require.Len(t, out.pending, 2)

	out.pending = out.pending[:1]
	require.ErrorContains(t, out.finish(t.Context()), "the copy lacks records of orders-2")
}
