package batchstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/pool"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/relay/breaker"
	"github.com/walbridge/walbridge/server/write/combine"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// zone writes frames to one bucket.
type zone struct {
	name     string
	bucket   backends.Bucket
	identity frame.Identity
	timeout  time.Duration // of a small request
	logger   *slog.Logger
	objects  *pool.LoadingQueue[combine.Object]
	combiner *combine.Combiner
	probeNow chan struct{} // wakes run to probe the zone

	mu        sync.Mutex
	breaker   breaker.State
	lastErr   error
	lastErrAt time.Time
	openedAt  time.Time
	// frames and bytes count all writes, whether or not they succeed.
	frames, bytes uint64
}

// maxParallelWrites bounds the concurrent writes. Further uploads are sent inline, because a queued write would time out
// and count against a healthy bucket.
const maxParallelWrites = 32

// maxFramesPerObject applies to buckets that support appends. On GCS Rapid, a follower's first read of an object is slow,
// because it has no read handle. For a follower that needs one frame in n, that is n/maxFramesPerObject of its reads.
const maxFramesPerObject = 256

func newZone(z backends.Zone, opts *Options) (*zone, error) {
	out := &zone{
		name: z.Name, bucket: z.Bucket, identity: opts.Identity, timeout: opts.Policy.Timeout(0),
		logger: opts.Logger.With("zone", z.Name), probeNow: make(chan struct{}, 1),
	}
	opener := &combine.Opener{Bucket: z.Bucket, Identity: opts.Identity, Clock: opts.Objects.Clock, Logger: out.logger}
	registerer := combine.WithLabels(opts.Registerer, incarnation.Relayed, z.Name)
	// An object's name has 80 random bits and is used once: a retry or a hedge takes another object from a pool.
	// Followers authenticate what they read, so they would also detect an overwritten object.
	openUnique := func(ctx context.Context) (combine.Object, error) {
		return opener.Open(backends.WithUniqueName(ctx))
	}
	out.objects = pool.New(pool.Options[combine.Object]{
		Load: openUnique, Discard: opener.Discard, MinDepth: 2, MaxItemAge: opts.Objects.MaxItemAge, Registerer: registerer,
	})
	// Each caller enforces its own deadline. The combiner and the backend each give a first attempt half of their time,
	// so these limits are multiples of the longest deadline. They only release the writer of a hung request.
	longest := opts.Policy.Timeout(8 << 20)
	var err error
	out.combiner, err = combine.New(combine.Options{
		Identity: opts.Identity, Objects: out.objects, Caps: z.Bucket.Caps(), Writers: maxParallelWrites, ShareObjects: true,
		AttemptTimeout: 2 * longest, FrameTimeout: 4 * longest,
		Rotation: combine.Rotation{Appends: maxFramesPerObject, Age: opts.Objects.Age}, Logger: out.logger, Registerer: registerer,
	})
	return out, err
}

// run writes frames and probes the bucket on request until ctx is done.
func (z *zone) run(ctx context.Context) {
	// The combiner must stop before the pool that it uses.
	poolCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	var poolDone sync.WaitGroup
	poolDone.Go(func() { z.objects.Run(poolCtx) })
	defer poolDone.Wait()
	defer stop()
	var combinerDone sync.WaitGroup
	combinerDone.Go(func() { z.combiner.Run(ctx) })
	defer combinerDone.Wait()
	for {
		select {
		case <-z.probeNow:
		case <-ctx.Done():
			return
		}
		if !z.state().IsOpen() {
			z.recordProbe(ctx, z.probe(ctx))
		}
		for z.state().IsOpen() { // Always back off first: small probes may succeed while real frames time out.
			select {
			case <-time.After(z.state().Backoff()):
			case <-ctx.Done():
				return
			}
			z.recordProbe(ctx, z.probe(ctx))
		}
	}
}

