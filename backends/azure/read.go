package azure

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"

	"github.com/walbridge/walbridge/backends"
)

// ReadAt implements backends.Bucket. It does not verify a checksum: the daemon's frames have one.
func (b *Bucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	if err := b.readAt(ctx, name, p, off); err != nil {
		return b.wrapError(fmt.Sprintf("read %d bytes at %d of", len(p), off), name, err)
	}
	return nil
}

// readAt validates the arguments of ReadAt, and reads with retries.
func (b *Bucket) readAt(ctx context.Context, name string, p []byte, off int64) error {
	if err := backends.CheckName(name); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if off < 0 || off > math.MaxInt64-int64(len(p)) {
		return backends.ErrRange
	}
	object := b.client.NewBlobClient(b.blob(name))
	return do(ctx, func(ctx context.Context) error { return read(ctx, object, p, off) })
}

// read makes one attempt to fill p with the blob's bytes at off.
func read(ctx context.Context, object *blob.Client, p []byte, off int64) error {
	if len(p) == 0 { // HTTP cannot request an empty range.
		properties, err := object.GetProperties(ctx, nil)
		if err == nil && (properties.ContentLength == nil || *properties.ContentLength < off) {
			err = backends.ErrRange
		}
		return err
	}
	out, err := object.DownloadStream(ctx, &blob.DownloadStreamOptions{
		Range: blob.HTTPRange{Offset: off, Count: int64(len(p))},
	})
	if err != nil {
		return err
	}
	// If the service sends more than requested, closing early drops the connection.
	defer out.Body.Close()
	if out.ContentRange == nil {
		return errors.New("the response has no range")
	}
	var first, last, size int64
	parsed, _ := fmt.Sscanf(*out.ContentRange, "bytes %d-%d/%d", &first, &last, &size)
	if parsed != 3 || first != off {
		return fmt.Errorf("the response has the range %q, requested %d+%d", *out.ContentRange, off, len(p))
	}
	if size < off+int64(len(p)) {
		return fmt.Errorf("%w: the object has %d bytes", backends.ErrRange, size)
	}
	if n, err := io.ReadFull(out.Body, p); err != nil {
		return fmt.Errorf("the response was truncated after %d of %d bytes: %w", n, len(p), err)
	}
	return nil
}
