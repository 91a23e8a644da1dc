package catalog

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/frame"
)

// The read-ahead in bytes of a scan with frame.IndexOnly, and of a scan with frame.Whole.
const (
	indexScanReadAhead = 64 << 10
	fullScanReadAhead  = 16 << 20
)

// Frames yields the frames of an object from any bucket that has them. Its errors are those of frame.Scan.
//
// An object in a zonal bucket may end within a frame, or with a torn one (torn.go). That frame cannot have been acknowledged, so
// Frames stops there without an error. An object in the archive was written atomically, so it is corrupt unless its frames add up to
// its size.
func Frames(
	ctx context.Context, store Store, object backends.Object, depth frame.Depth,
) iter.Seq2[frame.Scanned, error] {
	r := &objectReader{ctx: ctx, store: TierOf(store, object.IsArchived), Object: object, readAhead: indexScanReadAhead}
	if depth == frame.Whole {
		r.readAhead = fullScanReadAhead
	}
	isImmutable := object.IsArchived || store.Caps().IsSingleAppend()
	frames := frame.Scan(object.Name, r.read, depth)
	if depth == frame.IndexOnly && !isImmutable {
		frames = r.withoutTornFrame(frames)
	}

	return func(yield func(frame.Scanned, error) bool) {
		var end int64
		for f, err := range frames {
			if isTruncated(err) {
				break
			}
			if !yield(f, err) || err != nil {
				return
			}
			end = f.Position + f.Size()
			// Probing for the end of an object costs a request per bucket. Skip it if objects cannot grow.
			if isImmutable && end == object.Size {
				return
			}
		}
		if object.IsArchived && end != object.Size {
			yield(frame.Scanned{}, fmt.Errorf("%w: object %s has %d bytes, but no whole frame at offset %d",
				backends.ErrChecksum, object.Name, object.Size, end))
		}
	}
}

// isTruncated reports whether an error of frame.Scan means that the object ends within a frame.
func isTruncated(err error) bool {
	corrupt, ok := errors.AsType[*frame.CorruptError](err)
	return ok && corrupt.Truncated
}

// objectReader implements frame.ReadFunc with read-ahead.
type objectReader struct {
	ctx   context.Context
	store Store
	backends.Object
	readAhead int64
	// buffers holds the last two reads, because Scan probes a frame's end before it reads the index.
	buffers [2]buffer
	// hasEnded is set once a read has gone beyond the object's end.
	hasEnded bool
}

// buffer holds the bytes of an object from a position on.
type buffer struct {
	position int64
	bytes    []byte
}

// buffered returns the bytes from off to end, or nil if they are not buffered.
func (r *objectReader) buffered(off, end int64) []byte {
	for _, b := range r.buffers {
		if off >= b.position && end <= b.position+int64(len(b.bytes)) {
			return b.bytes[off-b.position : end-b.position]
		}
	}
	return nil
}

// read implements frame.ReadFunc. A nil valid means that the scan only probes whether the bytes exist.
func (r *objectReader) read(p []byte, off int64, valid func([]byte) error) error {
	end := off + int64(len(p))
	isProbe := valid == nil
	if isProbe && r.hasEnded { // Scan looks for a partial header, but Frames ends with or without one.
		return backends.ErrRange
	}
	if isProbe && end <= r.DurableSize { // The listing shows that the bytes exist.
		return nil
	}
	if r.buffered(off, end) == nil {
		r.tryReadAhead(off, int64(len(p)))
	}
	if buffered := r.buffered(off, end); buffered != nil {
		copy(p, buffered)
		if isProbe || valid(p) == nil {
			return nil
		}
	}
	if isProbe {
		return r.store.ReadAt(r.ctx, r.Name, p, off)
	}
	err := r.readUnlessTorn(p, off, valid)
	r.hasEnded = errors.Is(err, backends.ErrRange)
	return err
}

// tryReadAhead buffers the bytes from off on, if the read-ahead covers more than the required length. It ignores
// errors, because the caller then reads the required bytes itself.
func (r *objectReader) tryReadAhead(off, required int64) {
	length := min(r.readAhead, r.Size-off)
	if length <= required {
		return
	}
	data, err := r.store.ReadValid(r.ctx, r.Name, int(length), off, nil)
	if err == nil {
		r.buffers[1] = r.buffers[0]
		r.buffers[0] = buffer{position: off, bytes: data}
	}
}

// readValid fills p from the first bucket whose bytes pass valid.
func (r *objectReader) readValid(p []byte, off int64, valid func([]byte) error) error {
	got, err := r.store.ReadValid(r.ctx, r.Name, len(p), off, func(candidate []byte) error {
		err := valid(candidate)
		if errors.Is(err, frame.ErrVersion) {
			return fmt.Errorf("%w: %w", backends.ErrChecksum, err) // Try another replica.
		}
		return err
	})
	copy(p, got)
	return err
}

// IsLost reports whether a read error is permanent: no quorum has the bytes, or every replica is corrupt.
func IsLost(err error) bool {
	return errors.Is(err, backends.ErrNotFound) || errors.Is(err, backends.ErrRange) ||
		errors.Is(err, backends.ErrChecksum)
}
