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
	"github.com/walbridge/walbridge/server/combine"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/relay/health"
)

// zone writes frames to one bucket.
type zone struct {
	name     string
	bucket   backends.Bucket
	cluster  string
	late     time.Duration
	logger   *slog.Logger
	objects  *pool.LoadingQueue[combine.Object]
	combiner *combine.Combiner
	doubted  chan struct{} // wakes run to probe the zone

	mu      sync.Mutex
	health  health.Health
	lastErr error
	since   time.Time // when the zone went bad
}

func newZone(z backends.Zone, opts *Options) (*zone, error) {
	out := &zone{
		name: z.Name, bucket: z.Bucket, cluster: opts.Identity.ClusterID, late: opts.Late,
		logger: opts.Logger.With("zone", z.Name), doubted: make(chan struct{}, 1),
	}
	opener := &combine.Opener{Bucket: z.Bucket, Identity: opts.Identity, Clock: opts.Objects.Clock, Logger: out.logger}
	out.objects = pool.New(pool.Options[combine.Object]{
		Load: opener.Open, Discard: opener.Discard, MinDepth: 2, MaxItemAge: opts.Objects.MaxItemAge,
	})
	var err error
	out.combiner, err = combine.New(combine.Options{
		Identity: opts.Identity, Objects: out.objects, Caps: z.Bucket.Caps(),
		// Retrying for longer is pointless: the records have been sent inline by then.
		AttemptTimeout: opts.Late, FrameTimeout: 2 * opts.Late,
		Rotation: combine.Rotation{Appends: 64, Age: opts.Objects.Age}, Logger: out.logger,
	})
	return out, err
}

// run writes frames and probes the bucket on request until ctx is done.
func (z *zone) run(ctx context.Context) {
	// The combiner must stop before the pool that it uses.
	filling, stop := context.WithCancel(context.WithoutCancel(ctx))
	var parts sync.WaitGroup
	parts.Go(func() { z.objects.Run(filling) })
	defer parts.Wait()
	defer stop()
	var lanes sync.WaitGroup
	lanes.Go(func() { z.combiner.Run(ctx) })
	defer lanes.Wait()
	for {
		select {
		case <-z.doubted:
		case <-ctx.Done():
			return
		}
		if !z.state().Bad() {
			z.probed(ctx, z.probe(ctx))
		}
		for z.state().Bad() { // A probe is short. If only real frames are late, the rest grows each time.
			select {
			case <-time.After(z.state().Rest()):
			case <-ctx.Done():
				return
			}
			z.probed(ctx, z.probe(ctx))
		}
	}
}

// write stores the group as one frame.
func (z *zone) store(ctx context.Context, u *upload) {
	for _, s := range u.sections {
		s.Entry.Crc32C = backends.Checksum(s.Chunks[0])
	}
	result, err := z.combiner.Copy(ctx, u.sections, 0)
	if !errors.Is(err, context.Canceled) && !errors.Is(err, combine.ErrClosed) {
		z.stored(err)
	}
	u.finish(result, err)
}

// probe writes a frame and reads it back, within twice the write timeout.
func (z *zone) probe(ctx context.Context) error {
	written := []byte("probe")
	ctx, cancel := context.WithTimeout(ctx, 2*z.late)
	defer cancel()
	start := time.Now()
	result, err := z.combiner.Copy(ctx, []frame.Section{{
		Entry: &framev1.Entry{
			TopicId: bytes.Repeat([]byte{0xff}, 16), Relayed: true, Length: uint32(len(written)),
			Crc32C: backends.Checksum(written),
		},
		Chunks: [][]byte{written},
	}}, 0)
	if err != nil {
		return fmt.Errorf("probe: %w", err)
	}
	read := make([]byte, len(written))
	at := result.Extent.Position + int64(result.Entries[0].Position)
	if err := z.bucket.ReadAt(ctx, result.Extent.Object.Name(z.cluster), read, at); err != nil {
		return fmt.Errorf("probe: read: %w", err)
	}
	if !bytes.Equal(read, written) {
		return fmt.Errorf("probe: read: %w", backends.ErrChecksum)
	}
	if took := time.Since(start); took > 2*z.late {
		return fmt.Errorf("probe: took %v", took)
	}
	return nil
}

func (z *zone) state() health.Health {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.health
}

// markSuspect requests a probe and deprioritizes the zone meanwhile.
func (z *zone) doubt() {
	z.mu.Lock()
	z.health = z.health.Doubted(time.Now())
	z.mu.Unlock()
	z.wake()
}

func (z *zone) wake() {
	select {
	case z.doubted <- struct{}{}:
	default: // It is about to be.
	}
}

func (z *zone) stored(err error) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if err == nil {
		z.health = z.health.Succeeded()
		return
	}
	z.set(z.health.Failed(time.Now()), err)
}

func (z *zone) probed(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return // It says nothing.
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	if err == nil {
		z.set(z.health.Recovered(time.Now()), nil)
	} else {
		z.set(z.health.Broken(time.Now()), err)
	}
}

// setBreaker updates the breaker and logs transitions. The caller holds mu.
func (z *zone) set(h health.Health, err error) {
	was := z.health.Bad()
	z.health, z.lastErr = h, err
	switch {
	case !was && h.Bad():
		z.since = time.Now()
		z.logger.Warn("followers' batches go to another zone, or directly", "err", err)
		z.wake()
	case was && !h.Bad():
		z.logger.Info("followers' batches may go to this zone again")
	}
}

func (z *zone) status() ZoneStatus {
	z.mu.Lock()
	defer z.mu.Unlock()
	written := z.combiner.Stats()
	s := ZoneStatus{Name: z.name, Frames: written.Frames, Bytes: written.Bytes}
	if z.health.Bad() {
		s.Err, s.Since = z.lastErr, z.since
	}
	return s
}
