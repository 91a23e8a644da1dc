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

// minOpenTime is a lower bound for maxOpenTime, in case an earlier daemon was configured differently.
const minOpenTime = 5 * time.Minute

// ReadSince is like Read for one broker's objects that may contain frames written since oldest was opened. maxOpenTime
// is how long an object accepts frames. If oldest is nil, all of the broker's objects are read.
func (c *Catalog) ReadSince(ctx context.Context, broker int32, oldest *frame.ObjectID, maxOpenTime time.Duration) error {
	since := ""
	if oldest != nil {
		first := *oldest
		if err := first.ULID.SetTime(oldest.ULID.Time() - uint64(max(maxOpenTime, minOpenTime).Milliseconds())); err != nil {
			return err
		}
		since = path.Dir(first.Name(c.cluster))
	}
	return c.walk(ctx, Root(c.cluster, &broker), since)
}

// tailMemory is the read-ahead budget of ReadTail in bytes. It is small because the daemon is also serving uploads.
const tailMemory = 16 << 20

// ReadTail passes the record batches of each part to yield, and stops if yield fails. The bytes are valid only during
// the call. An unreadable section that was never acknowledged ends the tail. If every replica of a section is corrupt
// and no other section has its records, ReadTail calls onLost and continues after the gap.
func (l *Log) ReadTail(
	ctx context.Context, store Store, parts []storedlog.Part, onLost func(Gap), yield func([]byte) error,
) error {
	sections := l.Sections
	for len(parts) > 0 {
		failed, err := readTail(ctx, store, parts, yield)
		if failed == nil {
			return err
		}
		wanted := storedlog.Range{First: failed.First, Last: failed.Last}
		last, durable := parts[len(parts)-1].Last, failed.Section.Durable
		reason := failed.Section.Object + ": " + err.Error()
		sections, parts = storedlog.Without(sections, *failed.Section), nil
		var available storedlog.Ranges
		for _, p := range l.With(sections).Parts {
			if p.Last >= wanted.First && p.First <= last {
				p = storedlog.Part{Section: p.Section, First: max(p.First, wanted.First), Last: min(p.Last, last)}
				parts, available = append(parts, p), available.Add(storedlog.Range{First: p.First, Last: p.Last})
			}
		}
		for _, gap := range available.Gaps(wanted) {
			switch {
			case errors.Is(err, backends.ErrChecksum):
				onLost(Gap{gap, reason})
			case durable:
				return err
			default: // It never reached a quorum, so no later record was acknowledged either.
				parts = slices.DeleteFunc(parts, func(p storedlog.Part) bool { return p.First > gap.First })
			}
		}
	}
	return nil
}

// readTail stops at the first part that is corrupt or truncated, and returns it with the error.
func readTail(
	ctx context.Context, store Store, parts []storedlog.Part, yield func([]byte) error,
) (failed *storedlog.Part, err error) {
	for f := range NewSectionReader(store, tailMemory).ReadParts(ctx, parts)[0] {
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

// DurableEnd returns the end offset of the contiguous quorum-durable records that start at from. It returns from if any
// section was written by incarnation before or a later one.
func (l *Log) DurableEnd(from int64, before uint32) int64 {
	var durable []storedlog.Section
	last := ""
	for _, s := range l.Sections {
		if s.Object != last {
			last = s.Object
			if _, id, err := frame.ParseName(last); err != nil || id.Incarnation >= before {
				return from
			}
		}
		if s.Durable {
			durable = append(durable, s)
		}
	}
	log := l.With(durable)
	return log.End(from)
}
