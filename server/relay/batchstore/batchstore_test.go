package batchstore_test

import (
	"context"
	"encoding/binary"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/recordbatch"
	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/relay/buffer"
	"github.com/walbridge/walbridge/server/relay/cost"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
	"github.com/walbridge/walbridge/server/relay/relaytest"
	"github.com/walbridge/walbridge/server/segment/segmenttest"
)

const (
	ms        = time.Millisecond
	writeTime = 5 * ms
	// large is a batch size that pays for an object and its hedge at list prices, even with one follower.
	large = 220_000
)

var express = inlinepolicy.New(cost.Storage{}, 0, time.Hour)

// fixture is a Store with the default policy and the zones a and b, whose writes take writeTime.
type fixture struct {
	*batchstore.Store
	t       *testing.T
	faults  [2]*faulty.Plan
	buckets map[string]backends.Bucket
}

// startStore runs a Store until the test ends.
func startStore(t *testing.T, p inlinepolicy.Policy, memory int64, zones ...backends.Zone) *batchstore.Store {
	s, err := batchstore.New(batchstore.Options{
		Identity: frame.Identity{ClusterID: "c", BrokerID: 1, Incarnation: 1}, Zones: zones, Policy: p,
		Memory: buffer.NewBudget(memory), IsRelayed: func([16]byte) bool { return true },
		Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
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
		f := &fixture{t: t, buckets: map[string]backends.Bucket{}}
		var zones []backends.Zone
		for i, name := range []string{"a", "b"} {
			f.faults[i] = faulty.NewPlan(1)
			f.faults[i].Set(faulty.Faults{Latency: faulty.Constant(writeTime)}, faulty.Append)
			f.buckets[name] = mem.New(mem.Options{Appends: 1})
			zones = append(zones, backends.Zone{Name: name, Bucket: faulty.Wrap(f.buckets[name], f.faults[i])})
		}
		f.Store = startStore(t, express, 16<<20, zones...)
		test(t, f)
	})
}

func batch(base int64) []byte { return relaytest.Batch(base, large) }

func (f *fixture) upload(partitions ...[]byte) {
	response := relaytest.Response(0, partitions...)
	f.Upload(relaytest.Sections(response))
	clear(response) // The caller reuses its buffer.
}

// fetched is the outcome of a fetch.
type fetched struct {
	batchstore.Result
	took    time.Duration
	records [][]byte // of each partition that has any
}

// fetch locates a response with the given records, and checks that the pointers refer to the same bytes.
func (f *fixture) fetch(r batchstore.Response, partitions ...[]byte) (got fetched) {
	f.t.Helper()
	var err error
	r.Bytes = relaytest.Response(0, partitions...)
	r.Partitions, err = kafkaproto.ParseResponse(r.Bytes)
	require.NoError(f.t, err)
	start := time.Now()
	got.Result, err = f.Locate(f.t.Context(), r)
	require.NoError(f.t, err)
	got.took = time.Since(start)
	trimmed, err := kafkaproto.ParseResponse(got.Bytes)
	require.NoError(f.t, err)
	for _, p := range trimmed {
		got.records = append(got.records, got.Bytes[p.From:p.To])
	}
	rebuilt := slices.Clone(got.Bytes)
	for _, read := range express.Coalescing().Reads(got.Pointers) {
		o, stored := read.Object, make([]byte, read.Length)
		require.NoError(f.t, f.buckets[o.Zone].ReadAt(f.t.Context(), o.ID.Name("c"), stored, read.Position))
		require.NotNil(f.t, read.Pointers[0].Encryption)
		require.NoError(f.t, read.Extract(rebuilt, stored))
	}
	require.True(f.t, slices.Equal(got.Bytes, rebuilt), "the stored batches differ")
	return got
}

var trimmed, whole = batchstore.Response{Follower: 2}, batchstore.Response{Follower: 2, Whole: true}

func (f *fixture) frames() (n uint64) {
	for _, z := range f.Status() {
		n += z.Frames
	}
	return n
}

func inline(reason batchstore.Reason, bytes int) map[batchstore.Reason]int {
	return map[batchstore.Reason]int{reason: bytes}
}

