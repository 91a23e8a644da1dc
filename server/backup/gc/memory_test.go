package gc

import (
	"context"
	"fmt"
	"iter"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/internal/sim"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/pins"
	"github.com/walbridge/walbridge/server/format/frame"
)

const windowsPerYear = 365 * 24 * 60

// agedArchive computes an archive of any age, so that it takes no memory. Each window has one object, and a summary with one
// partition, which changes every 500 windows. It supports no writes.
type agedArchive struct {
	catalog.Store
	// windows has the number of windows of each broker. They end before catalogtest.Window.
	windows map[int32]int
}

// newAgedCollector returns a collector with an aged archive. Only its own broker is live.
func newAgedCollector(t *testing.T, windows map[int32]int) (*Collector, *fixture) {
	fx := newFixture(t, false)
	fx.report = pins.Report{Pins: pinsFrom(0), LiveBrokers: []int32{broker}}
	opts := fx.options(unwrapped)
	opts.Store = agedArchive{windows: windows}
	opts.Archive = &backends.Zone{Name: "archive", Bucket: opts.Store}
	return NewScaled(opts, 24*time.Hour, 0), fx // The windows stand for large ones, which do not merge.
}

func (a agedArchive) Dirs(_ context.Context, dir string) (dirs []string, _ error) {
	for id, windows := range a.windows {
		switch dir {
		case cluster:
			dirs = append(dirs, frame.Dir(cluster, id))
		case frame.Dir(cluster, id):
			dirs = append(dirs, frame.IncarnationDir(cluster, id, 1))
		case frame.IncarnationDir(cluster, id, 1):
			for age := windows; age > 0; age-- {
				dirs = append(dirs, frame.WindowDir(cluster, id, 1, catalogtest.Window.Add(-time.Duration(age)*time.Minute)))
			}
		}
	}
	return dirs, nil
}

func (agedArchive) summary(dir string) []byte {
	_, w, _ := frame.ParseWindow(dir)
	id, offset := catalogtest.TopicID[:], w.Start.Unix()/60
	return catalog.MarshalChecksummed(&framev1.WindowSummary{Groups: []*framev1.SectionGroup{{
		Bytes: 100, Sections: 1, Durable: true, OffsetRuns: []int64{offset, 1},
		LastEntry: &framev1.Entry{
			TopicId: id, Topic: "payments.events.v1", Partition: int32(offset / 500), SegmentId: id, LogDirId: id, Restorable: true,
			Lineage: []*framev1.EpochStart{{}}, BaseOffset: offset, LastOffset: offset, SegmentBytes: 1 << 30, Length: 100,
		},
	}}})
}

func (a agedArchive) List(_ context.Context, dir string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		_, id, err := frame.ParseWindow(dir)
		if err != nil {
			return
		}
		object := backends.Object{Name: dir + "/" + ulid.MustNew(ulid.Timestamp(id.Start), nil).String(), Size: 100, IsArchived: true}
		w := catalog.WindowListing{Dir: dir, Objects: []backends.Object{object}}
		if yield(object, nil) {
			yield(backends.Object{Name: w.SummaryName(), Size: int64(len(a.summary(dir))), IsArchived: true}, nil)
		}
	}
}

func (a agedArchive) ReadValid(_ context.Context, name string, _ int, _ int64, _ func([]byte) error) ([]byte, error) {
	dir, _, _ := strings.Cut(name, "/summary-")
	return a.summary(dir), nil
}

func liveHeapMiB() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // The first collection only releases what sync.Pool holds.
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc) / (1 << 20)
}

// TestHeapPerYear measures the live heap after GC has inspected a broker's year of backup, and listed it again. With -short, it
// measures a 32nd of a year, which fills Go's maps to the same degree.
//
// The benchmark backup.gc_heap_mib_per_year is the attribute of that name.
func TestHeapPerYear(t *testing.T) {
	windows := sim.Size(windowsPerYear/32, windowsPerYear)
	var mibPerYear float64
	synctest.Test(t, func(t *testing.T) {
		c, _ := newAgedCollector(t, map[int32]int{broker: windows})
		before := liveHeapMiB()
		require.NoError(t, runPasses(t, c, 0, 1))
		require.NoError(t, runPasses(t, c, time.Hour, 1))

		mibPerYear = (liveHeapMiB() - before) * windowsPerYear / float64(windows)
		require.Equal(t, windows, c.Status().Windows)
		require.EqualValues(t, 100*windows, c.snapshot.Load().archivedBytes)
	})
	t.Attr("gc_heap_mib_per_year", fmt.Sprint(mibPerYear))
	const shareOfTheTable = 0.7 // The rest is for a listing and the jobs of a pass.
	require.LessOrEqual(t, mibPerYear*MaxWindows/windowsPerYear, shareOfTheTable*(Memory>>20))
}

func TestArchiveIsAdoptedAfterAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, fx := newAgedCollector(t, map[int32]int{broker: 10, 2: 100})
		windowsAfter := func(d time.Duration) int {
			require.NoError(t, runPasses(t, c, d, 1))
			return c.Status().Windows
		}
		require.Equal(t, 10, windowsAfter(0))
		require.Equal(t, 10, windowsAfter(59*time.Minute))
		require.Equal(t, 110, windowsAfter(time.Minute))

		fx.report.LiveBrokers = []int32{broker, 2}
		require.Equal(t, 10, windowsAfter(time.Minute))
		fx.report.LiveBrokers = []int32{broker}
		require.Equal(t, 10, windowsAfter(time.Minute), "a second restart is brief again")
	})
}

// The retirement of a broker must not take the daemon beyond its budget before any warning.
func TestAdoptionStaysWithinMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newAgedCollector(t, map[int32]int{broker: 10, 2: 100})
		c.table.maxWindows = 50
		runFor(t, c, 61*time.Minute)
		require.Equal(t, 50, c.Status().Windows)
		require.ErrorIs(t, c.Status().WindowErr, errTooManyWindows)
		require.False(t, c.snapshot.Load().forPins.Deletions.IsComplete, "the other windows may have deleted topics")

		c, _ = newAgedCollector(t, map[int32]int{broker: 100})
		c.table.maxWindows = 50
		runFor(t, c, time.Minute)
		require.Equal(t, 100, c.Status().Windows, "the broker's own windows are always collected")
	})
}
