package batchstore_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/cost"
	"github.com/walbridge/walbridge/server/cost/costmodel"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/relay/buffer"
	"github.com/walbridge/walbridge/server/relay/health"
)

const (
	ms        = time.Millisecond
	writeTime = 5 * ms
	// large is a batch size that pays for an object and its hedge at list prices, even with one follower.
	large = 220_000
)

var express = costmodel.New(cost.Storage{}, 0, time.Hour)

// fixture is a Writer with the default policy and the zones a and b, whose writes take writeTime.
type fixture struct {
	*batchstore.Writer
	faults  [2]*faulty.Plan
	buckets map[string]backends.Bucket
}

// startWriter runs a Writer until the test ends.
func startWriter(t *testing.T, p costmodel.Policy, memory int64, zones ...backends.Zone) *batchstore.Writer {
	s, err := batchstore.New(batchstore.Options{
		Identity: frame.Identity{ClusterID: "c", BrokerID: 1, Incarnation: 1}, Zones: zones, Policy: p,
		Memory: buffer.NewBudget(memory), Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	require.NoError(t, err)
	var running sync.WaitGroup
	running.Go(func() { s.Run(t.Context()) })
	t.Cleanup(running.Wait)
	synctest.Wait()
	return s
}

func withStore(t *testing.T, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{buckets: map[string]backends.Bucket{}}
		var zones []backends.Zone
		for i, name := range []string{"a", "b"} {
			f.faults[i] = faulty.NewPlan(1)
			f.faults[i].Set(faulty.Faults{Latency: faulty.Constant(writeTime)}, faulty.Append)
			f.buckets[name] = mem.New(mem.Options{Appends: 1})
			zones = append(zones, backends.Zone{Name: name, Bucket: faulty.Wrap(f.buckets[name], f.faults[i])})
		}
		f.Writer = startWriter(t, express, 16<<20, zones...)
		test(t, f)
	})
}

// sectionOf returns one batch of the given size.
func sectionOf(size int, readers ...int32) batchstore.Section {
	batch := segmenttest.BatchOf(make([]byte, size-segmenttest.Overhead), 100, 10, 4, 0)
	return batchstore.Section{Readers: readers, Section: frame.Section{
		Chunks: [][]byte{batch},
		Entry:  &framev1.Entry{TopicId: bytes.Repeat([]byte{1}, 16), BaseOffset: 100, LastOffset: 109, Length: uint32(size)},
	}}
}

// written is the outcome of a write.
type written struct {
	took   time.Duration
	zone   string
	reason health.Reason
}

// write writes a batch for one follower.
func (f *fixture) write(size int) (w written) {
	start := time.Now()
	pointers, reason := f.Write([]batchstore.Section{sectionOf(size, 1)})
	if w.took, w.reason = time.Since(start), reason; reason == "" {
		w.zone = pointers[0].Object.Zone
	}
	return w
}

func (f *fixture) frames() (n uint64) {
	for _, z := range f.Status() {
		n += z.Frames
	}
	return n
}

func (f *fixture) setFaults(faults faulty.Faults) {
	for _, plan := range f.faults {
		plan.Set(faults, faulty.Append)
	}
}

func TestSectionsShareAnEncryptedFrame(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		sections := []batchstore.Section{sectionOf(large, 1, 2), sectionOf(1000, 1, 2)}
		pointers, reason := f.Write(sections)
		require.Empty(t, reason)
		require.EqualValues(t, 1, f.frames())
		for i, p := range pointers {
			o, stored := p.Object, make([]byte, p.Length)
			require.NoError(t, f.buckets[o.Zone].ReadAt(t.Context(), o.ID.Name("c"), stored, o.DataPosition+int64(p.Position)))
			require.NotContains(t, string(stored), string(make([]byte, 100)))
			plain, err := frame.NewDecrypter(&o.Key).Decrypt(nil, stored, int64(p.Position))
			require.NoError(t, err)
			require.Equal(t, sections[i].Chunks[0], plain)
		}
	})
}