func TestResponseIsTrimmedToStoredBatches(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		f.upload(batch(0), nil, batch(0))
		time.Sleep(writeTime + ms)
		f.upload(batch(5))
		got := f.fetch(trimmed, slices.Concat(batch(0), batch(5), batch(10)), batch(0), slices.Concat(batch(0), batch(5)[:99]))
		require.Zero(t, got.took)
		require.False(t, got.CatchesUp)
		require.Equal(t, [][]byte{batch(0), batch(0)}, got.records)
		require.Len(t, got.Pointers, 2)
		require.Empty(t, got.Inline)
	})
}

func TestWholeResponseWaitsForUploadAndWrite(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		f.upload(batch(0))
		time.AfterFunc(10*ms, func() { f.upload(slices.Concat(batch(5), batch(10))) })
		got := f.fetch(whole, slices.Concat(batch(0), batch(5)))
		require.Equal(t, 10*ms+writeTime, got.took)
		require.True(t, got.CatchesUp)
		require.Len(t, got.Pointers, 2)
		require.False(t, f.fetch(whole, batch(5)).CatchesUp, "a response that ends at a segment boundary")
	})
}

// A synchronous producer waits for exactly one write per record, which both followers share.
func TestFollowersShareAWrite(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		for i := range int64(10) {
			time.AfterFunc(ms, func() { f.upload(batch(5 * i)) })
			var followers sync.WaitGroup
			for id := range int32(2) {
				followers.Go(func() {
					got := f.fetch(batchstore.Response{Follower: id}, batch(5*i))
					assert.Equal(t, ms+writeTime, got.took, "record %d", i)
					assert.True(t, got.CatchesUp, "record %d", i)
				})
			}
			followers.Wait()
		}
		require.EqualValues(t, 10, f.frames())
	})
}

func TestStaleResponseIsFetchedAgainDuringTheWrite(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		both := slices.Concat(batch(0), batch(5))
		time.AfterFunc(3*ms, func() { f.upload(both) })
		got := f.fetch(trimmed, batch(0))
		require.Equal(t, 3*ms, got.took)
		require.Empty(t, got.records)
		got = f.fetch(trimmed, both)
		require.Equal(t, writeTime, got.took)
		require.Equal(t, [][]byte{both}, got.records)
	})
}

func TestTruncatedBatchIsNotServed(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		f.upload(slices.Concat(batch(0), batch(5)))
		rewritten := batch(5) // The same offset, size and CRC, in a later leader epoch.
		binary.BigEndian.PutUint32(rewritten[recordbatch.LeaderEpochAt:], 9)
		time.AfterFunc(20*ms, func() { f.upload(rewritten) })
		got := f.fetch(trimmed, rewritten)
		require.Equal(t, 20*ms+writeTime, got.took)
		require.Equal(t, [][]byte{rewritten}, got.records)
	})
}

// A producer can choose a batch's size and CRC, but not its topic id, partition, offset or leader epoch.
func TestBatchIsNotIdentifiedByItsCRC(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		colliding := batch(0)
		segmenttest.CorruptPreservingCRC(colliding[1000:])
		later := slices.Clone(colliding)
		binary.BigEndian.PutUint64(later, 5)
		f.upload(slices.Concat(batch(0), later), colliding)
		require.Len(t, f.fetch(whole, slices.Concat(batch(0), later), colliding).Pointers, 2)
	})
}

func TestBatchesBeforeTheUploadAreInline(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		f.upload(batch(5))
		got := f.fetch(whole, slices.Concat(batch(0), batch(5)))
		require.Equal(t, inline(batchstore.CatchUp, large), got.Inline)
		require.Len(t, got.Pointers, 1)

		time.Sleep(time.Minute) // GC may have deleted the object.
		require.Equal(t, inline(batchstore.CatchUp, large), f.fetch(trimmed, batch(5)).Inline)
	})
}

// If the agent's upload stops, one response waits for it, and the following ones do not.
func TestUploadTimeout(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		for i, want := range []time.Duration{75 * ms, 0} {
			got := f.fetch(trimmed, batch(int64(5*i)))
			require.Equal(t, want, got.took)
			require.Equal(t, inline(batchstore.UploadTimeout, large), got.Inline)
		}
		f.upload(slices.Concat(batch(0), batch(5)))
		time.AfterFunc(ms, func() { f.upload(batch(10)) })
		require.Len(t, f.fetch(trimmed, batch(10)).Pointers, 1)
		require.EqualValues(t, 1, f.frames(), "batches that were sent inline must not be written")
	})
}

