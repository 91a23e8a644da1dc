package gc

import (
	"context"
	"errors"
	"iter"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/internal/sim"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/pins"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// Two daemons collect the same broker. They have different clocks and pins, and restart. Their writes and deletes can take effect long
// after they have timed out. A reader must find every pinned record at all times.
func TestMergeWithTwoDaemons(t *testing.T) {
	const (
		day           = 4 * time.Hour
		round         = 10 * time.Minute
		minDuration   = 3 * day
		firstRequired = 3
	)
	sim.Run(t, sim.Size(3, 100), func(t *testing.T, seed uint64) {
		d := &dice{random: rand.New(rand.NewPCG(seed, 1))}
		fx := newFixture(t, true)
		if seed%3 > 0 {
			fx.archive = mem.New(mem.Options{}) // As Azure, which creates an empty blob first.
		}
		wrap := func(b backends.Bucket) backends.Bucket {
			if b == fx.archive {
				return laggingBucket{b, d}
			}
			return b
		}
		var end int64
		upload := func() { // A late upload arrives in a window that may already have moved.
			fx.Opened = catalogtest.Window.Add(time.Duration(d.intN(200)) * time.Minute)
			fx.Incarnation = catalogtest.Incarnation - uint32(d.intN(3))
			fx.PutFrame(nil, fx.kept(end))
			end++
		}
		for range 10 {
			upload()
		}
		fx.putOtherPins(catalog.MarshalChecksummed(pinsFrom(0, firstRequired)), 0, 1, 2)

		start := time.Now()
		var isDone atomic.Bool
		// awaitRound makes the daemons and the reader run at nearly the same times.
		awaitRound := func() bool {
			time.Sleep(round - time.Since(start)%round + time.Duration(d.intN(20_000))*time.Millisecond)
			return !isDone.Load()
		}
		var daemons sync.WaitGroup
		for range 2 {
			daemons.Go(func() {
				var c *Collector
				for awaitRound() {
					if c == nil || d.intN(15) == 0 {
						opts := fx.options(wrap)
						skew := []time.Duration{0, 0, 0, 17 * time.Minute, 72 * time.Hour, -48 * time.Hour}[d.intN(6)]
						opts.Clock = incarnation.NewClock(fx.clock.Now().Add(skew))
						report := []pins.Report{{}, {Pins: pinsFrom(0)}, {Pins: pinsFrom(0)}, {Pins: pinsFrom(0)}}[d.intN(4)]
						opts.Report = func() pins.Report { return report }
						c = NewScaled(opts, day, 32<<20)
					}
					_ = runPasses(t, c, 0, 2) // Jobs may fail.
				}
			})
		}
		requireAllRecords := func(store catalog.Store) {
			var want []int64
			for offset := int64(firstRequired); offset < end; offset++ {
				want = append(want, offset)
			}
			require.Subset(t, readOffsets(t, store)[0], want, "after %v", time.Since(start))
		}
		defer func() {
			isDone.Store(true)
			daemons.Wait()
			d.late.Wait()
			requireAllRecords(fx.options(unwrapped).Store)
		}()
		for store := fx.options(wrap).Store; awaitRound(); {
			if d.intN(4) == 0 {
				upload()
			}
			requireAllRecords(store)
			// A daemon without pins, or whose clock is behind, merges nothing until it restarts.
			hasCoverage := hasDay(t, fx.archive) && d.lateRequests.Load() > 0
			isDone.Store(hasCoverage && time.Since(start) >= minDuration)
			require.Less(t, time.Since(start), 30*day, "no merge reaches a day")
		}
	})
}

func hasDay(t *testing.T, archive backends.Bucket) bool {
	return len(names(t, archive, frame.MergedDir(cluster, broker, frame.Day))) > 0
}

// dice has the random choices of TestMergeWithTwoDaemons.
type dice struct {
	mu     sync.Mutex
	random *rand.Rand

	late         sync.WaitGroup
	lateRequests atomic.Int64
}

func (d *dice) intN(n int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.random.IntN(n)
}

func (d *dice) delay() { time.Sleep(time.Duration(d.intN(40)*d.intN(40)) * time.Millisecond) }

// maybeLate makes one request in ten time out, and take effect up to 40 minutes later.
func (d *dice) maybeLate(ctx context.Context, request func(context.Context) error) error {
	if d.intN(10) > 0 {
		return request(ctx)
	}
	d.lateRequests.Add(1)
	delay := time.Duration(d.intN(50)*d.intN(50)) * time.Second
	d.late.Go(func() {
		time.Sleep(delay)
		_ = request(context.WithoutCancel(ctx))
	})
	return errors.New("timeout")
}

// laggingBucket delays all requests. Some writes and deletes take effect after they have failed.
type laggingBucket struct {
	backends.Bucket
	*dice
}

func (b laggingBucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	b.delay()
	return b.Bucket.List(ctx, dir)
}

func (b laggingBucket) Dirs(ctx context.Context, dir string) ([]string, error) {
	b.delay()
	return b.Bucket.Dirs(ctx, dir)
}

func (b laggingBucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	b.delay()
	return b.Bucket.ReadAt(ctx, name, p, off)
}

func (b laggingBucket) Delete(ctx context.Context, names []string) ([]string, error) {
	b.delay()
	err := b.maybeLate(ctx, func(ctx context.Context) error {
		_, err := b.Bucket.Delete(ctx, names)
		return err
	})
	if err != nil {
		return nil, err
	}
	return names, nil
}

func (b laggingBucket) Create(ctx context.Context, name string) (backends.Writer, error) {
	w, err := b.Bucket.Create(ctx, name)
	return laggingWriter{w, b.dice}, err
}

type laggingWriter struct {
	backends.Writer
	*dice
}

func (w laggingWriter) Append(ctx context.Context, p []byte, crc uint32) error {
	time.Sleep(time.Duration(w.intN(20)) * time.Second)
	return w.maybeLate(ctx, func(ctx context.Context) error { return w.Writer.Append(ctx, p, crc) })
}

// Close leaves the Writer open for a late Append.
func (laggingWriter) Close(context.Context) error { return nil }
