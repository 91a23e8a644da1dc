// Package archive copies what single replicas need for long from the zones to one regional bucket, which costs a tenth. There it
// has the format that it had, under the same cluster, broker, incarnation and minute, in few large frames.
//
//	held.go  what the archive lacks; pure. When it lacks nothing, the zones' copies may go
//	both.go  the zones and the archive as one store to read from
//
// It keeps no record and deletes nothing. A copy that was interrupted at any moment is done again, and what the archive has by then
// is not stored twice. Package sweep decides what is copied, and what is deleted then.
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
	// frameBytes is the length of the archive's frames, and how much is copied at once.
	frameBytes = 32 << 20
	// Memory is how much an Archiver needs: what was read, a frame, and what is read back.
	Memory = 4 * frameBytes
	// readers is how many of the zones' objects are read at once.
	readers = 8
	// pace is how much faster than it was stored data is copied at most, if that is more than slowest, in bytes per second: an
	// archive that was away gets what it missed, and the broker keeps most of the network.
	pace    = 3
	slowest = 16 << 20
)

// Archiver copies data to the archive.
type Archiver struct {
	zones, archive *quorum.Bucket
	frameBytes     int64
	written        atomic.Uint64
}

// New returns an Archiver, which reads from the local zone first. It starts nothing.
func New(zones []backends.Zone, local string, archive *quorum.Bucket) (*Archiver, error) {
	opts := quorum.Relaxed
	// What is in the archive is deleted from the zones. So each of them has to answer: one may have the last copy.
	opts.Quorum, opts.ReadOnly, opts.Local = 1, true, local
	from, err := quorum.New(zones, opts)
	return &Archiver{zones: from, archive: archive, frameBytes: frameBytes}, err
}

// BytesWritten is how many bytes the archive has got.
func (a *Archiver) BytesWritten() uint64 { return a.written.Load() }

// Store copies a minute of data, given its directory, to which no daemon writes any more. If it returns nil, all that was ever
// acknowledged of it can be read from the archive.
func (a *Archiver) Store(ctx context.Context, minute string) error {
	objects, err := catalog.SortedObjects(ctx, a.zones, minute)
	if err != nil || len(objects) == 0 {
		return err
	}
	held, err := a.held(ctx, minute)
	if err != nil {
		return err
	}
	rate := max(slowest, float64(size(objects))*pace/time.Minute.Seconds())
	for len(objects) > 0 {
		began, n := time.Now(), 1
		for n < len(objects) && size(objects[:n+1]) <= a.frameBytes {
			n++
		}
		if err := a.copy(ctx, objects[:n], held); err != nil {
			return err
		}
		select {
		case <-time.After(time.Duration(float64(size(objects[:n]))/rate*float64(time.Second)) - time.Since(began)):
		case <-ctx.Done():
			return ctx.Err()
		}
		objects = objects[n:]
	}
	return nil
}

func size(objects []backends.Object) (bytes int64) {
	for _, o := range objects {
		bytes += o.Size
	}
	return bytes
}

// held reads what the archive has of a minute already.
func (a *Archiver) held(ctx context.Context, minute string) (Inventory, error) {
	held := Inventory{}
	objects, err := catalog.SortedObjects(ctx, a.archive, minute)
	for _, o := range objects {
		if err == nil {
			err = a.check(ctx, o, held)
		}
	}
	return held, err
}

// check reads an object back from the archive, and notes what it has. What is corrupt does not count.
func (a *Archiver) check(ctx context.Context, o backends.Object, held Inventory) error {
	for f, err := range catalog.Frames(ctx, a.archive, o, frame.Whole) {
		if errors.Is(err, backends.ErrChecksum) || errors.Is(err, frame.ErrVersion) || errors.Is(err, backends.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		for _, e := range f.Index.GetEntries() {
			held.Add(e)
		}
	}
	return nil
}

// copy copies what the archive lacks of some objects, and reads it back.
func (a *Archiver) copy(ctx context.Context, objects []backends.Object, held Inventory) error {
	sections, err := a.read(ctx, objects)
	if err != nil {
		return err
	}
	missing, err := held.Missing(sections, a.frameBytes)
	if err != nil {
		return err
	}
	for len(missing) > 0 {
		n, bytes := 1, int64(missing[0].Entry.GetLength())
		for ; n < len(missing) && bytes+int64(missing[n].Entry.GetLength()) <= a.frameBytes; n++ {
			bytes += int64(missing[n].Entry.GetLength())
		}
		if err := a.write(ctx, objects[0].Name, missing[:n], held); err != nil {
			return err
		}
		missing = missing[n:]
	}
	if missing, err = held.Missing(sections, a.frameBytes); len(missing) > 0 {
		err = fmt.Errorf("verify archived data of %s: sections are missing or corrupt", objects[0].Name)
	}
	return err
}

// read returns all sections of some objects.
func (a *Archiver) read(ctx context.Context, objects []backends.Object) ([]frame.Section, error) {
	read := make([][]frame.Section, len(objects))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(readers)
	for i, o := range objects {
		group.Go(func() error {
			for f, err := range catalog.Frames(ctx, a.zones, o, frame.Whole) {
				if errors.Is(err, backends.ErrNotFound) {
					return nil // Somebody has deleted it, or no quorum ever had it.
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

// write stores a frame in an object of its own, beside the one of that name, and reads it back.
func (a *Archiver) write(ctx context.Context, beside string, sections []frame.Section, held Inventory) error {
	cluster, id, err := frame.ParseName(beside)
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
	return a.check(ctx, backends.Object{Name: name, Size: f.Size()}, held)
}
