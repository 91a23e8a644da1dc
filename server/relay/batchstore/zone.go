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
	"github.com/walbridge/walbridge/backends/breaker"
	"github.com/walbridge/walbridge/pool"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/appender"
)

const (
	// maxParallelWrites bounds the concurrent writes. Further uploads are sent inline.
	maxParallelWrites = 32
	// maxFramesPerObject applies to buckets that support appends. On GCS Rapid, a follower's first read of an object is
	// slow, because it has no read handle. For a follower that needs one frame in n, those first reads are a fraction
	// n/maxFramesPerObject of its reads.
	maxFramesPerObject = 256
	// minPooledObjects is the number of pre-warmed objects that an idle zone keeps ready.
	minPooledObjects = 2
)

// zone writes frames to one bucket, and tracks that bucket's health. It is safe for concurrent use.
type zone struct {
	name     string
	bucket   backends.Bucket
	identity frame.Identity
	// probeTimeout covers a small write and a small read.
	probeTimeout time.Duration
	objects      *pool.LoadingQueue[appender.Object]
	appender     *appender.Appender
	breaker      *breaker.Breaker

	mu sync.Mutex
	// frames counts all writes, whether or not they succeed.
	frames uint64
	// bytes is the total size of those frames' data.
	bytes uint64
}

func newZone(target backends.Zone, opts *Options) (*zone, error) {
	logger := opts.Logger.With("zone", target.Name)
	registerer := appender.WithLabels(opts.Registerer, appender.Relayed, target.Name)
	opener := &appender.Opener{Bucket: target.Bucket, Identity: opts.Identity, Clock: opts.Objects.Clock, Logger: logger}
	// An object's name has 80 random bits and is used once: a retry or a hedge takes another object from a pool.
	// Followers authenticate what they read, so they would also detect an overwritten object.
	openUnique := func(ctx context.Context) (appender.Object, error) {
		return opener.Open(backends.WithUniqueName(ctx))
	}
	objects := pool.New(pool.Options[appender.Object]{
		Load:       openUnique,
		Discard:    opener.Discard,
		MinDepth:   minPooledObjects,
		MaxItemAge: opts.Objects.MaxItemAge,
		Registerer: registerer,
	})
	frames, err := appender.New(appender.Options{
		Objects:  objects,
		Caps:     target.Bucket.Caps(),
		Rotation: appender.Rotation{Appends: maxFramesPerObject, Age: opts.Objects.Age},
		Logger:   logger,
		Metrics:  appender.NewMetrics(registerer),
	})
	if err != nil {
		return nil, err
	}
	return &zone{
		name:         target.Name,
		bucket:       target.Bucket,
		identity:     opts.Identity,
		probeTimeout: 2 * opts.Policy.Timeout(0),
		objects:      objects,
		appender:     frames,
		breaker:      newBreaker(logger),
	}, nil
}

func newBreaker(logger *slog.Logger) *breaker.Breaker {
	return breaker.New(breaker.Options{
		Threshold:  3, // This tolerates a 1 % timeout rate.
		Backoff:    100 * time.Millisecond,
		MaxBackoff: 30 * time.Second,
		OnChange: func(state breaker.State) {
			if state.IsOpen() {
				logger.Warn("relay: bucket is unhealthy; using another bucket or sending records inline", "err", state.Err)
			} else {
				logger.Info("relay: bucket recovered")
			}
		},
	})
}

// run writes frames and probes the bucket until ctx is done.
func (z *zone) run(ctx context.Context) {
	// The pool has its own context, because it must outlive the appender that uses it.
	poolCtx, stopPool := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	running.Go(func() { z.objects.Run(poolCtx) })
	noRoutineProbes := func() time.Duration { return never }
	running.Go(func() { z.breaker.RunProbes(ctx, z.probe, noRoutineProbes) })
	z.appender.Run(ctx)
	stopPool()
	running.Wait()
}

// write stores the frame, and records the outcome in the circuit breaker.
func (z *zone) write(ctx context.Context, f *frame.Frame) (frame.Extent, error) {
	extent, err := z.store(ctx, f)
	if err == nil {
		err = ctx.Err() // A backend may complete a request although its context is done.
	}
	switch {
	case err == nil:
		z.breaker.RecordSuccess()
	case errors.Is(err, appender.ErrClosed): // The daemon is shutting down, which is not the bucket's failure.
	default:
		z.breaker.RecordFailure(err)
	}
	return extent, err
}

// store counts a billable write, and performs it.
func (z *zone) store(ctx context.Context, f *frame.Frame) (frame.Extent, error) {
	z.mu.Lock()
	z.frames++
	z.bytes += f.Header.DataLength
	z.mu.Unlock()
	result, err := z.appender.Append(ctx, f, appender.Unobserved)
	return result.Extent, err
}

// probe closes the circuit breaker if the bucket works, and otherwise opens it.
func (z *zone) probe(ctx context.Context) {
	err := z.writeAndRead(ctx)
	switch {
	case ctx.Err() != nil: // The shutdown has interrupted the probe.
	case err == nil:
		z.breaker.Reset()
	default:
		z.breaker.Trip(err)
	}
}

// writeAndRead writes a small frame and reads it back. It fails unless both succeed within probeTimeout.
func (z *zone) writeAndRead(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, z.probeTimeout)
	defer cancel()
	start := time.Now()

	written := []byte("probe")
	entry := &framev1.Entry{
		Relayed: true,
		TopicId: bytes.Repeat([]byte{0xff}, 16), // The probe belongs to no topic.
		Length:  uint32(len(written)),
		Crc32C:  backends.Checksum(written),
	}
	f, err := frame.Encode(z.identity, []frame.Section{{Entry: entry, Chunks: [][]byte{written}}})
	if err != nil {
		return fmt.Errorf("probe: %w", err)
	}
	extent, err := z.store(ctx, f)
	if err != nil {
		return fmt.Errorf("probe: %w", err)
	}

	read := make([]byte, len(written))
	name := extent.Object.Name(z.identity.ClusterID)
	position := extent.Position + int64(f.Index.Entries[0].Position)
	if err := z.bucket.ReadAt(ctx, name, read, position); err != nil {
		return fmt.Errorf("probe: read: %w", err)
	}
	if !bytes.Equal(read, written) {
		return fmt.Errorf("probe: read: %w", backends.ErrChecksum)
	}
	// A backend may complete a request although its context is done.
	took := time.Since(start)
	if took > z.probeTimeout {
		return fmt.Errorf("probe: took %v", took)
	}
	return nil
}

func (z *zone) status() ZoneStatus {
	z.mu.Lock()
	defer z.mu.Unlock()
	status := ZoneStatus{Name: z.name, Frames: z.frames, Bytes: z.bytes}
	state := z.breaker.State()
	if state.IsOpen() {
		status.Err = state.Err
		status.Since = state.OpenedAt
	}
	return status
}
