package gcs

import (
	"context"
	"errors"
	"fmt"
	"io"

	"cloud.google.com/go/storage"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/backends"
)

// ReadAt implements backends.Bucket. The SDK verifies the service's checksum of every message.
//
// In a zonal bucket, repeated reads of an object reuse its read handle. If another client deletes the object, the
// service may still serve such reads for up to 10 s. A read with an empty p never uses a handle.
func (b *Bucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	if err := backends.CheckName(name); err != nil {
		return b.wrapError(ctx, "read", name, err)
	}
	if err := b.callSlots.Acquire(ctx, 1); err != nil {
		return b.wrapError(ctx, "read", name, err)
	}
	defer b.callSlots.Release(1)
	if err := b.readAt(ctx, name, p, off); err != nil {
		return fmt.Errorf("%w, at %d+%d", b.wrapError(ctx, "read", name, err), off, len(p))
	}
	return nil
}

func (b *Bucket) readAt(ctx context.Context, name string, p []byte, off int64) error {
	object := b.reads.Object(b.fullName(name))
	if len(p) == 0 || off < 0 {
		return checkOffset(ctx, object, off)
	}
	handle := b.handles.get(name)
	if handle != nil {
		_, err := readRange(ctx, object.ReadHandle(handle), p, off)
		isThrottled := status.Code(err) == codes.ResourceExhausted
		if err == nil || ctx.Err() != nil || isThrottled {
			return err
		}
		// The service's error for a stale handle is undocumented, so only a read without a handle is conclusive.
		b.handles.remove(name)
	}
	start := b.handles.startRead()
	handle, err := readRange(ctx, object, p, off)
	if err == nil {
		b.handles.put(name, handle, start)
	}
	return err
}

// checkOffset serves a read that transfers no bytes. It fails unless the object exists, and off is within the object or
// at its end.
func checkOffset(ctx context.Context, object *storage.ObjectHandle, off int64) error {
	if off > 0 {
		// The size in the metadata may lag, so read the byte before the offset instead.
		_, err := readRange(ctx, object, make([]byte, 1), off-1)
		return err
	}
	if _, err := object.Attrs(ctx); err != nil {
		return err
	}
	if off < 0 {
		return backends.ErrRange
	}
	return nil
}

// readRange fills p, which must not be empty. It returns the object's read handle, if the service sent one.
func readRange(ctx context.Context, object *storage.ObjectHandle, p []byte, off int64) (storage.ReadHandle, error) {
	r, err := object.NewRangeReader(ctx, off, int64(len(p)))
	if err != nil {
		return nil, err
	}
	defer r.Close()
	// The size in the metadata may be stale, so only the read itself proves that the range exists.
	n, err := io.ReadFull(r, p)
	switch {
	case n > 0 && errors.Is(err, io.ErrUnexpectedEOF):
		// Either the object or only the stream has ended. A request for the rest tells which.
		return readRange(ctx, object, p[n:], off+int64(n))
	case errors.Is(err, io.EOF):
		return nil, backends.ErrRange
	}
	return r.ReadHandle(), err
}
