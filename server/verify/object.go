package verify

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/segment"
)

// An object may take frames for so long after it was opened, with room for clocks that differ. A zone that lacks a frame
// of such an object may be about to get it: it is asked again after a moment.
const (
	young  = 10 * time.Minute
	moment = time.Second
)

// copies is an object in every zone.
type copies struct {
	v    *Verifier
	name string
	id   frame.ObjectID
	// readers are nil if the zone does not have the object, or no more of it.
	readers []*reader
	// gone is set if the object was deleted meanwhile.
	gone bool
}

// object reads all copies of an object frame by frame, in all zones at once.
func (v *Verifier) object(ctx context.Context, name string, sizes []int64) error {
	_, id, err := frame.ParseName(name)
	if err != nil {
		return err
	}
	c := &copies{v: v, name: name, id: id, readers: make([]*reader, len(v.zones))}
	for i, size := range sizes {
		if size != absent {
			c.readers[i] = v.zones[i].reader(name, size)
		}
	}
	v.count(func(r *Report) { r.Objects++ })
	for position := int64(0); ; {
		f, err := c.next(ctx, position)
		if f == nil || err != nil {
			return err
		}
		position += f.Size()
	}
}

// next verifies the frame at that position, and returns nil if there is none, or none to go on from.
func (c *copies) next(ctx context.Context, position int64) (*frame.Frame, error) {
	frames, problems := c.v.read(ctx, position, c.readers)
	for i, err := range problems {
		if frames[i] == nil {
			c.readers[i] = nil
		}
		if err != nil {
			c.failed(ctx, c.v.zones[i], err)
		}
	}
	f, have, same := c.compare(position, frames)
	if f == nil || !same {
		return nil, ctx.Err()
	}
	relayed := f.Index.GetEntries()[0].GetRelayed() // They have one copy.
	if !relayed && have < c.v.opts.Quorum && time.Since(ulid.Time(c.id.ULID.Time())) < young {
		if err := c.again(ctx, position, frames); err != nil {
			return nil, err
		}
		if _, have, same = c.compare(position, frames); !same {
			return nil, nil
		}
	}
	problem := c.check(f)
	if problem != nil {
		c.v.wrong(Problem{Object: c.name, Error: fmt.Sprintf("frame at %d: %v", position, problem)})
	}
	c.v.count(func(r *Report) {
		r.Frames++
		r.Entries += len(f.Index.GetEntries())
		if !relayed && !c.gone && have+c.v.failures() < c.v.opts.Quorum {
			r.BelowQuorum++
		}
	})
	if c.v.opts.OnFrame != nil && problem == nil {
		return f, c.v.opts.OnFrame(ctx, f, have >= c.v.opts.Quorum)
	}
	return f, nil
}

// again asks the zones that lack the frame once more.
func (c *copies) again(ctx context.Context, position int64, frames []*frame.Frame) error {
	select {
	case <-time.After(moment):
	case <-ctx.Done():
		return ctx.Err()
	}
	readers := make([]*reader, len(frames))
	for i, f := range frames {
		if f == nil {
			readers[i] = c.v.zones[i].reader(c.name, 0)
		}
	}
	late, _ := c.v.read(ctx, position, readers) // What was wrong the first time is reported.
	for i, f := range late {
		if f != nil {
			frames[i], c.readers[i] = f, readers[i]
		}
	}
	return nil
}

// read returns the frame at that position from each zone with a reader: nil if the object ends there, or with an error.
func (v *Verifier) read(ctx context.Context, position int64, readers []*reader) ([]*frame.Frame, []error) {
	frames, problems := make([]*frame.Frame, len(readers)), make([]error, len(readers))
	v.each(func(i int, _ *zone) {
		if readers[i] != nil {
			frames[i], problems[i] = readers[i].frame(ctx, position)
		}
	})
	return frames, problems
}

// failed says what an error means that a zone gave instead of a frame.
func (c *copies) failed(ctx context.Context, z *zone, err error) {
	corrupt, ok := errors.AsType[*frame.CorruptError](err)
	switch {
	case ok && corrupt.Truncated:
		c.v.count(func(r *Report) { r.Truncated++ })
	case ok, errors.Is(err, frame.ErrVersion):
		c.v.wrong(Problem{Zone: z.Name, Object: c.name, Error: strings.TrimPrefix(err.Error(), "object "+c.name+" is ")})
	case errors.Is(err, backends.ErrNotFound):
		c.gone = true
	default:
		z.fail(ctx, err)
	}
}

// compare returns one of the frames, how many there are, and whether all are the same.
func (c *copies) compare(position int64, frames []*frame.Frame) (f *frame.Frame, have int, same bool) {
	var first string
	for i, other := range frames {
		switch {
		case other == nil:
			continue
		case f == nil:
			f, first = other, c.v.zones[i].Name
		case other.CRC32C != f.CRC32C || other.Size() != f.Size():
			c.v.wrong(Problem{Object: c.name, Error: fmt.Sprintf("%s and %s have different frames at %d", first,
				c.v.zones[i].Name, position)})
			return f, have, false
		}
		have++
	}
	return f, have, true
}

// check looks at what checksums cannot tell: whose frame it is, and whether its entries are what they say.
func (c *copies) check(f *frame.Frame) error {
	x := f.Index
	if x.GetClusterId() != c.v.opts.Cluster || x.GetBrokerId() != c.id.Broker || x.GetIncarnation() != c.id.Incarnation {
		return fmt.Errorf("belongs to broker %d, incarnation %d, cluster %s", x.GetBrokerId(), x.GetIncarnation(), x.GetClusterId())
	}
	for i, e := range x.GetEntries() {
		if err := checkEntry(e, f.Entry(i)); err != nil {
			return fmt.Errorf("entry %d (%s-%d): %w", i, e.GetTopic(), e.GetPartition(), err)
		}
	}
	return nil
}

func checkEntry(e *framev1.Entry, bytes []byte) error {
	check := segment.NewCheck(e)
	check.Add(bytes)
	_, err := check.Finish()
	return err
}

// failures is how many zones were left out.
func (v *Verifier) failures() (n int) {
	for _, z := range v.zones {
		if z.failed.Load() != nil {
			n++
		}
	}
	return n
}
