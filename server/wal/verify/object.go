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
	"github.com/walbridge/walbridge/server/write/segment"
)

// An object younger than maxOpenTime, which allows for clock skew, may still be receiving frames. If one of its frames
// is below quorum, the buckets are read again after recheckDelay.
const (
	maxOpenTime  = 10 * time.Minute
	recheckDelay = time.Second
)

// replicaSet reads the replicas of one object in lockstep.
type replicaSet struct {
	v    *Verifier
	name string
	id   frame.ObjectID
	// readers has one element per bucket, which is nil if the replica is absent or exhausted.
	readers []*reader
	// deleted is set if the object was deleted meanwhile.
	deleted bool
}

// verifyObject compares all replicas of an object frame by frame.
func (v *Verifier) verifyObject(ctx context.Context, name string, sizes []int64) error {
	_, id, err := frame.ParseName(name)
	if err != nil {
		return err
	}
	rs := &replicaSet{v: v, name: name, id: id, readers: make([]*reader, len(v.zones))}
	for i, size := range sizes {
		if size != absent {
			rs.readers[i] = v.zones[i].reader(name, size)
		}
	}
	v.updateReport(func(r *Report) { r.Objects++ })
	for position := int64(0); ; {
		f, err := rs.verifyFrame(ctx, position)
		if f == nil || err != nil {
			return err
		}
		position += f.Size()
	}
}

// verifyFrame returns the frame at position, or nil if the object ends there or cannot be scanned further.
func (rs *replicaSet) verifyFrame(ctx context.Context, position int64) (*frame.Frame, error) {
	frames, errs := rs.v.readFrames(ctx, position, rs.readers)
	for i, err := range errs {
		if frames[i] == nil {
			rs.readers[i] = nil
		}
		if err != nil {
			rs.recordError(ctx, rs.v.zones[i], err)
		}
	}
	f, replicas, same := rs.compare(position, frames)
	if f == nil || !same {
		return nil, ctx.Err()
	}
	relayed := f.Index.GetEntries()[0].GetRelayed() // Relayed frames have a single replica.
	if !relayed && replicas < rs.v.opts.Quorum && time.Since(ulid.Time(rs.id.ULID.Time())) < maxOpenTime {
		if err := rs.recheck(ctx, position, frames); err != nil {
			return nil, err
		}
		if _, replicas, same = rs.compare(position, frames); !same {
			return nil, nil
		}
	}
	if problem := rs.checkContent(f); problem != nil {
		rs.v.addProblem(Problem{Object: rs.name, Error: fmt.Sprintf("frame at %d: %v", position, problem)})
	}
	rs.v.updateReport(func(r *Report) {
		r.Frames++
		r.Entries += len(f.Index.GetEntries())
		if !relayed && !rs.deleted && replicas+rs.v.failedZones() < rs.v.opts.Quorum {
			r.BelowQuorum++
		}
	})
	return f, nil
}

// recheck rereads the buckets from which the frame was missing.
func (rs *replicaSet) recheck(ctx context.Context, position int64, frames []*frame.Frame) error {
	select {
	case <-time.After(recheckDelay):
	case <-ctx.Done():
		return ctx.Err()
	}
	readers := make([]*reader, len(frames))
	for i, f := range frames {
		if f == nil {
			readers[i] = rs.v.zones[i].reader(rs.name, 0)
		}
	}
	reread, _ := rs.v.readFrames(ctx, position, readers) // The first read has already reported errors.
	for i, f := range reread {
		if f != nil {
			frames[i], rs.readers[i] = f, readers[i]
		}
	}
	return nil
}

// readFrames reads the frame at position from each reader. A frame is nil at the end of the object or on error.
func (v *Verifier) readFrames(ctx context.Context, position int64, readers []*reader) ([]*frame.Frame, []error) {
	frames, errs := make([]*frame.Frame, len(readers)), make([]error, len(readers))
	v.forEachZone(func(i int, _ *zone) {
		if readers[i] != nil {
			frames[i], errs[i] = readers[i].frame(ctx, position)
		}
	})
	return frames, errs
}

// recordError classifies a read error.
func (rs *replicaSet) recordError(ctx context.Context, z *zone, err error) {
	corrupt, ok := errors.AsType[*frame.CorruptError](err)
	switch {
	case ok && corrupt.Truncated:
		rs.v.updateReport(func(r *Report) { r.Truncated++ })
	case ok, errors.Is(err, frame.ErrVersion):
		rs.v.addProblem(Problem{Zone: z.Name, Object: rs.name,
			Error: strings.TrimPrefix(err.Error(), "object "+rs.name+" is ")})
	case errors.Is(err, backends.ErrNotFound):
		rs.deleted = true
	default:
		z.fail(ctx, err)
	}
}

// compare returns one replica of the frame, the number of replicas, and whether they are identical.
func (rs *replicaSet) compare(position int64, frames []*frame.Frame) (f *frame.Frame, replicas int, same bool) {
	var first string
	for i, other := range frames {
		switch {
		case other == nil:
			continue
		case f == nil:
			f, first = other, rs.v.zones[i].Name
		case !bytes.Equal(other.Bytes, f.Bytes): // A bucket writer can preserve the checksums.
			rs.v.addProblem(Problem{Object: rs.name, Error: fmt.Sprintf("%s and %s have different frames at %d", first,
				rs.v.zones[i].Name, position)})
			return f, replicas, false
		}
		replicas++
	}
	return f, replicas, true
}

// checkContent verifies that the frame's writer matches the object name and that its batches match the index.
func (rs *replicaSet) checkContent(f *frame.Frame) error {
	x := f.Index
	if x.GetClusterId() != rs.v.opts.Cluster || x.GetBrokerId() != rs.id.Broker ||
		x.GetIncarnation() != rs.id.Incarnation {
		return fmt.Errorf("belongs to broker %d, incarnation %d, cluster %s",
			x.GetBrokerId(), x.GetIncarnation(), x.GetClusterId())
	}
	for i, e := range x.GetEntries() {
		check := segment.NewCheck(e)
		check.Add(f.Entry(i))
		if _, err := check.Finish(); err != nil {
			return fmt.Errorf("entry %d (%s-%d): %w", i, e.GetTopic(), e.GetPartition(), err)
		}
	}
	return nil
}

func (v *Verifier) failedZones() (n int) {
	for _, z := range v.zones {
		if z.failed.Load() != nil {
			n++
		}
	}
	return n
}