func TestLowRateIsInlineWithoutDelay(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		for i := range int64(10) {
			small := relaytest.Batch(5*i, 4096)
			time.AfterFunc(ms, func() { f.upload(small) })
			got := f.fetch(trimmed, small)
			require.Equal(t, inline(batchstore.BelowMinSize, 4096), got.Inline)
			require.Equal(t, i == 0, got.took > 0, "record %d took %v", i, got.took)
			time.Sleep(10 * ms)
		}
		require.Zero(t, f.frames())
		f.upload(batch(50))
		require.Len(t, f.fetch(trimmed, batch(50)).Pointers, 1)
	})
}

func TestUploadsWithoutFollowersAreNotWritten(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		f.upload(batch(0))
		f.fetch(trimmed, batch(0))
		for i := range int64(100) {
			time.Sleep(100 * ms)
			f.upload(batch(5 + 5*i))
		}
		require.LessOrEqual(t, f.frames(), uint64(22), "writes within two seconds of the last fetch")
	})
}

func TestLargeUploadIsWrittenInParallel(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		f.faults[0].Set(faulty.Faults{Latency: faulty.Modeled(latency.Model{Base: writeTime, PerMB: 10 * ms})}, faulty.Append)
		var records []byte
		for i := range int64(24) {
			records = append(records, relaytest.Batch(5*i, 100_000)...)
		}
		f.upload(records)
		got := f.fetch(whole, records)
		require.InDelta(t, writeTime+4*ms, got.took, float64(ms))
		require.Len(t, got.Pointers, 6)

		tooLarge := relaytest.Batch(1000, 17<<20)
		f.upload(tooLarge)
		require.Equal(t, inline(batchstore.BufferFull, 17<<20), f.fetch(whole, tooLarge).Inline)

		for i := range int64(33) {
			f.upload(batch(2000 + 5*i))
		}
		require.Equal(t, inline(batchstore.BufferFull, large), f.fetch(whole, batch(2000+5*32)).Inline)
	})
}

// A write that takes most of its timeout is not canceled.
func TestSlowWriteSucceeds(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		for _, plan := range f.faults {
			plan.Set(faulty.Faults{Latency: faulty.Constant(70 * ms)}, faulty.Append)
		}
		f.upload(batch(0))
		got := f.fetch(trimmed, batch(0))
		require.Equal(t, 70*ms, got.took)
		require.Equal(t, "a", got.Pointers[0].Object.Zone)
		time.Sleep(time.Second)
		require.EqualValues(t, 2, f.frames(), "the hedged write is billed too")
	})
}

// At a rate that pays for hedges on average, a single hedge could still make the last minute of traffic a loss.
func TestMarginalWriteIsNotHedged(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		const uploads = 200
		for i := range int64(uploads) {
			f.upload(batch(5 * i))
			f.fetch(trimmed, batch(5*i))
		}
		f.faults[0].Set(faulty.Faults{Latency: faulty.Constant(50 * ms)}, faulty.Append)
		marginal := relaytest.Batch(5*uploads, large*2/3)
		f.upload(marginal)
		require.Equal(t, 50*ms, f.fetch(trimmed, marginal).took)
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
			f.upload(batch(int64(5 * i)))
			got := f.fetch(trimmed, batch(int64(5*i)))
			require.Equal(t, step.took, got.took, "step %d", i)
			require.Equal(t, step.zone, got.Pointers[0].Object.Zone, "step %d", i)
		}
	})
}

func TestAllBucketsHung(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		for _, plan := range f.faults {
			plan.Set(faulty.Faults{Hang: 1}, faulty.Append)
		}
		for i := range int64(10) {
			f.upload(batch(5 * i))
			got := f.fetch(trimmed, batch(5*i))
			require.Empty(t, got.Pointers)
			require.Equal(t, [][]byte{batch(5 * i)}, got.records)
			require.Contains(t, []time.Duration{0, 81600 * time.Microsecond}, got.took)
		}
		require.LessOrEqual(t, f.frames(), uint64(6))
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

func TestBackoffWhenOnlyProbesSucceed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bucket := probeOnlyBucket{mem.New(mem.Options{}), func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		}}
		f := &fixture{t: t, Store: startStore(t, express, 16<<20, backends.Zone{Name: "a", Bucket: bucket})}
		timeouts := 0
		for i := range int64(500) {
			f.upload(batch(5 * i))
			if f.fetch(trimmed, batch(5*i)).took > 0 {
				timeouts++
			}
			time.Sleep(40 * ms)
		}
		require.LessOrEqual(t, timeouts, 25)
	})
}
