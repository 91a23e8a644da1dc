package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/walbridge/walbridge/backends"
)

// ReadAt implements backends.Bucket. If it reads a whole object, it verifies the object's CRC-32C.
func (b *Bucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	if err := b.readAt(ctx, name, p, off); err != nil {
		return b.wrapError(fmt.Sprintf("read %d bytes at %d of", len(p), off), name, err)
	}
	return nil
}

func (b *Bucket) readAt(ctx context.Context, name string, p []byte, off int64) error {
	if err := backends.CheckName(name); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	overflows := off > math.MaxInt64-int64(len(p))
	if off < 0 || overflows {
		return backends.ErrRange
	}
	if len(p) == 0 {
		return b.checkOffset(ctx, name, off)
	}
	return b.doWithRetries(ctx, func(ctx context.Context) error { return b.get(ctx, name, p, off) })
}

// checkOffset checks that off is not beyond the object's end. It replaces the GET of an empty range, which HTTP cannot
// express.
func (b *Bucket) checkOffset(ctx context.Context, name string, off int64) error {
	key := b.key(name)
	return b.doWithRetries(ctx, func(ctx context.Context) error {
		head, err := b.client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &b.options.Bucket, Key: &key})
		switch {
		case httpStatus(err) == http.StatusNotFound:
			// The response to a HEAD has no error code, so only a GET tells whether the object is what is missing.
			return cmp.Or(b.get(ctx, name, make([]byte, 1), 0), err)
		case err != nil:
			return err
		case isPage(aws.ToString(head.ContentType)):
			return errPage
		case head.ETag == nil:
			return errNoETag
		case head.ContentLength == nil || *head.ContentLength < off:
			return backends.ErrRange
		}
		return nil
	})
}

// get fills p with one ranged GET. p must not be empty.
func (b *Bucket) get(ctx context.Context, name string, p []byte, off int64) error {
	last := off + int64(len(p)) - 1
	byteRange := fmt.Sprintf("bytes=%d-%d", off, last)
	response, err := b.client.GetObject(ctx, &s3.GetObjectInput{Bucket: &b.options.Bucket, Key: new(b.key(name)), Range: &byteRange})
	if err != nil {
		return err
	}
	// If a server sends more than requested, closing early drops the connection.
	defer response.Body.Close()
	if isPage(aws.ToString(response.ContentType)) {
		return errPage
	}
	objectSize, err := checkContentRange(aws.ToString(response.ContentRange), off, last)
	if err != nil {
		return err
	}
	if n, err := io.ReadFull(response.Body, p); err != nil {
		return fmt.Errorf("%w, after %d of %d bytes: %w", errTruncated, n, len(p), err)
	}
	if objectSize == int64(len(p)) {
		return verifyChecksum(response.Metadata[stampKey], p)
	}
	return nil
}

// checkContentRange checks that a Content-Range header covers the requested bytes from wantFirst to wantLast, inclusive.
// A server may send another range, or the whole object. It returns the size of the object in bytes.
func checkContentRange(header string, wantFirst, wantLast int64) (objectSize int64, err error) {
	if header == "" {
		return 0, errors.New("the store ignores ranges")
	}
	var first, last int64
	_, err = fmt.Sscanf(header, "bytes %d-%d/%d", &first, &last, &objectSize)
	if err != nil || first != wantFirst {
		return 0, fmt.Errorf("the response has range %q, requested %d-%d", header, wantFirst, wantLast)
	}
	if last < wantLast {
		return 0, fmt.Errorf("%w: the object has %d bytes", backends.ErrRange, objectSize)
	}
	return objectSize, nil
}

// verifyChecksum compares a whole object with the checksum in its stamp. It accepts an object that has no stamp.
func verifyChecksum(stamp string, content []byte) error {
	stored, hasChecksum := stampedChecksum(stamp)
	if !hasChecksum {
		return nil
	}
	computed := backends.Checksum(content)
	if computed != stored {
		return fmt.Errorf("%w: stored CRC-32C %08x, computed %08x", backends.ErrChecksum, stored, computed)
	}
	return nil
}
