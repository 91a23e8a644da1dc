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
	err := backends.CheckName(name)
	switch {
	case err != nil:
	case ctx.Err() != nil:
		err = ctx.Err()
	case off < 0 || off > math.MaxInt64-int64(len(p)):
		err = backends.ErrRange
	default:
		object := b.client.NewBlobClient(b.blob(name))
		err = do(ctx, func(ctx context.Context) error { return read(ctx, object, p, off) })
	}
	if err != nil {
		return b.wrapError(fmt.Sprintf("read %d bytes at %d of", len(p), off), name, err)
	}
	return nil
}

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
	var first, last, size int64
	if out.ContentRange == nil {
		return errors.New("the response has no range")
	}
	if n, _ := fmt.Sscanf(*out.ContentRange, "bytes %d-%d/%d", &first, &last, &size); n != 3 || first != off {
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
