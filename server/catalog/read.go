package catalog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/segment"
)

// Frames yields the frames of an object, from any zone that has them. It ends before one that was never acknowledged: of that,
// no quorum has everything.
func Frames(ctx context.Context, zones Store, object backends.Object, depth frame.Depth) iter.Seq2[frame.Scanned, error] {
	r := &reader{ctx: ctx, zones: zones, Object: object, ahead: ahead}
	if depth == frame.Whole {
		r.ahead = wholeAhead
	}
	// To find the end of an object, all zones are asked for more. There is none if an object takes a single append.
	single := zones.Caps().Single()
	return func(yield func(frame.Scanned, error) bool) {
		for f, err := range frame.Scan(object.Name, r.read, depth) {
			if corrupt, ok := errors.AsType[*frame.CorruptError](err); ok && corrupt.Truncated || !yield(f, err) {
				return
			}
			if err == nil && single && f.Position+f.Size() == object.Size {
				return
			}
		}
	}
}

// reader reads an object from any zone that has it, and reads ahead.
type reader struct {
	ctx   context.Context
	zones Store
	backends.Object
	// ahead is how much is read at once.
	ahead int64
	// pieces are the last two that were read. Scan looks at a frame's end before it reads the index.
	pieces [2]piece
}

// piece is a part of an object that begins at a position.
type piece struct {
	at    int64
	bytes []byte
}

// part returns bytes of the object if they were read.
func (r *reader) part(off, end int64) []byte {
	for _, p := range r.pieces {
		if off >= p.at && end <= p.at+int64(len(p.bytes)) {
			return p.bytes[off-p.at : end-p.at]
		}
	}
	return nil
}

func (r *reader) read(p []byte, off int64, valid func([]byte) error) error {
	end := off + int64(len(p))
	if n := min(r.ahead, r.Size-off); r.part(off, end) == nil && n > int64(len(p)) {
		if b, err := r.zones.ReadValid(r.ctx, r.Name, int(n), off, nil); err == nil {
			r.pieces = [2]piece{{off, b}, r.pieces[0]}
		}
	}
	if b := r.part(off, end); b != nil {
		copy(p, b)
		if valid == nil || valid(p) == nil {
			return nil
		}
	}
	if valid == nil {
		return persist(r.ctx, func() error { return r.zones.ReadAt(r.ctx, r.Name, p, off) })
	}
	return persist(r.ctx, func() error {
		got, err := r.zones.ReadValid(r.ctx, r.Name, len(p), off, func(p []byte) error {
			err := valid(p)
			if err != nil && bytes.Count(p, []byte{0}) == len(p) {
				return backends.ErrRange // A loss of power may leave zeros of an append.
			}
			if errors.Is(err, frame.ErrVersion) {
				return fmt.Errorf("%w: %w", backends.ErrChecksum, err) // No use to us either.
			}
			return err
		})
		copy(p, got)
		return err
	})
}

const (
	// attempts and pause are for bytes that no zone gives, although one may have them.
	attempts = 3
	pause    = time.Second
	// most is how many reads run at once, fewer if they are long: together they are inFlight bytes. More would not be faster, but make a
	// network late that is slow, and then other zones are asked, too.
	most, inFlight = 64, 32 << 20
	// queued is how many sections a log may lag behind what was read.
	queued = 256
)

