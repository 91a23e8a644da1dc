package scale

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/internal/sleep"
)

// Faults affect a simulated bucket.
type Faults struct {
	// IsDown fails every request.
	IsDown bool
	// MaxReads, if set, throttles the reads beyond this number per second.
	MaxReads float64
	// MaxBandwidth, if set, is the bytes per second of all reads together. Further reads queue.
	MaxBandwidth float64
}

// Requests counts billable requests and their bytes, including those that failed.
type Requests struct {
	Writes, Reads, Written, Read float64
	// Canceled counts the requests that were canceled in flight. Over HTTP/1.1, each would close a connection.
	Canceled float64
}

// bucket keeps each object for a few seconds, without copying it. A request's latency depends only on its time, size and
// position, and not on the order in which goroutines run.
type bucket struct {
	backends.Bucket
	profile latency.Profile
	objects sync.Map

	mu                 sync.Mutex
	faults             Faults
	requests           Requests
	admitted, linkFree time.Time // of MaxReads and MaxBandwidth
}

func newBucket(profile latency.Profile) *bucket {
	return &bucket{Bucket: mem.New(mem.Options{Appends: 1}), profile: profile}
}

var errDown = errors.New("the bucket is down")

// wait waits for a request's latency, and returns its fault.
func (b *bucket) wait(ctx context.Context, model latency.Model, size int, salt int64, queued time.Duration, fault error) error {
	random := rand.New(rand.NewPCG(uint64(time.Now().UnixNano()), uint64(size)<<32+uint64(salt)))
	if fault != nil {
		size = 0
	}
	if sleep.For(ctx, queued+model.Sample(random, size)) != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.requests.Canceled++
		return ctx.Err()
	}
	return fault
}

func (b *bucket) ReadAt(ctx context.Context, name string, p []byte, off int64) (fault error) {
	const burst = 100 * time.Millisecond
	now, queued := time.Now(), time.Duration(0)
	later := func(t time.Time, seconds float64) time.Time {
		return now.Add(max(t.Sub(now), 0) + time.Duration(seconds*float64(time.Second)))
	}
	b.mu.Lock()
	switch b.requests.Reads++; {
	case b.faults.IsDown:
		fault = errDown
	case b.faults.MaxReads > 0 && b.admitted.Sub(now) > burst:
		fault = backends.ErrThrottled
	case b.faults.MaxReads > 0:
		b.admitted = later(b.admitted, 1/b.faults.MaxReads)
	case b.faults.MaxBandwidth > 0:
		queued, b.linkFree = max(b.linkFree.Sub(now), 0), later(b.linkFree, float64(len(p))/b.faults.MaxBandwidth)
	}
	if fault == nil {
		b.requests.Read += float64(len(p))
	}
	b.mu.Unlock()
	if err := b.wait(ctx, b.profile.Get, len(p), off, queued, fault); err != nil {
		return err
	}
	object, ok := b.objects.Load(name)
	if !ok {
		return backends.ErrNotFound
	}
	copy(p, object.([]byte)[off:])
	return nil
}

func (b *bucket) Create(_ context.Context, name string) (backends.Writer, error) {
	return writer{b, name}, nil
}

type writer struct {
	*bucket
	name string
}

func (w writer) Append(ctx context.Context, p []byte, _ uint32) (fault error) {
	w.mu.Lock()
	if w.requests.Writes++; w.faults.IsDown {
		fault = errDown
	} else {
		w.requests.Written += float64(len(p))
	}
	w.mu.Unlock()
	const retention = 3 * time.Second
	if err := w.wait(ctx, w.profile.Put, len(p), 0, 0, fault); err != nil {
		return err
	}
	w.objects.Store(w.name, p)
	time.AfterFunc(retention, func() { w.objects.Delete(w.name) })
	return nil
}

func (writer) Close(context.Context) error { return nil }