// At a low rate, followers stop waiting for uploads. They resume after one that would have been worth storing.
func TestLowRateIsInlineWithoutDelay(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		require.Empty(t, f.write(large).reason)
		for i := range 30 {
			require.Equal(t, written{reason: health.BelowMinSize}, f.write(4096))
			require.Equal(t, i >= 20, f.InlineReason() == health.BelowMinSize, "upload %d", i)
			time.Sleep(100 * ms)
		}
		require.Equal(t, health.BelowMinSize, f.write(large).reason, "the followers already have it")
		require.Empty(t, f.InlineReason())
		require.Empty(t, f.write(large).reason)
		require.EqualValues(t, 2, f.frames())
	})
}

func TestWritesAreBounded(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		require.Equal(t, health.BufferFull, f.write(17<<20).reason)
		var writes sync.WaitGroup
		for range 32 {
			writes.Go(func() { assert.Equal(t, written{took: writeTime, zone: "a"}, f.write(large)) })
		}
		synctest.Wait()
		require.Equal(t, health.BufferFull, f.write(large).reason)
		writes.Wait()
	})
}

// A write that takes most of its timeout is not canceled.
func TestSlowWriteSucceeds(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		f.setFaults(faulty.Faults{Latency: faulty.Constant(70 * ms)})
		require.Equal(t, written{took: 70 * ms, zone: "a"}, f.write(large))
		time.Sleep(time.Second)
		require.EqualValues(t, 2, f.frames(), "the hedged write is billed too")
	})
}

// At a rate that pays for hedges on average, a single hedge could still make the last minute of traffic a loss.
func TestMarginalWriteIsNotHedged(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		const uploads = 200
		for range uploads {
			f.write(large)
		}
		f.faults[0].Set(faulty.Faults{Latency: faulty.Constant(50 * ms)}, faulty.Append)
		require.Equal(t, 50*ms, f.write(large*2/3).took)
		require.EqualValues(t, uploads+1, f.frames())
	})
}

func TestHungWriteIsHedgedInAnotherZone(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		for i, step := range []struct {
			faults      faulty.Faults
			pause, took time.Duration
			zone        string
		}{
			{faulty.Faults{Latency: faulty.Constant(writeTime)}, 0, writeTime, "a"},
			{faulty.Faults{Hang: 1}, 0, 14700*time.Microsecond + writeTime, "b"},
			{faulty.Faults{Hang: 1}, 100 * ms, writeTime, "b"}, // The timeout has made zone a suspect.
			{faulty.Faults{}, time.Second, 0, "a"},
		} {
			f.faults[0].Set(step.faults, faulty.Append)
			time.Sleep(step.pause)
			require.Equal(t, written{took: step.took, zone: step.zone}, f.write(large), "step %d", i)
		}
	})
}

func TestAllBucketsHung(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		const healthy = 200
		for range healthy {
			f.write(large)
		}
		f.setFaults(faulty.Faults{Hang: 1})
		for range 10 {
			require.Contains(t, []written{
				{took: 81600 * time.Microsecond, reason: health.StoreUnavailable}, {reason: health.StoreUnavailable},
			}, f.write(large))
		}
		require.Equal(t, health.StoreUnavailable, f.InlineReason())
		require.LessOrEqual(t, f.frames(), uint64(healthy+8), "three failures open a breaker; a fourth write may have begun")
	})
}

// probeOnlyBucket stores only probes. Other appends return the result of onFrame.
type probeOnlyBucket struct {
	backends.Bucket
	onFrame func(context.Context) error
}

type probeOnlyWriter struct {
	backends.Writer
	onFrame func(context.Context) error
}

func (b probeOnlyBucket) Create(ctx context.Context, name string) (backends.Writer, error) {
	w, err := b.Bucket.Create(ctx, name)
	return probeOnlyWriter{w, b.onFrame}, err
}

func (w probeOnlyWriter) Append(ctx context.Context, p []byte, crc uint32) error {
	if len(p) > 1000 {
		return w.onFrame(ctx)
	}
	return w.Writer.Append(ctx, p, crc)
}

