// Package compact rewrites the RF=1 objects of a time window: it drops expired sections, and merges the others into
// large frames in the same directory.
//
// It never deletes. Package gc selects the windows, and deletes the source objects afterwards. Because the copy does
// not rely on any existing object, an interrupted or concurrent compaction can only leave duplicates.
package compact

import (
	"bytes"
	"cmp"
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
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/wal/catalog"
	"github.com/walbridge/walbridge/server/wal/rf1/archive"
)

const (
	// frameBytes is the target size of new frames, and the limit of the objects that are read concurrently.
	frameBytes = 32 << 20
	// Memory is a Compactor's memory use in bytes, for source data, the sections to keep, and a frame and its
	// verification.
	Memory = 4 * frameBytes
	// readConcurrency limits parallel reads of objects.
	readConcurrency = 8
	// Reading is throttled to catchUpFactor times the window's write rate, but not below minBytesPerSecond. This clears
	// a backlog while leaving most of the network to the broker.
	catchUpFactor     = 3
	minBytesPerSecond = 16 << 20
)

// Compactor rewrites windows.
type Compactor struct {
	source     catalog.Store
	targets    []backends.Zone
	frameBytes int64
}

// New returns a Compactor that prefers the local zone's bucket for reads. It writes to the archive or, if that is nil,
// to every zonal bucket.
func New(zones []backends.Zone, local string, archived *backends.Zone) (*Compactor, error) {
	opts := quorum.Relaxed
	// The sources are deleted from every bucket, and any bucket may hold the last replica. With a write quorum of 1, an
	// object ends only where it ends in all buckets.
	opts.Quorum, opts.ReadOnly, opts.Local = 1, true, local
	zonal, err := quorum.New(zones, opts)
	if err != nil || archived == nil {
		return &Compactor{zonal, zones, frameBytes}, err
	}
	targets := []backends.Zone{*archived}
	regional, err := quorum.New(targets, quorum.Relaxed)
	return &Compactor{&archive.TieredBucket{Bucket: zonal, Archive: regional}, targets, frameBytes}, err
}

// Compact copies the sections that keep accepts into new objects, and verifies them. The window must be closed to
// writes. If Compact succeeds, the objects in w may be deleted. If it fails, the created objects may be deleted.
func (c *Compactor) Compact(
	ctx context.Context, w *catalog.Window, keep func(*framev1.Entry) bool,
) (created []string, err error) {
	out := &output{Compactor: c, keep: keep, inventory: inventory{}}
	limiter := rate.NewLimiter(rate.Limit(max(minBytesPerSecond, w.Bytes()*catchUpFactor/60)), frameBytes)
	memory := semaphore.NewWeighted(frameBytes)
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(readConcurrency)
	for _, o := range w.Objects {
		weight := min(o.Size, frameBytes)
		if err = memory.Acquire(groupCtx, weight); err != nil {
			break
		}
		group.Go(func() error {
			defer memory.Release(weight)
			for f, err := range catalog.Frames(groupCtx, c.source, o, frame.Whole) {
				if err == nil {
					err = limiter.WaitN(groupCtx, int(min(f.Size(), frameBytes)))
				}
				if err == nil {
					err = out.add(groupCtx, o.Name, f.Frame)
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err = cmp.Or(group.Wait(), err); err == nil {
		err = out.flush(ctx)
	}
	return out.created, err
}

// output collects sections and writes them as frames.
type output struct {
	*Compactor
	keep func(*framev1.Entry) bool

	mu           sync.Mutex
	pending      []frame.Section
	pendingBytes int64
	// newest is the last source object. New objects take its time, so they are in the same window.
	newest    string
	inventory inventory
	created   []string
}

func (o *output) add(ctx context.Context, object string, f *frame.Frame) error {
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

// flush writes the pending sections as a new object.
func (o *output) flush(ctx context.Context) error {
	sections, err := o.inventory.merge(o.pending)
	o.pending, o.pendingBytes = nil, 0
	if err != nil || len(sections) == 0 {
		return err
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
	stored := make([]byte, len(f.Bytes))
	for _, z := range o.targets {
		if err = backends.Write(ctx, z.Bucket, name, f.Bytes); err == nil {
			err = z.Bucket.ReadAt(ctx, name, stored, 0)
		}
		if err == nil && !bytes.Equal(stored, f.Bytes) {
			err = fmt.Errorf("verify %s: %w", name, backends.ErrChecksum)
		}
		if err != nil {
			return fmt.Errorf("zone %s: %w", z.Name, err)
		}
	}
	return nil
}
