package catalog

import (
	"context"
	"fmt"
	"iter"
	"path"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/archive"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/format/frame"
)

// watchedBucket counts the listings and reads of windows. Each read takes a millisecond.
type watchedBucket struct {
	backends.Bucket

	mu           sync.Mutex
	lists, reads int
	// bytes are being read, and peakBytes is their highest number.
	bytes, peakBytes int
}

// watch wraps the first bucket of a fixture, which gets every read first.
func watch(f *catalogtest.Fixture) *watchedBucket {
	watched := &watchedBucket{Bucket: f.Buckets[0]}
	f.Buckets[0] = watched
	return watched
}

func (b *watchedBucket) update(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
}

// takeCounts returns the numbers of listings and reads since its last call.
func (b *watchedBucket) takeCounts() (counts [2]int) {
	b.update(func() { counts, b.lists, b.reads = [2]int{b.lists, b.reads}, 0, 0 })
	return counts
}

func (b *watchedBucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	if strings.HasPrefix(dir, "c/1/") {
		b.update(func() { b.lists++ })
	}
	return b.Bucket.List(ctx, dir)
}

func (b *watchedBucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	b.update(func() {
		b.reads++
		b.bytes += len(p)
		b.peakBytes = max(b.peakBytes, b.bytes)
	})
	defer b.update(func() { b.bytes -= len(p) })
	time.Sleep(time.Millisecond)
	return b.Bucket.ReadAt(ctx, name, p, off)
}

// putSummary stores the summary of a window, after change has modified each group.
func putSummary(t *testing.T, f *catalogtest.Fixture, store Store, dir string, change func(*framev1.SectionGroup)) {
	w, err := ListWindow(t.Context(), store, dir)
	require.NoError(t, err)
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

func readCatalog(t *testing.T, store Store) *Catalog {
	c := New(catalogtest.Cluster, store, func(Partition) bool { return true })
	require.NoError(t, c.Read(t.Context()))
	return c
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
				zone, regional := watch(zonal), watch(archived)
				store := &archive.TieredBucket{Bucket: zonal.Quorum(), Archive: archived.Quorum()}
				putSummary(t, archived, store, firstWindow, tc.change)
				zone.takeCounts()
				regional.takeCounts()

				c := readCatalog(t, store)
				require.Equal(t, [2]int{1, 1}, regional.takeCounts(), "the listing and the summary")
				offsets, lost := readOffsets(t, store, c.Logs()[0])
				require.Equal(t, []int64{0, 2}, offsets)
				require.Empty(t, lost)
				require.Equal(t, [2]int{1, tc.indexReads + 1}, regional.takeCounts(), "the listing, the indexes and the section")
				require.Equal(t, [2]int{0, 0}, zone.takeCounts())
			})
		})
	}
}

// A change of the listing moves the objects to other positions.
func TestObjectsAreSkippedOnlyInTheIndexedListing(t *testing.T) {
	f := catalogtest.New(t)
	putSmallPartition(f)
	putSummary(t, f, f.Quorum(), firstWindow, unchanged)
	l := readLogs(t, f)[0]
	w, err := ListWindow(t.Context(), f.Quorum(), firstWindow)
	require.NoError(t, err)
	deleteObjects(t, f, w.Objects[0].Name)
	putSummary(t, f, f.Quorum(), firstWindow, unchanged)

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
				putRecords(f, catalogtest.Corrupt(0, 1, 2), offset, offset)
			}
			if offset%4 != 3 {
				putRecords(f, nil, offset, offset)
				want = append(want, offset)
			}
		}
		watched := watch(f)
		l := readLogs(t, f)[0]
		indexReads := watched.takeCounts()[1]

		offsets, lost := readOffsets(t, f.Quorum(), l)
		require.Equal(t, want, offsets)
		require.Len(t, lost, sections/4)
		const corrupt, duplicates = sections / 2, sections / 4
		require.LessOrEqual(t, watched.takeCounts()[1], indexReads+sections+corrupt+duplicates)
	})
}

func TestLargeSummariesAreNotAllReadAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const windows, summaryBytes = 12, indexBudgetBytes / 5
		f := catalogtest.New(t)
		for n := range int64(windows) {
			f.Opened = catalogtest.Window.Add(time.Duration(n) * time.Minute)
			f.PutBatches(0, 2*n, 1, nil)
			w, err := ListWindow(t.Context(), f.Quorum(), fmt.Sprintf("%s/20261201T12%02d", path.Dir(firstWindow), n))
			require.NoError(t, err)
			f.Put(0, w.SummaryName(), make([]byte, summaryBytes))
		}
		watched := watch(f)
		require.Equal(t, storedlog.Ranges{{Last: 2*windows - 1}}, readLogs(t, f)[0].Stored())
		require.Greater(t, watched.peakBytes, summaryBytes)
		require.LessOrEqual(t, watched.peakBytes, indexBudgetBytes)
	})
}