// write stores the frame, and records the outcome.
func (z *zone) write(ctx context.Context, f *frame.Frame) (combine.Result, error) {
	result, err := z.store(ctx, f)
	z.mu.Lock()
	defer z.mu.Unlock()
	switch {
	case err == nil:
		z.breaker = z.breaker.RecordSuccess()
	case !errors.Is(err, combine.ErrClosed):
		if ctx.Err() != nil {
			err = fmt.Errorf("%w: %w", context.Cause(ctx), err)
		}
		z.setBreaker(z.breaker.RecordFailure(time.Now()), err)
	}
	return result, err
}

func (z *zone) store(ctx context.Context, f *frame.Frame) (combine.Result, error) {
	z.mu.Lock()
	z.frames, z.bytes = z.frames+1, z.bytes+f.Header.DataLength
	z.mu.Unlock()
	return z.combiner.Write(ctx, f)
}

// probe writes a frame and reads it back, within twice the write timeout.
func (z *zone) probe(ctx context.Context) error {
	written := []byte("probe")
	ctx, cancel := context.WithTimeout(ctx, 2*z.timeout)
	defer cancel()
	start := time.Now()
	f, err := frame.Encode(z.identity, []frame.Section{{
		Entry: &framev1.Entry{
			TopicId: bytes.Repeat([]byte{0xff}, 16), Relayed: true, Length: uint32(len(written)),
			Crc32C: backends.Checksum(written),
		},
		Chunks: [][]byte{written},
	}})
	if err != nil {
		return fmt.Errorf("probe: %w", err)
	}
	result, err := z.store(ctx, f)
	if err != nil {
		return fmt.Errorf("probe: %w", err)
	}
	read := make([]byte, len(written))
	at := result.Extent.Position + int64(result.Entries[0].Position)
	if err := z.bucket.ReadAt(ctx, result.Extent.Object.Name(z.identity.ClusterID), read, at); err != nil {
		return fmt.Errorf("probe: read: %w", err)
	}
	if !bytes.Equal(read, written) {
		return fmt.Errorf("probe: read: %w", backends.ErrChecksum)
	}
	if took := time.Since(start); took > 2*z.timeout {
		return fmt.Errorf("probe: took %v", took)
	}
	return nil
}

func (z *zone) state() breaker.State {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.breaker
}

// markSuspect requests a probe and deprioritizes the zone meanwhile.
func (z *zone) markSuspect() {
	z.mu.Lock()
	z.breaker = z.breaker.MarkSuspect(time.Now())
	z.mu.Unlock()
	z.requestProbe()
}

func (z *zone) requestProbe() {
	select {
	case z.probeNow <- struct{}{}:
	default: // Already requested.
	}
}

func (z *zone) recordProbe(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return // Shutdown interrupted the probe.
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	if err == nil {
		z.setBreaker(z.breaker.Reset(time.Now()), nil)
	} else {
		z.setBreaker(z.breaker.Trip(time.Now()), err)
	}
}

// setBreaker updates the breaker and logs transitions. The caller holds mu.
func (z *zone) setBreaker(state breaker.State, err error) {
	wasOpen := z.breaker.IsOpen()
	z.breaker = state
	if !hidesCause(err, z.lastErr, time.Since(z.lastErrAt)) {
		z.lastErr, z.lastErrAt = err, time.Now()
	}
	switch {
	case !wasOpen && state.IsOpen():
		z.openedAt = time.Now()
		z.logger.Warn("relay: bucket is unhealthy; using another bucket or sending records inline", "err", z.lastErr)
		z.requestProbe()
	case wasOpen && !state.IsOpen():
		z.logger.Info("relay: bucket recovered")
	}
}

// hidesCause reports whether err is only a timeout, and a recent error explains the failures better.
func hidesCause(err, previous error, age time.Duration) bool {
	isTimeout := func(err error) bool {
		return errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, backends.ErrDenied)
	}
	return isTimeout(err) && previous != nil && !isTimeout(previous) && age < time.Minute
}

func (z *zone) status() ZoneStatus {
	z.mu.Lock()
	defer z.mu.Unlock()
	s := ZoneStatus{Name: z.name, Frames: z.frames, Bytes: z.bytes}
	if z.breaker.IsOpen() {
		s.Err, s.Since = z.lastErr, z.openedAt
	}
	return s
}
