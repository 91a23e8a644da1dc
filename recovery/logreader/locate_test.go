package logreader

import (
	"context"
	"iter"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/archive"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
)

const firstWindow = "c/1/0000000007/20261201T1200"

func deleteObjects(t *testing.T, f *catalogtest.Fixture, names ...string) {
	for _, b := range f.Buckets {
		_, err := b.Delete(t.Context(), names)
		require.NoError(t, err)
	}
}

func listFirstWindow(t *testing.T, store catalog.Store) *catalog.WindowListing {
	w, err := catalog.ListWindow(t.Context(), store, firstWindow)
	require.NoError(t, err)
	return w
}

// putSummary stores the summary of the first window, after change has modified each group.
func putSummary(t *testing.T, f *catalogtest.Fixture, store catalog.Store, change func(*framev1.SectionGroup)) {
	w := listFirstWindow(t, store)
	summary, err := w.Summarize(t.Context(), store)
	require.NoError(t, err)
	for _, group := range summary.Groups {
		change(group)
	}
	for zone := range f.Buckets {
		f.Put(zone, w.SummaryName(), summary.Marshal())
	}
}

func unchanged(*framev1.SectionGroup) {}

// putSmallPartition stores a window of 70 objects. Only the one at position 10 has partition 0.
func putSmallPartition(f *catalogtest.Fixture) {
	for position := range int64(70) {
		if position == 10 {
			f.PutBatches(0, 0, 2, nil)
		} else {
			f.PutFrame(nil, f.Section(1, catalogtest.Batch(0, 2*position), 2*position, 2*position+1))
		}
	}
}

func TestRequestsForAnArchivedWindow(t *testing.T) {
	for name, tc := range map[string]struct {
		change     func(*framev1.SectionGroup)
		indexReads int
	}{
		"a current summary":           {unchanged, 1},
		"a summary without the field": {func(g *framev1.SectionGroup) { g.AbsentFrom = 0 }, 70},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				zonal, archived := catalogtest.New(t), catalogtest.New(t)
				putSmallPartition(archived)
				zone, regional := catalogtest.Watch(zonal), catalogtest.Watch(archived)
				store := &archive.TieredBucket{Bucket: zonal.Quorum(), Archive: archived.Quorum()}
				putSummary(t, archived, store, tc.change)
				zone.TakeCounts()
				regional.TakeCounts()

				c := readCatalog(t, store)
				require.Equal(t, [2]int{1, 1}, regional.TakeCounts(), "the listing and the summary")
				offsets, lost := readOffsets(t, store, c.Logs()[0])
				require.Equal(t, []int64{0, 2}, offsets)
				require.Empty(t, lost)
				require.Equal(t, [2]int{1, tc.indexReads + 1}, regional.TakeCounts(), "the listing, the indexes and the section")
				require.Equal(t, [2]int{0, 0}, zone.TakeCounts())
			})
		})
	}
}

// A change of the listing moves the objects to other positions.
func TestObjectsAreSkippedOnlyInTheIndexedListing(t *testing.T) {
	f := catalogtest.New(t)
	putSmallPartition(f)
	putSummary(t, f, f.Quorum(), unchanged)
	l := readLogs(t, f)[0]
	w := listFirstWindow(t, f.Quorum())
	deleteObjects(t, f, w.Objects[0].Name)
	putSummary(t, f, f.Quorum(), unchanged)

	offsets, lost := readOffsets(t, f.Quorum(), l)
	require.Equal(t, []int64{0, 2}, offsets)
	require.Empty(t, lost)
}

// Every second section is corrupt, and half of those have an intact duplicate.
func TestCorruptSectionsCauseNoRereads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sections = 80
		f := catalogtest.New(t)
		var want []int64
		for offset := range int64(sections) {
			if offset%2 == 1 {
				f.PutRecords(catalogtest.Corrupt(0, 1, 2), offset, offset)
			}
			if offset%4 != 3 {
				f.PutRecords(nil, offset, offset)
				want = append(want, offset)
			}
		}
		watched := catalogtest.Watch(f)
		l := readLogs(t, f)[0]
		indexReads := watched.TakeCounts()[1]

		offsets, lost := readOffsets(t, f.Quorum(), l)
		require.Equal(t, want, offsets)
		require.Len(t, lost, sections/4)
		const corrupt, duplicates = sections / 2, sections / 4
		require.LessOrEqual(t, watched.TakeCounts()[1], indexReads+sections+corrupt+duplicates)
	})
}

// compactingStore compacts a window after the given number of listings, and may hide all objects from that listing.
type compactingStore struct {
	catalog.Store
	listings int
	hide     bool
	compact  func()
}

func (s *compactingStore) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	if dir != firstWindow {
		return s.Store.List(ctx, dir)
	}
	w, err := catalog.ListWindow(ctx, s.Store, dir)
	if s.listings--; s.listings == 0 {
		if s.compact(); s.hide {
			w.Objects = nil
		}
	}
	return func(yield func(backends.Object, error) bool) {
		_ = slices.ContainsFunc(w.Objects, func(o backends.Object) bool { return !yield(o, err) })
	}
}

// Catalog.Read and Read each list a window without a summary twice.
func TestConcurrentCompaction(t *testing.T) {
	for i := range 8 {
		f := catalogtest.New(t)
		f.PutBatches(0, 0, 1, nil)
		f.PutBatches(0, 2, 1, nil)
		w := listFirstWindow(t, f.Quorum())
		store := &compactingStore{f.Quorum(), 1 + i/2, i%2 == 0, func() {
			f.PutBatches(0, 0, 2, nil)
			deleteObjects(t, f, w.Names()...)
		}}
		c := catalog.New(catalogtest.Cluster, store, func(catalog.Partition) bool { return true })
		require.NoError(t, c.Read(t.Context()))
		offsets, lost := readOffsets(t, store, c.Logs()[0])
		require.Equal(t, []int64{0, 2}, offsets, i)
		require.Empty(t, lost, i)
	}
}

// Each of the first two listings names only objects that are gone when they are read.
func TestTwoCompactionsDuringAScan(t *testing.T) {
	f := catalogtest.New(t)
	f.PutBatches(0, 0, 1, nil)
	compact := func() {
		w := listFirstWindow(t, f.Quorum())
		f.PutBatches(0, 0, 1, nil)
		deleteObjects(t, f, w.Names()...)
	}
	store := &compactingStore{&compactingStore{f.Quorum(), 1, false, compact}, 2, false, compact}
	c := catalog.New(catalogtest.Cluster, store, func(catalog.Partition) bool { return true })
	require.NoError(t, c.Read(t.Context()))
	require.Len(t, c.Logs(), 1)
}