func TestOmittedLocationsChangeNoVerdict(t *testing.T) {
	f := catalogtest.New(t)
	for _, n := range []int64{0, 1, 1, 2, 4, 5} {
		f.Opened = f.Opened.Add(time.Minute)
		f.PutBatches(0, 2*n, 1, nil)
	}
	c := New(catalogtest.Cluster, f.Quorum(), func(Partition) bool { return true })
	c.OmitsLocations = true
	require.NoError(t, c.Read(t.Context()))
	got, want := c.Logs()[0], readLogs(t, f)[0]
	require.Len(t, got.spans, 1)
	require.Equal(t, want.Plan(), got.Plan())
	first, last := got.Uploads()
	require.Equal(t, []time.Time{catalogtest.Window.Add(time.Minute), f.Opened}, []time.Time{first, last})
}

// The topics a, b and c share one lineage, which the summary has only in the first group.
func TestSummaryWithoutOtherTopics(t *testing.T) {
	f := catalogtest.New(t)
	var sections []frame.Section
	for i, topic := range []string{"a", "b", "c", "d", "b"} {
		f.Epochs = []*framev1.EpochStart{{}, {Epoch: int32(1 + i/3), StartOffset: 4}}
		s := f.Section(int32(i), catalogtest.Batch(0, 0), 0, 1)
		s.Entry.Topic = topic
		sections = append(sections, s)
	}
	f.PutFrame(nil, sections...)
	putSummary(t, f, f.Quorum(), firstWindow, unchanged)
	w, err := ListWindow(t.Context(), f.Quorum(), firstWindow)
	require.NoError(t, err)
	groupsOf := func(topic string, hasTopic func(string) bool) (groups []string, decoded int) {
		summary := w.readStoredSummary(t.Context(), f.Quorum(), hasTopic)
		require.NotNil(t, summary)
		for _, g := range summary.Groups {
			if g.GetLastEntry().GetTopic() == topic {
				groups = append(groups, g.String())
			}
		}
		return groups, len(summary.Groups)
	}
	for topic, wantDecoded := range map[string]int{"a": 1, "b": 4, "c": 2, "d": 1, "e": 0} {
		want, _ := groupsOf(topic, nil)
		got, decoded := groupsOf(topic, func(name string) bool { return name == topic })
		require.Equal(t, want, got, topic)
		require.Equal(t, wantDecoded, decoded, topic)
	}

	withoutEntry := MarshalChecksummed(&framev1.WindowSummary{Groups: []*framev1.SectionGroup{{Bytes: 1}}})
	for _, malformed := range [][]byte{withoutEntry[:len(withoutEntry)-checksumBytes], withoutEntry[:3]} {
		require.Equal(t, malformed, withoutOtherTopics(malformed, func(string) bool { return false }))
	}
}

func TestReadAheadGrowsOnlyWhileReadsAreFast(t *testing.T) {
	limitAfter := func(a *readAhead, duration time.Duration) int64 {
		for range 200 {
			require.NoError(t, a.acquire(t.Context(), maxReadBytes))
			a.release(maxReadBytes, duration)
		}
		require.False(t, a.free.TryAcquire(a.limit+1))
		require.True(t, a.free.TryAcquire(a.limit))
		a.free.Release(a.limit)
		return a.limit
	}
	terabyte := newReadAhead(1e12)
	require.EqualValues(t, minReadAheadBytes, limitAfter(terabyte, time.Second))
	require.EqualValues(t, maxReadAheadBytes, limitAfter(terabyte, 70*time.Millisecond))
	require.EqualValues(t, minReadAheadBytes, limitAfter(terabyte, time.Second))
	require.EqualValues(t, minReadAheadBytes, limitAfter(newReadAhead(10e9), 70*time.Millisecond))
}

// slowObjectStore takes a minute to read the object 1-slow. It has no object.
type slowObjectStore struct{ *quorum.Bucket }

func (slowObjectStore) ReadValid(_ context.Context, name string, _ int, _ int64, _ func([]byte) error) ([]byte, error) {
	if name == "1-slow" {
		time.Sleep(time.Minute)
	}
	return nil, backends.ErrNotFound
}

func partsIn(objects ...string) (parts []storedlog.Part) {
	for _, object := range objects {
		parts = append(parts, storedlog.Part{Section: &storedlog.Section{Object: object, Length: maxReadBytes}})
	}
	return parts
}

func TestSlowReadDelaysOnlyItsOwnLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plan := newReadPlan([][]storedlog.Part{partsIn("1-slow", "3"), partsIn("2", "4")}, func(int) bool { return false })
		var used []string
		require.NoError(t, readParts(t.Context(), slowObjectStore{}, plan, newReadAhead(0), func(p partData) error {
			used = append(used, p.Section.Object)
			return nil
		}))
		require.Equal(t, []string{"2", "4", "1-slow", "3"}, used)
	})
}

func TestStoppedLogIsNotRead(t *testing.T) {
	isStopped := false
	plan := newReadPlan([][]storedlog.Part{partsIn("1", "2", "4"), partsIn("3")}, func(log int) bool { return isStopped && log == 0 })
	require.Equal(t, "1", plan.next().object)
	isStopped = true
	require.Equal(t, "3", plan.next().object)
	require.Nil(t, plan.next())
}
