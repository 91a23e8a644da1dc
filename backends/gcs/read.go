package gcs

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/walbridge/walbridge/backends"
)

// ReadAt implements backends.Bucket. The SDK verifies the service's checksum of every message.
func (b *Bucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	if err := backends.CheckName(name); err != nil {
		return b.wrapError(ctx, "read", name, err)
	}
	if err := b.calls.acquire(ctx); err != nil {
		return b.wrapError(ctx, "read", name, err)
	}
	defer b.calls.release()
	if err := b.readAt(ctx, name, p, off); err != nil {
		return fmt.Errorf("%w, at %d+%d", b.wrapError(ctx, "read", name, err), off, len(p))
	}
	return nil
}

func (b *Bucket) readAt(ctx context.Context, name string, p []byte, off int64) error {
	object := b.reads.Object(b.object(name))
	if len(p) == 0 && off > 0 {
		// An empty range may start at the object's end, but not after it: check that the byte before exists. The size
		// in the metadata may lag.
		p, off = make([]byte, 1), off-1
	}
	if len(p) == 0 || off < 0 {
		_, err := object.Attrs(ctx)
		if err == nil && off < 0 {
			err = backends.ErrRange
		}
		return err
	}
	r, err := object.NewRangeReader(ctx, off, int64(len(p)))
	if err != nil {
		return err
	}
	defer r.Close()
	// The size in the metadata may be stale, so only the read itself proves that the range exists.
	n, err := io.ReadFull(r, p)
	switch {
	case n > 0 && errors.Is(err, io.ErrUnexpectedEOF):
		// Has the object ended, or only the stream? Request the rest to find out.
		return b.readAt(ctx, name, p[n:], off+int64(n))
	case errors.Is(err, io.EOF):
		return backends.ErrRange
	}
	return err
}
