// Package compact rewrites the objects of a time window: it drops expired sections, and merges the others into
// large frames in the same directory.
//
// It never deletes. Package gc selects the windows, and deletes the source objects afterwards. Because the copy does
// not rely on any existing object, an interrupted or concurrent compaction can only leave duplicates.
package compact

import (
	"bytes"
	"context"
	"fmt"
	"sync"

	"github.com/oklog/ulid/v2"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/archive"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/format/frame"
)

const (
	// frameBytes is the target size of new frames, and the limit of the objects that are read concurrently.
	frameBytes = 32 << 20
	// Memory is a Compactor's memory use in bytes, for source data, the sections to keep, and a frame and its
	// verification.
	Memory = 4 * frameBytes
	// readConcurrency limits parallel reads of objects.
	readConcurrency = 8
	// catchUpFactor limits the read rate to a multiple of the rate at which the window was written. This clears a backlog
	// while leaving most of the network to the broker.
	catchUpFactor = 3
	// minBytesPerSecond is the lowest limit of the read rate.
	minBytesPerSecond = 16 << 20
	// windowSeconds is the duration of a window.
	windowSeconds = 60
)

// Compactor rewrites windows.
type Compactor struct {
	source catalog.Store
	// targets are the buckets that each receive every new object.
	targets    []backends.Zone
	frameBytes int64
}

// New returns a Compactor that prefers the bucket of the zone localZone for reads. It writes to archiveZone or, if that
// is nil, to every zonal bucket.
func New(zones []backends.Zone, localZone string, archiveZone *backends.Zone) (*Compactor, error) {
	opts := quorum.Relaxed
	// The sources are deleted from every bucket, and any bucket may hold the last replica. With a write quorum of 1, an
	// object ends only where it ends in all buckets.
	opts.Quorum = 1
	opts.ReadOnly = true
	opts.Local = localZone
	zonal, err := quorum.New(zones, opts)
	if err != nil {
		return nil, err
	}
	if archiveZone == nil {
		return &Compactor{source: zonal, targets: zones, frameBytes: frameBytes}, nil
	}
	targets := []backends.Zone{*archiveZone}
	regional, err := quorum.New(targets, quorum.Relaxed)
	if err != nil {
		return nil, err
	}
	source := &archive.TieredBucket{Bucket: zonal, Archive: regional}
	return &Compactor{source: source, targets: targets, frameBytes: frameBytes}, nil
}

// Compact copies the sections that keep accepts into new objects, and verifies them. The window must be closed to
// writes. If Compact succeeds, the objects in w may be deleted. If it fails, the created objects may be deleted.
func (c *Compactor) Compact(
	ctx context.Context, w *catalog.Window, keep func(*framev1.Entry) bool,
) (created []string, err error) {
	out := &output{Compactor: c, keep: keep, inventory: inventory{}}
	if err := out.addWindow(ctx, w); err != nil {
		return out.created, err
	}
	err = out.flush(ctx)
	return out.created, err
}

// addWindow adds the sections of all objects in a window, which it reads concurrently.
func (o *output) addWindow(ctx context.Context, w *catalog.Window) error {
	catchUpBytesPerSecond := w.Bytes() * catchUpFactor / windowSeconds
	limiter := rate.NewLimiter(rate.Limit(max(minBytesPerSecond, catchUpBytesPerSecond)), frameBytes)
	memory := semaphore.NewWeighted(frameBytes)
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(readConcurrency)
	var acquireErr error
	for _, object := range w.Objects {
		weight := min(object.Size, frameBytes)
		acquireErr = memory.Acquire(groupCtx, weight)
		if acquireErr != nil {
			break
		}
		group.Go(func() error {
			defer memory.Release(weight)
			return o.addObject(groupCtx, object, limiter)
		})
	}
	if err := group.Wait(); err != nil {
		return err // This error is the cause of any acquireErr.
	}
	return acquireErr
}

// addObject adds the sections of all frames in an object.
func (o *output) addObject(ctx context.Context, object backends.Object, limiter *rate.Limiter) error {
	for f, err := range catalog.Frames(ctx, o.source, object, frame.Whole) {
		if err != nil {
			return err
		}
		if err := limiter.WaitN(ctx, int(min(f.Size(), frameBytes))); err != nil {
			return err
		}
		if err := o.addFrame(ctx, object.Name, f.Frame); err != nil {
			return err
		}
	}
	return nil
}

// output is the state of one compaction. It collects the sections to keep, and writes them as objects of one frame each.
type output struct {
	*Compactor
	keep func(*framev1.Entry) bool

	mu sync.Mutex
	// pending holds the sections that have not been written yet.
	pending      []frame.Section
	pendingBytes int64
	// newest is the name of the newest source object so far. New objects take its time, so they are in the same window.
	newest    string
	inventory inventory
	// created lists the new objects, including any whose write has failed.
	created []string
}

// addFrame adds the sections of a frame that o.keep accepts. It flushes first if the next frame would get too large.
func (o *output) addFrame(ctx context.Context, object string, f *frame.Frame) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.newest = max(o.newest, object)
	for i, e := range f.Index.GetEntries() {
		if !o.keep(e) {
			continue
		}
		if o.pendingBytes+int64(e.GetLength()) > o.frameBytes {
			if err := o.flush(ctx); err != nil {
				return err
			}
		}
		// The copy lets the rest of the frame be freed.
		o.pending = append(o.pending, frame.Section{Entry: e, Chunks: [][]byte{bytes.Clone(f.Entry(i))}})
		o.pendingBytes += int64(e.GetLength()) + entryBytes
	}
	return nil
}

// entryBytes is the approximate memory use of a pending section, without its data.
const entryBytes = 512

// flush writes the pending sections as a new object. The caller must hold o.mu, unless all reads have ended.
func (o *output) flush(ctx context.Context) error {
	sections, err := o.inventory.merge(o.pending)
	o.pending = nil
	o.pendingBytes = 0
	if err != nil {
		return err
	}
	if len(sections) == 0 {
		return nil
	}
	cluster, id, _ := frame.ParseName(o.newest) // Listings contain only valid names.
	id.ULID = ulid.MustNew(id.ULID.Time(), ulid.DefaultEntropy())
	writer := frame.Identity{ClusterID: cluster, BrokerID: id.Broker, Incarnation: id.Incarnation}
	f, err := frame.Encode(writer, sections)
	if err != nil {
		return err
	}
	name := id.Name(cluster)
	o.created = append(o.created, name)
	readBuffer := make([]byte, len(f.Bytes))
	for _, z := range o.targets {
		if err := writeAndVerify(ctx, z.Bucket, name, f.Bytes, readBuffer); err != nil {
			return fmt.Errorf("zone %s: %w", z.Name, err)
		}
	}
	return nil
}

// writeAndVerify writes an object and reads it back into readBuffer, which must be as long as content.
func writeAndVerify(ctx context.Context, bucket backends.Bucket, name string, content, readBuffer []byte) error {
	if err := backends.Write(ctx, bucket, name, content); err != nil {
		return err
	}
	if err := bucket.ReadAt(ctx, name, readBuffer, 0); err != nil {
		return err
	}
	if !bytes.Equal(readBuffer, content) {
		return fmt.Errorf("verify %s: %w", name, backends.ErrChecksum)
	}
	return nil
}
