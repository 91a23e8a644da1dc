package gc

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/compact"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
)

// A zonal object has no recorded end, so a read that stops early looks complete. Only the window's summary shows what is missing.
func TestRewriteReadsEverySection(t *testing.T) {
	t.Run("another daemon has deleted the longer replicas", func(t *testing.T) { synctest.Test(t, rewriteWithTwoDaemons) })
	t.Run("the only bucket returns zeros during one pass", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			var readsZeros atomic.Bool
			fx, c := summarizeInOneBucket(t, &readsZeros)
			readsZeros.Store(true)
			err := runPasses(t, c, time.Hour, 2)
			readsZeros.Store(false)
			require.Equal(t, framesPerObject, fx.count("KEEP"))
			require.ErrorIs(t, err, backends.ErrChecksum)

			require.NoError(t, runPasses(t, c, Interval, 1))
			require.Empty(t, dataObjects(t, fx.Buckets[0]))
			require.Equal(t, framesPerObject, fx.count("KEEP"))
		})
	})
	t.Run("the first block in the only bucket is zeros", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			fx, c := summarizeInOneBucket(t, new(atomic.Bool))
			for name, content := range dataObjects(t, fx.Buckets[0]) {
				_, err := fx.Buckets[0].Delete(t.Context(), []string{name})
				require.NoError(t, err)
				clear(content[:4096])
				fx.Put(0, name, content)
			}
			err := runPasses(t, c, time.Hour, 2)
			require.Equal(t, framesPerObject-1, fx.count("KEEP"))
			require.ErrorIs(t, err, backends.ErrChecksum)
		})
	})
}

// A power loss has left the last frame's index, but zeros in place of its sections. If a summary has counted that frame before, it was
// not torn, but has been destroyed since.
func TestTornFrameBlocksNothing(t *testing.T) {
	for _, wasSummarized := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			fx := newMergeFixture(t)
			name := fx.putAppendedObject(framesPerObject)
			c := New(fx.optionsFor(fx.Zones()[:1], unwrapped))
			if wasSummarized {
				require.NoError(t, runPasses(t, c, 10*time.Minute, 1))
			}
			content := dataObjects(t, fx.Buckets[0])[name]
			clear(content[bytes.LastIndex(content, []byte("KEEP")):])
			_, err := fx.Buckets[0].Delete(t.Context(), []string{name})
			require.NoError(t, err)
			fx.Put(0, name, content)

			err = runPasses(t, c, 2*time.Hour, 2)
			require.Equal(t, framesPerObject-1, fx.count("KEEP"))
			if wasSummarized {
				require.ErrorIs(t, err, backends.ErrChecksum)
				require.Contains(t, dataObjects(t, fx.Buckets[0]), name)
			} else {
				require.NoError(t, err)
				require.Empty(t, dataObjects(t, fx.Buckets[0]))
			}
		})
	}
}

const framesPerObject = 20

// putAppendedObject stores an object of framesPerObject frames, of which each zone has the given number. A frame has the next offset of
// partition 0, and a much larger one of partition 1.
func (fx *fixture) putAppendedObject(framesByZone ...int) (name string) {
	var frames [][]byte
	for n := range int64(framesPerObject) {
		extent, _ := fx.PutFrame(func(zone int, content []byte) []byte {
			if zone == 0 {
				frames = append(frames, content)
			}
			return nil
		}, fx.kept(n), fx.Section(1, segmenttest.BatchOf(make([]byte, 256<<10), n, 1, 0, 5), n, n))
		name = extent.Object.Name(cluster)
	}
	for zone, count := range framesByZone {
		fx.Put(zone, name, slices.Concat(frames[:count]...))
	}
	return name
}

// summarizeInOneBucket returns a collector with one zonal bucket and an archive, which has stored the summary of a young window.
func summarizeInOneBucket(t *testing.T, readsZeros *atomic.Bool) (*fixture, *Collector) {
	fx := newMergeFixture(t)
	fx.putAppendedObject(framesPerObject)
	c := New(fx.optionsFor(fx.Zones()[:1], func(b backends.Bucket) backends.Bucket { return zeroReads{b, readsZeros} }))
	require.NoError(t, runPasses(t, c, 10*time.Minute, 1))
	return fx, c
}

