package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"strconv"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/walbridge/walbridge/backends"
)

// ReadAt implements backends.Bucket. If it reads a whole object, it verifies the object's CRC-32C.
func (b *Bucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	err := backends.CheckName(name)
	switch {
	case err != nil:
	case ctx.Err() != nil:
		err = ctx.Err()
	case off < 0 || off > math.MaxInt64-int64(len(p)):
		err = backends.ErrRange
	case len(p) == 0:
		err = b.checkOffset(ctx, name, off)
	default:
		err = b.do(ctx, func(ctx context.Context) error { return b.get(ctx, name, p, off) })
	}
	if err != nil {
		return b.wrapError(fmt.Sprintf("read %d bytes at %d of", len(p), off), name, err)
	}
	return nil
}

// checkOffset checks that off is not beyond the object's end, for an empty range: HTTP cannot request one.
func (b *Bucket) checkOffset(ctx context.Context, name string, off int64) error {
	key := b.key(name)
	return b.do(ctx, func(ctx context.Context) error {
		head, err := b.client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &b.options.Bucket, Key: &key})
		if err != nil {
			return err
		}
		if head.ContentLength == nil || *head.ContentLength < off {
			return backends.ErrRange
		}
		return nil
	})
}

func (b *Bucket) get(ctx context.Context, name string, p []byte, off int64) error {
	last := off + int64(len(p)) - 1
	header := http.Header{"Range": {"bytes=" + strconv.FormatInt(off, 10) + "-" + strconv.FormatInt(last, 10)}}
	response, err := b.send(ctx, http.MethodGet, b.key(name), header, nil)
	if err != nil {
		return err
	}
	// If a server sends more than requested, closing early drops the connection.
	defer response.Body.Close()
	size, err := contentRange(response.Header.Get("Content-Range"), off, last)
	if err != nil {
		return err
	}
	if n, err := io.ReadFull(response.Body, p); err != nil {
		return fmt.Errorf("%w, after %d of %d bytes: %w", errShort, n, len(p), err)
	}
	if size == int64(len(p)) {
		return check(response.Header.Get(metadataPrefix+stampKey), p)
	}
	return nil
}

// contentRange checks that the response has the requested range, since a server may send another one or everything, and
// returns the object's size.
func contentRange(header string, off, last int64) (size int64, err error) {
	if header == "" {
		return 0, errors.New("the store ignores ranges")
	}
	var first, end int64
	if n, _ := fmt.Sscanf(header, "bytes %d-%d/%d", &first, &end, &size); n != 3 || first != off {
		return 0, fmt.Errorf("the response has range %q, requested %d-%d", header, off, last)
	}
	if end < last {
		return 0, fmt.Errorf("%w: the object has %d bytes", backends.ErrRange, size)
	}
	return size, nil
}

// check verifies a whole object, unless another program stored it.
func check(stamp string, p []byte) error {
	want, ok := stampedChecksum(stamp)
	if got := backends.Checksum(p); ok && got != want {
		return fmt.Errorf("%w: stored CRC-32C %08x, computed %08x", backends.ErrChecksum, want, got)
	}
	return nil
}
