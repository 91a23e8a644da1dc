package verify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/segment"
)

// An object younger than maxOpenTime, which allows for clock skew, may still be receiving frames. If one of its frames
// is below quorum, the buckets are read again after recheckDelay.
const (
	// maxOpenTime is the age below which an object may still be receiving frames. It allows for clock skew.
	maxOpenTime = 10 * time.Minute
	// recheckDelay is how long to wait before rereading a frame of such an object that is in too few buckets.
	recheckDelay = time.Second
)

// replicaSet reads the replicas of one object in lockstep.
type replicaSet struct {
	verifier *Verifier
	name     string
	id       frame.ObjectID
	// readers has one element per bucket, which is nil if the replica is absent or exhausted.
	readers []*reader
	// deleted is set if the object was deleted meanwhile.
	deleted bool
}

// verifyObject compares all replicas of an object frame by frame. sizes has the listed size in each bucket, or absent.
func (v *Verifier) verifyObject(ctx context.Context, name string, sizes []int64) error {
	_, id, err := frame.ParseName(name)
	if err != nil {
		return err
	}
	rs := &replicaSet{verifier: v, name: name, id: id, readers: make([]*reader, len(v.zones))}
	for i, size := range sizes {
		if size != absent {
			rs.readers[i] = v.zones[i].reader(name, size)
		}
	}
	v.updateReport(func(r *Report) { r.Objects++ })
	var position int64
	for {
		f, err := rs.verifyFrame(ctx, position)
		if err != nil {
			return err
		}
		if f == nil {
			return nil
		}
		position += f.Size()
	}
}

// verifyFrame returns the frame at position, or nil if the object ends there or cannot be scanned further.
func (rs *replicaSet) verifyFrame(ctx context.Context, position int64) (*frame.Frame, error) {
	v := rs.verifier
	frames, errs := v.readFrames(ctx, position, rs.readers)
	for i, err := range errs {
		if frames[i] == nil {
			rs.readers[i] = nil
		}
		if err != nil {
			rs.recordError(ctx, v.zones[i], err)
		}
	}
	f, replicas := rs.compare(position, frames)
	if f == nil {
		return nil, ctx.Err()
	}
	isBackup := !f.Index.GetEntries()[0].GetRelayed() // Relayed frames have a single replica.
	if isBackup && replicas < v.opts.Quorum && rs.mayBeOpen() {
		if err := rs.recheck(ctx, position, frames); err != nil {
			return nil, err
		}
		f, replicas = rs.compare(position, frames)
		if f == nil {
			return nil, nil
		}
	}
	if problem := rs.checkContent(f); problem != nil {
		v.addProblem(Problem{Object: rs.name, Error: fmt.Sprintf("frame at %d: %v", position, problem)})
	}
	for i, replica := range frames {
		if isBackup && replica != nil {
			v.zones[i].backupFrames.Add(1)
		}
	}
	possibleReplicas := replicas + v.failedZones() // A bucket that has failed may have the frame too.
	isBelowQuorum := isBackup && !rs.deleted && possibleReplicas < v.opts.Quorum
	v.updateReport(func(r *Report) {
		r.Frames++
		r.Entries += len(f.Index.GetEntries())
		if isBelowQuorum {
			r.BelowQuorum++
		}
	})
	return f, nil
}

// mayBeOpen reports whether the object is young enough to be still receiving frames.
func (rs *replicaSet) mayBeOpen() bool {
	opened := ulid.Time(rs.id.ULID.Time())
	return time.Since(opened) < maxOpenTime
}

// recheck waits for recheckDelay, rereads the buckets from which the frame was missing, and adds the results to frames.
func (rs *replicaSet) recheck(ctx context.Context, position int64, frames []*frame.Frame) error {
	select {
	case <-time.After(recheckDelay):
	case <-ctx.Done():
		return ctx.Err()
	}
	readers := make([]*reader, len(frames))
	for i, f := range frames {
		if f == nil {
			readers[i] = rs.verifier.zones[i].reader(rs.name, 0)
		}
	}
	reread, _ := rs.verifier.readFrames(ctx, position, readers) // The first read has already reported errors.
	for i, f := range reread {
		if f != nil {
			frames[i] = f
			rs.readers[i] = readers[i]
		}
	}
	return nil
}

// readFrames reads the frame at position from each reader. A frame is nil at the end of the object or on error.
func (v *Verifier) readFrames(ctx context.Context, position int64, readers []*reader) ([]*frame.Frame, []error) {
	frames := make([]*frame.Frame, len(readers))
	errs := make([]error, len(readers))
	v.forEachZone(func(i int, _ *zone) {
		if readers[i] != nil {
			frames[i], errs[i] = readers[i].frame(ctx, position)
		}
	})
	return frames, errs
}

// recordError records a read error as a truncated replica, a corrupt replica, a deleted object or a failed bucket.
func (rs *replicaSet) recordError(ctx context.Context, z *zone, err error) {
	corrupt, isCorrupt := errors.AsType[*frame.CorruptError](err)
	switch {
	case isCorrupt && corrupt.Truncated:
		rs.verifier.updateReport(func(r *Report) { r.Truncated++ })
	case isCorrupt, errors.Is(err, frame.ErrVersion):
		message := strings.TrimPrefix(err.Error(), "object "+rs.name+" is ") // The Problem names the object itself.
		rs.verifier.addProblem(Problem{Zone: z.Name, Object: rs.name, Error: message})
	case errors.Is(err, backends.ErrNotFound):
		rs.deleted = true
	default:
		z.fail(ctx, err)
	}
}

// compare returns the frame that the buckets agree on, and the number of its replicas. The frame is nil if no bucket has
// it, or if two replicas differ, which compare reports as a problem. It compares the bytes, because someone with write
// access to a bucket can modify a frame and keep its checksums valid.
func (rs *replicaSet) compare(position int64, frames []*frame.Frame) (agreed *frame.Frame, replicas int) {
	var firstZone string
	for i, f := range frames {
		if f == nil {
			continue
		}
		zoneName := rs.verifier.zones[i].Name
		if agreed == nil {
			agreed = f
			firstZone = zoneName
		} else if !bytes.Equal(f.Bytes, agreed.Bytes) {
			message := fmt.Sprintf("%s and %s have different frames at %d", firstZone, zoneName, position)
			rs.verifier.addProblem(Problem{Object: rs.name, Error: message})
			return nil, 0
		}
		replicas++
	}
	return agreed, replicas
}

// checkContent verifies that the frame's writer matches the object name and that its batches match the index.
func (rs *replicaSet) checkContent(f *frame.Frame) error {
	index := f.Index
	if index.GetClusterId() != rs.verifier.opts.Cluster || index.GetBrokerId() != rs.id.Broker ||
		index.GetIncarnation() != rs.id.Incarnation {
		return fmt.Errorf("belongs to broker %d, incarnation %d, cluster %s",
			index.GetBrokerId(), index.GetIncarnation(), index.GetClusterId())
	}
	for i, e := range index.GetEntries() {
		check := segment.NewCheck(e)
		check.Add(f.Entry(i))
		if _, err := check.Finish(); err != nil {
			return fmt.Errorf("entry %d (%s-%d): %w", i, e.GetTopic(), e.GetPartition(), err)
		}
	}
	return nil
}

// failedZones returns the number of buckets that are excluded from the run.
func (v *Verifier) failedZones() (n int) {
	for _, z := range v.zones {
		if z.failed.Load() != nil {
			n++
		}
	}
	return n
}
