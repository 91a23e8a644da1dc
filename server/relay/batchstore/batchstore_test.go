package batchstore_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
	"github.com/walbridge/walbridge/server/relay/relaytest"
	"github.com/walbridge/walbridge/server/relay/wire"
)

const writeTimeout = 50 * time.Millisecond

// withStore runs f in a synctest bubble, with a Store that writes at most every 10 ms.
func withStore(t *testing.T, minObjectSize int64, buckets []backends.Bucket, f func(*testing.T, *batchstore.Store)) {
	synctest.Test(t, func(t *testing.T) {
		o := batchstore.Options{
			Identity: frame.Identity{ClusterID: "c", BrokerID: 1, Incarnation: 1}, WriteTimeout: writeTimeout,
			Policy: inlinepolicy.Policy{Requests: 100, MinObjectSize: minObjectSize, Linger: 20 * time.Millisecond},
			Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
		}
		for i, b := range buckets {
			o.Zones = append(o.Zones, backends.Zone{Name: string(rune('a' + i)), Bucket: b})
		}
		s, err := batchstore.New(o)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { s.Run(ctx) })
		defer running.Wait()
		defer cancel()
		synctest.Wait()
		f(t, s)
	})
}

func put(t *testing.T, s *batchstore.Store, response []byte) ([]wire.Pointer, error) {
	partitions, err := kafkaproto.ParseResponse(response)
	if err != nil {
		t.Fatal(err)
	}
	return s.Put(t.Context(), batchstore.Response{Bytes: response, Partitions: partitions}, batchstore.Followers{})
}

func response(base int64) []byte { return relaytest.Response(0, relaytest.Batch(base, 4096)) }

func frames(s *batchstore.Store) (n uint64) {
	for _, z := range s.Status() {
		n += z.Frames
	}
	return n
}

