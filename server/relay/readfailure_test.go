package relay

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/server/cost"
	"github.com/walbridge/walbridge/server/cost/costmodel"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
	"github.com/walbridge/walbridge/server/relay/pointer"
)

const (
	// readTime is how long a healthy bucket takes for a read, and a failing bucket for its error.
	readTime = 4 * time.Millisecond
	// storedBytes is the size of the batch in the bucket. The policy allows 1 ms for its transfer.
	storedBytes = 100_000
	// readHedgeDelay is half of the latency target, plus the transfer.
	readHedgeDelay = 13500 * time.Microsecond
	// readTimeout is three times the sum of the latency target and the transfer.
	readTimeout = 78 * time.Millisecond
	// bufferSize has room for one fetch with two requests.
	bufferSize = 4 * storedBytes
)

// The faults of one bucket request.
var (
	healthy = faulty.Faults{Latency: faulty.Constant(readTime)}
	hung    = faulty.Faults{Hang: 1}
	corrupt = faulty.Faults{Latency: faulty.Constant(readTime), Corrupt: 1}
)

func failing(err error) faulty.Faults {
	return faulty.Faults{Latency: faulty.Constant(readTime), Fail: 1, Err: err}
}

// scriptedBucket applies other faults to each read request, in a cycle.
type scriptedBucket struct {
	backends.Bucket
	script   []faulty.Faults
	requests atomic.Int64
}

func (b *scriptedBucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	number := int(b.requests.Add(1) - 1)
	plan := faulty.NewPlan(1)
	plan.Set(b.script[number%len(b.script)], faulty.Read)
	return faulty.Wrap(b.Bucket, plan).ReadAt(ctx, name, p, off)
}

// follower is a Relay that has read one batch once, so that it knows the bucket's latency.
type follower struct {
	*Relay
	bucket   *scriptedBucket
	pointers []pointer.Pointer
}

func newFollower(t *testing.T) *follower {
	bucket := &scriptedBucket{Bucket: mem.New(mem.Options{})}
	batch := segmenttest.BatchOf(make([]byte, storedBytes-frame.EncryptionOverhead-segmenttest.Overhead), 0, 1, 0, 0)
	f := &follower{bucket: bucket, pointers: storeBatches(t, bucket, [][]byte{batch})}
	f.Relay = New(Options{
		ClusterID:  "c",
		Zones:      []backends.Zone{{Name: "a", Bucket: bucket}},
		Policy:     costmodel.New(cost.Storage{}, 0, time.Hour),
		BufferSize: bufferSize,
		Logger:     slog.New(slog.NewTextHandler(t.Output(), nil)),
		Registerer: prometheus.NewRegistry(),
	})
	t.Cleanup(f.reader.stop)
	_, err := f.read(t, healthy)
	require.NoError(t, err)
	return f
}

// fetchResult describes one fetch.
type fetchResult struct {
	took     time.Duration
	requests int64
}

// read fetches the batch while the bucket follows a script, and then waits until all requests have ended.
func (f *follower) read(t *testing.T, script ...faulty.Faults) (fetchResult, error) {
	f.bucket.script = script
	f.bucket.requests.Store(0)
	start := time.Now()
	records, err := f.Read(t.Context(), f.pointers)
	took := time.Since(start)
	if err == nil {
		records.Free()
	}
	time.Sleep(requestLifetimeFactor*readTimeout + readHedgeDelay)
	synctest.Wait()
	return fetchResult{took: took, requests: f.bucket.requests.Load()}, err
}

// TestFirstReadFailure checks exactly how long one fetch waits for a faulty bucket, because acks=all producers wait as long.
func TestFirstReadFailure(t *testing.T) {
	for name, tc := range map[string]struct {
		first, second faulty.Faults
		want          fetchResult
		wantErr       error
	}{
		"a healthy request is not hedged":      {healthy, hung, fetchResult{readTime, 1}, nil},
		"a failed request is repeated at once": {failing(nil), healthy, fetchResult{2 * readTime, 2}, nil},
		"a hung request is hedged":             {hung, healthy, fetchResult{readHedgeDelay + readTime, 2}, nil},
		"a throttled request is repeated later": {
			failing(backends.ErrThrottled), healthy, fetchResult{readHedgeDelay + readTime, 2}, nil,
		},
		"two failures end the fetch at once": {
			failing(nil), failing(backends.ErrThrottled), fetchResult{2 * readTime, 2}, faulty.ErrInjected,
		},
		"two hung requests end at the timeout": {hung, hung, fetchResult{readTimeout, 2}, context.DeadlineExceeded},
		"a timeout reports the earlier error":  {failing(nil), hung, fetchResult{readTimeout, 2}, faulty.ErrInjected},
		"a missing object is not read again":   {failing(backends.ErrNotFound), healthy, fetchResult{readTime, 1}, backends.ErrNotFound},
		"a denied request is not repeated":     {failing(backends.ErrDenied), healthy, fetchResult{readTime, 1}, backends.ErrDenied},
		"a wrong range is not read again":      {failing(backends.ErrRange), healthy, fetchResult{readTime, 1}, backends.ErrRange},
		"corrupt bytes are rejected":           {corrupt, healthy, fetchResult{readTime, 1}, frame.ErrAuthentication},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFollower(t)
				got, err := f.read(t, tc.first, tc.second)
				require.ErrorIs(t, err, tc.wantErr)
				assert.Equal(t, tc.want, got)
				assert.True(t, f.memory.TryAcquire(bufferSize), "the fetch and its requests have released their memory")
			})
		})
	}
}

// A bucket that always fails gets ten hedged requests, and then one for every ten fetches.
func TestReadHedgesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const fetches = 105
		f := newFollower(t)
		var requests int64
		for range fetches {
			got, err := f.read(t, failing(nil))
			require.ErrorIs(t, err, faulty.ErrInjected)
			requests += got.requests
		}
		assert.EqualValues(t, fetches+20, requests)
	})
}

// lateWriter fails a read, but keeps its buffer, like an HTTP client whose response is still arriving.
type lateWriter struct {
	backends.Bucket
	buffers [][]byte
}

func (b *lateWriter) ReadAt(_ context.Context, _ string, p []byte, _ int64) error {
	b.buffers = append(b.buffers, p)
	return backends.ErrDenied
}

func TestBufferOfAFailedReadIsNotReused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		late := &lateWriter{Bucket: f.bucket.Bucket}
		f.bucket.Bucket = late
		const fetches = 50
		for range fetches {
			_, err := f.read(t, healthy)
			require.ErrorIs(t, err, backends.ErrDenied)
		}
		distinct := map[*byte]bool{}
		for _, p := range late.buffers {
			distinct[&p[0]] = true
		}
		require.Len(t, distinct, fetches)
	})
}