// Neither the combiner nor the backend may reserve a part of the timeout for a retry.
func TestAppendGetsTheWholeTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 4 << 20
		bucket := probeOnlyBucket{mem.New(mem.Options{}), func(ctx context.Context) error {
			deadline, _ := ctx.Deadline()
			assert.Equal(t, express.Timeout(size), time.Until(deadline))
			assert.False(t, backends.AllowsRetries(ctx))
			return nil
		}}
		f := &fixture{Writer: startWriter(t, express, 16<<20, backends.Zone{Name: "a", Bucket: bucket})}
		require.Equal(t, written{zone: "a"}, f.write(size))
	})
}

func TestBackoffWhenOnlyProbesSucceed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bucket := probeOnlyBucket{mem.New(mem.Options{}), func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		}}
		f := &fixture{Writer: startWriter(t, express, 16<<20, backends.Zone{Name: "a", Bucket: bucket})}
		timeouts := 0
		for range 500 {
			if f.write(large).took > 0 {
				timeouts++
			}
			time.Sleep(40 * ms)
		}
		require.LessOrEqual(t, timeouts, 25)
	})
}

// TestSlowBucketsCostLittle uploads for two minutes, at rates that are just worth storing on healthy buckets. The limits page
// promises at most 10 % more than direct replication. The simulator checks the agent's part of that promise.
func TestSlowBucketsCostLittle(t *testing.T) {
	const maxCostRatio = 1.1
	for name, faults := range map[string]faulty.Faults{
		"every write is late":            {Latency: faulty.Constant(100 * ms)},
		"half of the writes are late":    {Latency: faulty.Uniform(0, 150*ms)},
		"a tenth of the writes are late": {Latency: faulty.Uniform(0, 85*ms)},
		"a tenth of the writes hang":     {Latency: faulty.Constant(writeTime), Hang: 0.1},
	} {
		for _, size := range []int{50_000, 60_000} {
			t.Run(fmt.Sprint(name, "/", size), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					plan := faulty.NewPlan(1)
					plan.Set(faults, faulty.Append)
					policy := costmodel.New(cost.Storage{}, 0, costmodel.DefaultRetention)
					var zones []backends.Zone
					for _, name := range []string{"a", "b", "c"} {
						// The bucket discards the frames, which would take hundreds of megabytes.
						bucket := probeOnlyBucket{mem.New(mem.Options{Appends: 1}), func(context.Context) error { return nil }}
						zones = append(zones, backends.Zone{Name: name, Bucket: faulty.Wrap(bucket, plan)})
					}
					f := &fixture{Writer: startWriter(t, policy, 16<<20, zones...)}
					ratio := f.costRatio(t, size, 2*time.Minute)
					t.Logf("%.3f times the cost of direct replication", ratio)
					assert.LessOrEqual(t, ratio, maxCostRatio)
				})
			})
		}
	}
}

// costRatio uploads a batch for two followers in each interval. It returns the cost, divided by that of direct replication.
func (f *fixture) costRatio(t *testing.T, size int, duration time.Duration) float64 {
	const followers = 2
	section := sectionOf(size, 1, 2)
	uploads := int(duration / express.Target)
	var stored atomic.Int64
	var writes sync.WaitGroup
	for range uploads {
		writes.Go(func() {
			_, reason := f.Write([]batchstore.Section{section})
			if reason == "" {
				stored.Add(1)
			}
		})
		time.Sleep(express.Target)
	}
	writes.Wait()
	require.NotZero(t, f.frames(), "the size is worth storing")

	fetchedBytes := float64(followers * size * int(stored.Load()))
	directBytes := float64(followers * size * uploads)
	usage := cost.Usage{cost.Reads: float64(followers * stored.Load()), cost.Read: fetchedBytes, cost.CrossZone: directBytes - fetchedBytes}
	for _, zone := range f.Status() {
		usage[cost.Writes] += float64(zone.Frames)
		usage[cost.Written] += float64(zone.Bytes)
	}
	return express.Prices.Dollars(usage) / express.Prices.Dollars(cost.Usage{cost.CrossZone: directBytes})
}
