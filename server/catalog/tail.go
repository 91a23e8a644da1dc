package catalog

import (
	"context"
	"errors"
	"path"
	"slices"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/recordbatch"
)

// minOpenFor is for objects of a daemon that was configured otherwise.
const minOpenFor = 5 * time.Minute

// ReadSince is Read for the objects of one broker that may have something which was stored after the first frame of an object, if objects
// take frames for openFor. If oldest is nil, all are read.
func (c *Catalog) ReadSince(ctx context.Context, broker int32, oldest *frame.ObjectID, openFor time.Duration) error {
	since := ""
	if oldest != nil {
		first := *oldest
		if err := first.ULID.SetTime(oldest.ULID.Time() - uint64(max(openFor, minOpenFor).Milliseconds())); err != nil {
			return err
		}
		since = path.Dir(first.Name(c.cluster))
	}
	return c.walk(ctx, Root(c.cluster, &broker), since)
}

// tailMemory bounds the sections of a tail in memory, so that a daemon can read it beside its work. One that is longer is read alone.
const tailMemory = 16 << 20

// ReadTail calls yield for the record batches of the parts of a log, a section's at a time, until it fails. The bytes are valid until it
// returns. It ends before what was never acknowledged. If all copies of a section are corrupt, and no other section has the same records, it
// calls lost and goes on after them.
func (l *Log) ReadTail(ctx context.Context, zones Store, parts []storedlog.Part, lost func(Gap), yield func([]byte) error) error {
	sections := l.Sections
	for len(parts) > 0 {
		bad, err := readTail(ctx, zones, parts, yield)
		if bad == nil {
			return err
		}
		wanted, last, held := storedlog.Range{First: bad.First, Last: bad.Last}, parts[len(parts)-1].Last, bad.Section.Durable
		why := bad.Section.Object + ": " + err.Error()
		sections, parts = storedlog.Without(sections, *bad.Section), nil
		var there storedlog.Ranges
		for _, p := range l.With(sections).Parts {
			if p.Last >= wanted.First && p.First <= last {
				p = storedlog.Part{Section: p.Section, First: max(p.First, wanted.First), Last: min(p.Last, last)}
				parts, there = append(parts, p), there.Add(storedlog.Range{First: p.First, Last: p.Last})
			}
		}
		for _, gap := range there.Gaps(wanted) {
			switch {
			case errors.Is(err, backends.ErrChecksum):
				lost(Gap{gap, why})
			case held:
				return err
			default: // No quorum has it, so nothing after it was acknowledged, either.
				parts = slices.DeleteFunc(parts, func(p storedlog.Part) bool { return p.First > gap.First })
			}
		}
	}
	return nil
}

// readTail reads parts until one is corrupt or in no quorum of zones, which it returns with the reason.
func readTail(ctx context.Context, zones Store, parts []storedlog.Part, yield func([]byte) error) (bad *storedlog.Part, err error) {
	for f := range NewSectionReader(zones, tailMemory).ReadParts(ctx, parts)[0] {
		if errors.Is(f.Err, backends.ErrChecksum) || errors.Is(f.Err, backends.ErrRange) {
			return &f.Part, f.Err
		}
		if f.Err != nil {
			return nil, f.Err
		}
		var batches []byte
		for batch, h := range recordbatch.All(f.Bytes) {
			if h.LastOffset >= f.First && h.BaseOffset <= f.Last {
				batches = append(batches, batch...)
			}
		}
		if err := yield(batches); err != nil {
			return nil, err
		}
	}
	return nil, ctx.Err()
}

// DurableEnd returns up to where a quorum of zones has the log, from an offset on. It is from if not only incarnations before that one have
// stored some of the log.
func (l *Log) DurableEnd(from int64, before uint32) int64 {
	var held []storedlog.Section
	last := ""
	for _, s := range l.Sections {
		if s.Object != last {
			last = s.Object
			if _, id, err := frame.ParseName(last); err != nil || id.Incarnation >= before {
				return from
			}
		}
		if s.Durable {
			held = append(held, s)
		}
	}
	log := l.With(held)
	return log.End(from)
}