// stalledBucket delays some requests for data objects until a time.
type stalledBucket struct {
	backends.Bucket
	// source is the object whose reads wait for readsAt.
	source                        string
	createsAt, readsAt, deletesAt time.Time
}

// Create returns late, while the object is already listed with a size of 0.
func (b stalledBucket) Create(ctx context.Context, name string) (backends.Writer, error) {
	w, err := b.Bucket.Create(ctx, name)
	time.Sleep(time.Until(b.createsAt))
	return w, err
}

func (b stalledBucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	if name == b.source {
		time.Sleep(time.Until(b.readsAt))
	}
	return b.Bucket.ReadAt(ctx, name, p, off)
}

func (b stalledBucket) Delete(ctx context.Context, names []string) ([]string, error) {
	if slices.Contains(names, b.source) {
		time.Sleep(time.Until(b.deletesAt))
	}
	return b.Bucket.Delete(ctx, names)
}

// rewriteWithTwoDaemons lets the second daemon list the first one's copy while that is empty. It reads the source only when the first
// daemon has deleted it from all buckets but the one with the shortest replica.
func rewriteWithTwoDaemons(t *testing.T) {
	fx := newFixture(t, false)
	source := fx.putAppendedObject(framesPerObject, framesPerObject, 2)
	fx.report.Pins = pinsFrom(0)
	fx.putOtherPins(catalog.MarshalChecksummed(pinsFrom(0, 0, framesPerObject)), 0, 1, 2)
	start := time.Now().Add(2 * time.Hour)

	first := New(fx.options(func(b backends.Bucket) backends.Bucket {
		if b == fx.Buckets[2] {
			return stalledBucket{Bucket: b, source: source, deletesAt: start.Add(time.Minute)}
		}
		return b
	}))
	second := New(fx.options(unwrapped))
	stallCopies := func(c *Collector, stall stalledBucket) {
		zones := fx.Zones()
		for i := range zones {
			stall.Bucket = zones[i].Bucket
			zones[i].Bucket = stall
		}
		var err error
		c.opts.Compactor, err = compact.New(zones, "", nil)
		require.NoError(t, err)
	}
	stallCopies(first, stalledBucket{createsAt: start.Add(2 * time.Second)})
	stallCopies(second, stalledBucket{source: source, readsAt: start.Add(3 * time.Second)})
	require.NoError(t, runPasses(t, first, 90*time.Minute, 1))
	require.NoError(t, runPasses(t, second, 0, 1))

	var running sync.WaitGroup
	running.Go(func() { _ = runPasses(t, first, time.Until(start), 1) })
	err := runPasses(t, second, time.Until(start.Add(time.Second)), 1)
	running.Wait()
	require.Len(t, fx.offsets()[0], framesPerObject)
	require.ErrorIs(t, err, backends.ErrChecksum)

	require.NoError(t, runPasses(t, second, Interval, 1))
	require.Len(t, fx.offsets()[0], framesPerObject)
}

// The quorum can report a listed object as missing if only its slowest bucket has it. The window's summary then shows nothing pinned.
func TestObjectThatWasNotReadIsNotDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx, faults := newFixture(t, false), faulty.NewPlan(1)
		fx.putMinutes(1)
		opts := fx.options(unwrapped)
		opts.Store = fx.options(func(b backends.Bucket) backends.Bucket { return faulty.Wrap(b, faults) }).Store
		faults.Set(faulty.Faults{Fail: 1, Err: backends.ErrNotFound}, faulty.Read)
		c := New(opts)
		err := runPasses(t, c, 2*time.Hour, 1)
		require.Len(t, names(t, fx.Quorum(), frame.IncarnationDir(cluster, broker, catalogtest.Incarnation)), 2)
		require.ErrorIs(t, err, errChanged)
	})
}