func TestCadence(t *testing.T) {
	withStore(t, 1, []backends.Bucket{mem.New(mem.Options{})}, func(t *testing.T, s *batchstore.Store) {
		start := time.Now()
		if _, err := put(t, s, response(0)); err != nil || time.Since(start) != 0 {
			t.Fatalf("first Put took %v, %v", time.Since(start), err)
		}
		var wg sync.WaitGroup
		for i := range 20 {
			wg.Go(func() {
				if _, err := put(t, s, response(int64(i+1)*10)); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if took := time.Since(start); took < 10*time.Millisecond || took > 11*time.Millisecond || frames(s) != 2 {
			t.Errorf("20 concurrent responses took %v and %d frames, want about 10ms and 2", took, frames(s))
		}
	})
}

// The request budget must not push a follower out of the ISR.
func TestLaggingFollowerBypassesBudget(t *testing.T) {
	withStore(t, 1, []backends.Bucket{mem.New(mem.Options{})}, func(t *testing.T, s *batchstore.Store) {
		start := time.Now()
		for i := range int64(10) {
			r := batchstore.Response{Bytes: response(i * 10), Behind: true}
			r.Partitions, _ = kafkaproto.ParseResponse(r.Bytes)
			if _, err := s.Put(t.Context(), r, batchstore.Followers{Brokers: 2, Fetchers: 2}); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(start); took > 0 || frames(s) != 10 {
			t.Errorf("10 responses took %v and %d frames", took, frames(s))
		}
	})
}

// Nearly simultaneous fetches share a frame and wait only for each other, whether or not their batches are the same.
func TestFollowersShareAFrame(t *testing.T) {
	for _, second := range []int64{0, 10} {
		testSharedFrame(t, second)
	}
}

func testSharedFrame(t *testing.T, second int64) {
	withStore(t, 1, []backends.Bucket{mem.New(mem.Options{})}, func(t *testing.T, s *batchstore.Store) {
		var wg sync.WaitGroup
		start := time.Now()
		for i := range 2 {
			wg.Go(func() {
				time.Sleep(time.Duration(i) * time.Millisecond)
				r := batchstore.Response{Bytes: response(second * int64(i))}
				r.Partitions, _ = kafkaproto.ParseResponse(r.Bytes)
				if _, err := s.Put(t.Context(), r, batchstore.Followers{Brokers: 2, Fetchers: 2}); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if took := time.Since(start); took > 1500*time.Microsecond || frames(s) != 1 {
			t.Errorf("took %v and %d frames, want about 1ms and 1", took, frames(s))
		}
	})
}

// A synchronous producer waits for exactly one write per record. Lingering cannot fill the object, because the producer
// is blocked; it would only lower the measured rate.
func TestSynchronousProducer(t *testing.T) {
	const write, read, apart = 5 * time.Millisecond, 7 * time.Millisecond, 100 * time.Microsecond
	plan := faulty.NewPlan(1)
	plan.Set(faulty.Faults{Latency: faulty.Constant(write)}, faulty.Append)
	bucket := faulty.Wrap(mem.New(mem.Options{}), plan)
	withStore(t, 5000, []backends.Bucket{bucket}, func(t *testing.T, s *batchstore.Store) { // More than one batch.
		stored := 0
		for i := range int64(300) {
			r := batchstore.Response{Bytes: response(i * 10)}
			r.Partitions, _ = kafkaproto.ParseResponse(r.Bytes)
			start := time.Now()
			var wg sync.WaitGroup
			var errs [2]error
			for f := range errs {
				wg.Go(func() {
					time.Sleep(time.Duration(f) * apart)
					_, errs[f] = s.Put(t.Context(), r, batchstore.Followers{Brokers: 2, Fetchers: 2})
				})
			}
			wg.Wait()
			took := time.Since(start)
			if errs == [2]error{} {
				stored++
				if took != apart+write {
					t.Fatalf("record %d waited %v, want %v", i, took, apart+write)
				}
			}
			time.Sleep(read)
		}
		if stored < 200 { // The rate estimate needs time to converge.
			t.Errorf("%d of 300 records were stored", stored)
		}
	})
}

func TestDeduplication(t *testing.T) {
	withStore(t, 1, []backends.Bucket{mem.New(mem.Options{})}, func(t *testing.T, s *batchstore.Store) {
		one, err := put(t, s, response(0))
		if err != nil {
			t.Fatal(err)
		}
		// Another follower fetches the same batch and a new one.
		two, err := put(t, s, relaytest.Response(0, append(relaytest.Batch(0, 4096), relaytest.Batch(5, 1000)...)))
		if err != nil || len(two) != 2 || two[0].Object != one[0].Object || two[0].Position != one[0].Position {
			t.Errorf("%+v then %+v, %v", one, two, err)
		}
	})
}

// A late follower must not get a pointer to an object that GC may have deleted.
func TestIndexEntriesExpire(t *testing.T) {
	withStore(t, 1, []backends.Bucket{mem.New(mem.Options{})}, func(t *testing.T, s *batchstore.Store) {
		before, err := put(t, s, response(0))
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if after, err := put(t, s, response(0)); err != nil || after[0].Object == before[0].Object {
			t.Errorf("a minute later %+v, %v; want another object than %+v", after, err, before)
		}
	})
}

func TestLowRateIsNotStored(t *testing.T) {
	withStore(t, 128<<10, []backends.Bucket{mem.New(mem.Options{})}, func(t *testing.T, s *batchstore.Store) {
		for i := range int64(100) { // 400 KB/s
			if _, err := put(t, s, response(i*10)); !errors.Is(err, batchstore.ErrBelowMinSize) {
				t.Fatalf("batch %d: %v, want ErrBelowMinSize", i, err)
			}
			time.Sleep(10 * time.Millisecond)
		}
		responses := 2000
		if testing.Short() {
			responses = 600
		}
		stored, last := 0, time.Now()
		for i := range int64(responses) { // 20 MB/s
			time.Sleep(time.Millisecond)
			n := int(20_000 * time.Since(last).Milliseconds())
			last = time.Now()
			if _, err := put(t, s, relaytest.Response(0, relaytest.Batch(10_000+i*10, n))); err == nil {
				stored++
			}
		}
		if stored < responses-500 { // The rate estimate converges in half a second.
			t.Errorf("at 20 MB/s %d of %d responses were stored", stored, responses)
		}
	})
}

// slowBucket times out on real frames but passes probes.
type slowBucket struct{ backends.Bucket }

type slowWriter struct{ backends.Writer }

func (b slowBucket) Create(ctx context.Context, name string) (backends.Writer, error) {
	w, err := b.Bucket.Create(ctx, name)
	return slowWriter{w}, err
}

func (w slowWriter) Append(ctx context.Context, p []byte, crc uint32) error {
	if len(p) > 1000 {
		select {
		case <-time.After(writeTimeout + 10*time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return w.Writer.Append(ctx, p, crc)
}

func TestBackoffWhenOnlyProbesSucceed(t *testing.T) {
	withStore(t, 1, []backends.Bucket{slowBucket{mem.New(mem.Options{})}}, func(t *testing.T, s *batchstore.Store) {
		timeouts := 0
		for i := range int64(1000) {
			if _, err := put(t, s, response(10*i)); errors.Is(err, batchstore.ErrWriteFailed) {
				timeouts++
			}
			time.Sleep(20 * time.Millisecond)
		}
		if timeouts > 50 {
			t.Errorf("%d of 1000 responses timed out", timeouts)
		}
	})
}

func TestFailoverOnWriteTimeout(t *testing.T) {
	plan := faulty.NewPlan(1)
	buckets := []backends.Bucket{faulty.Wrap(mem.New(mem.Options{}), plan), mem.New(mem.Options{})}
	withStore(t, 1, buckets, func(t *testing.T, s *batchstore.Store) {
		plan.Set(faulty.Faults{Hang: 1}, faulty.Append)
		start := time.Now()
		_, err := put(t, s, response(0))
		if !errors.Is(err, batchstore.ErrWriteFailed) || time.Since(start) != writeTimeout {
			t.Errorf("%v after %v, want ErrWriteFailed after %v", err, time.Since(start), writeTimeout)
		}
		pointers, err := put(t, s, response(0))
		if err != nil || pointers[0].Object.Zone != "b" {
			t.Errorf("%+v, %v; want zone b", pointers, err)
		}
		plan.Set(faulty.Faults{})
		time.Sleep(time.Second)
		if pointers, err = put(t, s, response(10)); err != nil || pointers[0].Object.Zone != "a" {
			t.Errorf("%+v, %v; want zone a again", pointers, err)
		}
	})
}
