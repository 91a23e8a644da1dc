package catalog

import (
	"context"
	"errors"
	"path"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/frame"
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

// ReadTail passes the record batches of the parts to yield, and stops if yield fails. The bytes are valid only during
// the call. An unreadable section that was never acknowledged ends the tail. If every replica of a section is corrupt
// and no other section has its records, ReadTail calls onLost and continues after the gap.
func (l *Log) ReadTail(
	ctx context.Context, store Store, parts []storedlog.Part, onLost func(Gap), yield func([]byte) error,
) error {
	if len(parts) == 0 {
		return nil
	}
	errEnd := errors.New("end of the tail")
	tail := Selection{l, storedlog.Range{First: parts[0].First, Last: parts[len(parts)-1].Last}}
	err := ReadBatches(ctx, store, []Selection{tail}, func(_ int, c Chunk) error {
		switch {
		case c.Lost == nil:
			return yield(c.Batches)
		case errors.Is(c.Lost, backends.ErrChecksum):
			onLost(Gap{c.Range, c.Lost.Error()})
			return nil
		case c.Durable:
			return c.Lost
		}
		return errEnd // It never reached a quorum, so no later record was acknowledged either.
	})
	if errors.Is(err, errEnd) {
		return nil
	}
	return err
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
