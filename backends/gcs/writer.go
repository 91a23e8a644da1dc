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

// zonalWriter appends to an object of a zonal bucket.
type zonalWriter struct {
	bucket *Bucket
	name   string
	sdk    *storage.Writer
	// cancel ends the stream. It is the only way to interrupt the SDK's writer, whose methods take no context.
	cancel context.CancelFunc
	// durableBytes is how many bytes the service has confirmed.
	durableBytes atomic.Int64
}

// Create implements backends.Bucket. In a zonal bucket the object exists when it returns. If the response of a Create
// is lost, an empty object may remain, and its name is in use. In a regional bucket, Create is a no-op.
func (b *Bucket) Create(ctx context.Context, name string) (backends.Writer, error) {
	if err := backends.CheckName(name); err != nil {
		return nil, b.wrapError(ctx, "create", name, err)
	}
	if err := b.writerSlots.Acquire(ctx, 1); err != nil {
		return nil, b.wrapError(ctx, "create", name, fmt.Errorf("limit of %d writers: %w", b.opts.MaxWriters, err))
	}
	w := &objstore.Writer{
		Caps:      b.Caps(),
		WrapError: func(ctx context.Context, err error) error { return b.wrapError(ctx, "append", name, err) },
	}
	if !b.isZonal {
		w.Store = func(ctx context.Context, p []byte, crc uint32, _ int64) error { return b.put(ctx, name, p, crc) }
		w.Release = func(context.Context, bool) error {
			b.writerSlots.Release(1)
			return nil
		}
		return w, nil
	}
	stream, err := b.openStream(ctx, name)
	if err != nil {
		b.writerSlots.Release(1)
		return nil, b.wrapError(ctx, "create", name, err)
	}
	w.Store = stream.append
	w.Release = stream.close
	return w, nil
}

// openStream creates an empty object in a zonal bucket, and waits until the service has confirmed it. The stream outlives
// ctx.
func (b *Bucket) openStream(ctx context.Context, name string) (*zonalWriter, error) {
	streamCtx, cancel := context.WithCancel(context.Background())
	w := &zonalWriter{bucket: b, name: name, cancel: cancel}
	w.sdk = b.writes.Object(b.fullName(name)).If(storage.Conditions{DoesNotExist: true}).NewWriter(streamCtx)
	w.sdk.Append = true
	w.sdk.FinalizeOnClose = false
	w.sdk.ContentType = contentType
	// Without chunks, the SDK sends the caller's bytes without a copy, and flushes with the last message. Write returns when
	// the service has the bytes. If a stream breaks, the SDK sends them again, which is safe because they never change.
	w.sdk.ChunkSize = 0
	// Each call has the deadline of its context instead. The SDK's own timeout would retry a slow create, which would then
	// fail with ErrExists whenever the service is slow.
	w.sdk.ChunkTransferTimeout = 0
	w.sdk.ProgressFunc = w.durableBytes.Store
	err := w.runUntilDone(ctx, func() error {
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

// runUntilDone runs a call of the SDK that takes no context. If ctx is done meanwhile, it cancels the stream, which makes
// the writer unusable.
func (w *zonalWriter) runUntilDone(ctx context.Context, call func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, w.cancel)
	err := call()
	wasInterrupted := !stop()
	if wasInterrupted {
		return errors.Join(ctx.Err(), err)
	}
	return err
}

// append writes p at the offset off, which is the object's current length.
func (w *zonalWriter) append(ctx context.Context, p []byte, _ uint32, off int64) error {
	want := off + int64(len(p))
	err := w.runUntilDone(ctx, func() error { return w.write(p, want) })
	if isSealed(err) {
		return fmt.Errorf("%w: %w", backends.ErrClosed, err)
	}
	if err != nil {
		return err
	}
	got := w.durableBytes.Load()
	if got != want {
		return fmt.Errorf("the object has %d bytes, should have %d", got, want)
	}
	return nil
}

// write sends p, and flushes unless the service has already confirmed that the object has want bytes.
func (w *zonalWriter) write(p []byte, want int64) error {
	if cause, hasEnded := w.streamEnd(); hasEnded {
		return fmt.Errorf("%w: the stream ended while it was idle: %s", backends.ErrClosed, cause)
	}
	if _, err := w.sdk.Write(p); err != nil {
		return err
	}
	if w.durableBytes.Load() == want {
		return nil
	}
	_, err := w.sdk.Flush()
	return err
}

// streamEnd reports whether the stream has ended for good, and why. It sends no request. The cause is only a text, because
// it is about the past: it must not tell a caller that access is denied now, for example.
func (w *zonalWriter) streamEnd() (cause string, hasEnded bool) {
	if _, err := w.sdk.Write(nil); err != nil {
		return err.Error(), true
	}
	return "", false
}

// close ends the stream, cleanly unless an append has failed. After a clean end, the service updates the object's metadata
// sooner, but nothing depends on that.
func (w *zonalWriter) close(ctx context.Context, failed bool) error {
	defer w.bucket.writerSlots.Release(1)
	defer w.release()
	if failed {
		return nil
	}
	err := w.runUntilDone(ctx, func() error {
		if _, hasEnded := w.streamEnd(); hasEnded {
			return nil
		}
		return w.sdk.Close()
	})
	if err != nil && !isSealed(err) {
		return w.bucket.wrapError(ctx, "close", w.name, err)
	}
	return nil
}

// release ends the stream and waits for the SDK's goroutines, which end at once.
func (w *zonalWriter) release() {
	w.cancel()
	_ = w.sdk.Close() // This fails because the stream's context is done.
}
