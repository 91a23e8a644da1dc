package gcs

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"cloud.google.com/go/storage"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/internal/objstore"
)

const contentType = "application/octet-stream"

// writer appends to an object of a zonal bucket.
type writer struct {
	bucket *Bucket
	name   string
	sdk    *storage.Writer
	// cancel ends the stream. The SDK's calls take no context except for the Writer's lifetime.
	cancel context.CancelFunc
	// durable is how many bytes the service has confirmed.
	durable atomic.Int64
}

// Create implements backends.Bucket. In a zonal bucket the object exists when it returns. If the response of a Create
// is lost, an empty object may remain, and its name is in use. In a regional bucket, Create is a no-op.
func (b *Bucket) Create(ctx context.Context, name string) (backends.Writer, error) {
	if err := backends.CheckName(name); err != nil {
		return nil, b.wrapError(ctx, "create", name, err)
	}
	if err := b.writers.Acquire(ctx, 1); err != nil {
		return nil, b.wrapError(ctx, "create", name, fmt.Errorf("limit of %d writers: %w", b.opts.MaxWriters, err))
	}
	w := &objstore.Writer{
		Caps:      b.Caps(),
		WrapError: func(ctx context.Context, err error) error { return b.wrapError(ctx, "append", name, err) },
	}
	if !b.zonal {
		w.Store = func(ctx context.Context, p []byte, crc uint32, _ int64) error { return b.put(ctx, name, p, crc) }
		w.Release = func(context.Context, bool) error { b.writers.Release(1); return nil }
		return w, nil
	}
	stream, err := b.create(ctx, name)
	if err != nil {
		b.writers.Release(1)
		return nil, b.wrapError(ctx, "create", name, err)
	}
	w.Store, w.Release = stream.append, stream.close
	return w, nil
}

func (b *Bucket) create(ctx context.Context, name string) (*writer, error) {
	streamCtx, cancel := context.WithCancel(context.Background())
	w := &writer{bucket: b, name: name, cancel: cancel}
	w.sdk = b.writes.Object(b.object(name)).If(storage.Conditions{DoesNotExist: true}).NewWriter(streamCtx)
	w.sdk.Append = true
	w.sdk.FinalizeOnClose = false
	w.sdk.ContentType = contentType
	// No buffer: the SDK sends the caller's bytes without a copy and flushes with the last message. Write returns when the
	// service has them. If a stream breaks, the SDK sends the same bytes again, which is fine because they never
	// change.
	w.sdk.ChunkSize = 0
	// The ctx of each call is its deadline. The SDK's own timeout would retry a slow create, which would then
	// fail with ErrExists whenever the service is slow.
	w.sdk.ChunkTransferTimeout = 0
	w.sdk.ProgressFunc = w.durable.Store
	err := w.call(ctx, func() error {
		_, err := w.sdk.Flush()
		return err
	})
	if err == nil {
		return w, nil
	}
	w.release()
	if isAlreadyExists(err) {
		err = fmt.Errorf("%w: %w", backends.ErrExists, err)
	}
	return nil, err
}

// call runs a function that takes no context, and cancels the stream when ctx is done.
func (w *writer) call(ctx context.Context, call func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, w.cancel)
	err := call()
	if !stop() {
		return errors.Join(ctx.Err(), err)
	}
	return err
}

func (w *writer) append(ctx context.Context, p []byte, _ uint32, off int64) error {
	want := off + int64(len(p))
	if err := w.call(ctx, func() error { return w.write(p, want) }); err != nil {
		return err
	}
	if got := w.durable.Load(); got != want {
		return fmt.Errorf("the object has %d bytes, should have %d", got, want)
	}
	return nil
}

func (w *writer) write(p []byte, want int64) error {
	if _, err := w.sdk.Write(p); err != nil {
		return err
	}
	if w.durable.Load() == want {
		return nil
	}
	_, err := w.sdk.Flush()
	return err
}

// close ends the stream. If it ends cleanly, the object's metadata is updated sooner; nothing depends on that.
func (w *writer) close(ctx context.Context, failed bool) error {
	defer w.bucket.writers.Release(1)
	defer w.release()
	if failed {
		return nil
	}
	if err := w.call(ctx, w.sdk.Close); err != nil {
		return w.bucket.wrapError(ctx, "close", w.name, err)
	}
	return nil
}

// release ends the stream and waits for the SDK's goroutines, which end at once.
func (w *writer) release() {
	w.cancel()
	_ = w.sdk.Close() // This fails because the stream's context is done.
}