// persist reads until it succeeds, or the bytes are lost, or it has tried often enough.
func persist(ctx context.Context, read func() error) error {
	for attempt := 1; ; attempt++ {
		err := read()
		if err == nil || IsLost(err) || attempt == attempts {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// IsLost reports whether bytes cannot be had: no quorum has them, or all zones answered and every copy is corrupt.
func IsLost(err error) bool {
	return errors.Is(err, backends.ErrNotFound) || errors.Is(err, backends.ErrRange) || errors.Is(err, backends.ErrChecksum)
}

// SectionReader reads the sections of logs.
type SectionReader struct {
	zones Store
	// limit bounds what is in memory. A section that is longer is read alone.
	limit           int64
	memory, reading *semaphore.Weighted
}

func NewSectionReader(zones Store, limit int64) *SectionReader {
	return &SectionReader{zones, limit, semaphore.NewWeighted(limit), semaphore.NewWeighted(inFlight)}
}

// read returns a section's bytes, checked down to each record batch.
func (r *SectionReader) read(ctx context.Context, s *storedlog.Section) (b []byte, err error) {
	err = persist(ctx, func() error {
		b, err = r.zones.ReadValid(ctx, s.Object, int(s.Length), s.Position, func(p []byte) error { return check(s, p) })
		return err
	})
	return b, err
}

// check verifies that the bytes are the record batches that the section's entry describes.
func check(s *storedlog.Section, p []byte) error {
	e := &framev1.Entry{Restorable: true, BaseOffset: s.First, LastOffset: s.Last, Length: s.Length}
	for _, l := range s.Leader.Epochs {
		e.Lineage = append(e.Lineage, &framev1.EpochStart{Epoch: l.Epoch, StartOffset: l.Start})
	}
	c := segment.NewCheck(e)
	c.Add(p)
	crc, err := c.Finish()
	if err == nil && crc != s.CRC32C {
		err = fmt.Errorf("CRC-32C %08x, want %08x", crc, s.CRC32C)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", backends.ErrChecksum, err)
	}
	return nil
}

// PartData is a part of a log with the bytes of its section.
type PartData struct {
	storedlog.Part
	Bytes []byte
	Err   error
}

// ReadParts yields the parts of each log in order, and reads ahead. What lies side by side in an object is read at once, even if several logs
// have it, so each of them needs a goroutine of its own. The bytes are valid until the next part.
func (r *SectionReader) ReadParts(ctx context.Context, logs ...[]storedlog.Part) []iter.Seq[PartData] {
	ended := make([]atomic.Bool, len(logs))
	queues, each := make([]chan share, len(logs)), make([]iter.Seq[PartData], len(logs))
	for i, parts := range logs {
		queues[i] = make(chan share, queued)
		each[i] = func(yield func(PartData) bool) {
			for range parts {
				s, more := <-queues[i]
				if more {
					b, err := r.share(ctx, s)
					more = yield(PartData{s.Part, b, err})
					r.done(s.stretch)
				}
				if !more {
					break
				}
			}
			ended[i].Store(true)
			go func() { // The other logs go on.
				for s := range queues[i] {
					<-s.read
					r.done(s.stretch)
				}
			}()
		}
	}
	go func() {
		r.ahead(ctx, logs, queues, ended)
		for _, q := range queues {
			close(q)
		}
	}()
	return each
}

// ahead reads what the logs want next, but for those that have ended.
func (r *SectionReader) ahead(ctx context.Context, logs [][]storedlog.Part, queues []chan share, ended []atomic.Bool) {
	for {
		for i := range logs {
			if ended[i].Load() {
				logs[i] = nil
			}
		}
		s, shares := nextStretch(logs)
		if s == nil || r.memory.Acquire(ctx, r.weight(s)) != nil {
			return
		}
		cost := min(max(s.end-s.at, inFlight/most), inFlight)
		if r.reading.Acquire(ctx, cost) != nil {
			return
		}
		go func() {
			s.bytes, s.err = r.zones.ReadValid(ctx, s.object, int(s.end-s.at), s.at, nil)
			close(s.read)
			r.reading.Release(cost)
		}()
		for _, p := range shares {
			queues[p.log] <- p
		}
	}
}

// share returns the section's bytes. If the stretch has none that are good, another zone may.
func (r *SectionReader) share(ctx context.Context, s share) ([]byte, error) {
	<-s.read
	if s.err == nil {
		b := s.bytes[s.Section.Position-s.at:][:s.Section.Length]
		if check(s.Section, b) == nil {
			return b, nil
		}
	}
	return r.read(ctx, s.Section)
}

// done gives the memory back when all shares are done with it.
func (r *SectionReader) done(s *stretch) {
	if s.shares.Add(-1) == 0 {
		r.memory.Release(r.weight(s))
	}
}

func (r *SectionReader) weight(s *stretch) int64 { return min(s.end-s.at, r.limit) }
