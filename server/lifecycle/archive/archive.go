// Package archive copies long-lived RF=1 data from the zonal buckets to a regional bucket, which costs about a tenth.
// Archived data keeps its format and directory, but is merged into large frames.
//
// Archiving is stateless and idempotent, and never deletes. Package gc selects the windows to archive and deletes them
// from the zonal buckets afterwards.
package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/oklog/ulid/v2"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/server/catalog"
	"github.com/walbridge/walbridge/server/frame"
)

const (
	// frameBytes is the target size of archived frames and of each copy step.
	frameBytes = 32 << 20
	// Memory is an Archiver's memory use in bytes, for source data, the encoded frame and its verification.
	Memory = 4 * frameBytes
	// readConcurrency limits parallel reads of zonal objects.
	readConcurrency = 8
	// Copying is throttled to catchUpFactor times the window's write rate, but not below minBytesPerSecond. This clears
	// a backlog while leaving most of the network to the broker.
	catchUpFactor     = 3
	minBytesPerSecond = 16 << 20
)

// Archiver copies data to the archive.
type Archiver struct {
	zones, archive *quorum.Bucket
	frameBytes     int64
	written        atomic.Uint64
}

// New returns an Archiver that prefers the local zone's bucket for reads.
func New(zones []backends.Zone, local string, archive *quorum.Bucket) (*Archiver, error) {
	opts := quorum.Relaxed
	// Archived windows are deleted from every bucket, and any bucket may hold the last replica. A write quorum of 1
	// makes listings require all buckets.
	opts.Quorum, opts.ReadOnly, opts.Local = 1, true, local
	from, err := quorum.New(zones, opts)
	return &Archiver{zones: from, archive: archive, frameBytes: frameBytes}, err
}

// BytesWritten returns the total number of bytes written to the archive.
func (a *Archiver) BytesWritten() uint64 { return a.written.Load() }

// Store archives a window, given its directory. The window must be closed to writes. If Store returns nil, all of its
// acknowledged data is readable from the archive.
func (a *Archiver) Store(ctx context.Context, window string) error {
	w, err := catalog.ListWindow(ctx, a.zones, window)
	if err != nil || len(w.Objects) == 0 {
		return err
	}
	objects := w.Objects
	inventory, err := a.loadInventory(ctx, window)
	if err != nil {
		return err
	}
	rate := max(minBytesPerSecond, float64(totalSize(objects))*catchUpFactor/time.Minute.Seconds())
	for len(objects) > 0 {
		start, n := time.Now(), 1
		for n < len(objects) && totalSize(objects[:n+1]) <= a.frameBytes {
			n++
		}
		if err := a.copyMissing(ctx, objects[:n], inventory); err != nil {
			return err
		}
		select {
		case <-time.After(time.Duration(float64(totalSize(objects[:n]))/rate*float64(time.Second)) - time.Since(start)):
		case <-ctx.Done():
			return ctx.Err()
		}
		objects = objects[n:]
	}
	return nil
}

func totalSize(objects []backends.Object) (bytes int64) {
	for _, o := range objects {
		bytes += o.Size
	}
	return bytes
}

// loadInventory reads the part of a window that is already archived.
func (a *Archiver) loadInventory(ctx context.Context, window string) (Inventory, error) {
	inventory := Inventory{}
	w, err := catalog.ListWindow(ctx, a.archive, window)
	if err != nil {
		return nil, err
	}
	for _, o := range w.Objects {
		if err == nil {
			err = a.readBack(ctx, o, inventory)
		}
	}
	return inventory, err
}

// readBack verifies an archived object and adds its intact frames to the inventory.
func (a *Archiver) readBack(ctx context.Context, o backends.Object, inventory Inventory) error {
	for f, err := range catalog.Frames(ctx, a.archive, o, frame.Whole) {
		if errors.Is(err, backends.ErrChecksum) || errors.Is(err, frame.ErrVersion) ||
			errors.Is(err, backends.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		for _, e := range f.Index.GetEntries() {
			inventory.Add(e)
		}
	}
	return nil
}

// copyMissing archives and verifies the objects' sections that are not in the inventory.
func (a *Archiver) copyMissing(ctx context.Context, objects []backends.Object, inventory Inventory) error {
	sections, err := a.readSections(ctx, objects)
	if err != nil {
		return err
	}
	missing, err := inventory.Missing(sections, a.frameBytes)
	if err != nil {
		return err
	}
	for len(missing) > 0 {
		n, bytes := 1, int64(missing[0].Entry.GetLength())
		for ; n < len(missing) && bytes+int64(missing[n].Entry.GetLength()) <= a.frameBytes; n++ {
			bytes += int64(missing[n].Entry.GetLength())
		}
		if err := a.writeFrame(ctx, objects[0].Name, missing[:n], inventory); err != nil {
			return err
		}
		missing = missing[n:]
	}
	if missing, err = inventory.Missing(sections, a.frameBytes); len(missing) > 0 {
		err = fmt.Errorf("verify archived data of %s: sections are missing or corrupt", objects[0].Name)
	}
	return err
}

func (a *Archiver) readSections(ctx context.Context, objects []backends.Object) ([]frame.Section, error) {
	read := make([][]frame.Section, len(objects))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(readConcurrency)
	for i, o := range objects {
		group.Go(func() error {
			for f, err := range catalog.Frames(ctx, a.zones, o, frame.Whole) {
				if errors.Is(err, backends.ErrNotFound) {
					return nil // Deleted concurrently, or never acknowledged.
				}
				if err != nil {
					return err
				}
				for n, e := range f.Index.GetEntries() {
					read[i] = append(read[i], frame.Section{Entry: e, Chunks: [][]byte{f.Entry(n)}})
				}
			}
			return nil
		})
	}
	err := group.Wait()
	return slices.Concat(read...), err
}

// writeFrame archives the sections as a new object in the same window as sibling, and verifies it.
func (a *Archiver) writeFrame(ctx context.Context, sibling string, sections []frame.Section, inventory Inventory) error {
	cluster, id, err := frame.ParseName(sibling)
	if err != nil {
		return err
	}
	f, err := frame.Encode(frame.Identity{ClusterID: cluster, BrokerID: id.Broker, Incarnation: id.Incarnation}, sections)
	if err != nil {
		return err
	}
	if id.ULID, err = ulid.New(id.ULID.Time(), ulid.DefaultEntropy()); err != nil {
		return err
	}
	name := id.Name(cluster)
	w, err := a.archive.Create(ctx, name)
	if err != nil {
		return err
	}
	err = w.Append(ctx, f.Bytes, f.CRC32C)
	if err = errors.Join(err, w.Close(context.WithoutCancel(ctx))); err != nil {
		return err
	}
	a.written.Add(uint64(len(f.Bytes)))
	return a.readBack(ctx, backends.Object{Name: name, Size: f.Size()}, inventory)
}
