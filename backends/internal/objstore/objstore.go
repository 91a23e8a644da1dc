// Package objstore implements the parts of backends.Bucket and backends.Writer that do not depend on the store.
//
// A name identifies an object within a backends.Bucket. A key identifies it in the store, where the Bucket's objects may be
// below a root directory, the prefix in the bucket's URL.
package objstore

import (
	"context"
	"path"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
)

// Writer implements backends.Writer. It enforces Caps and checksums, and rejects Appends after an error or Close.
type Writer struct {
	Caps backends.Caps
	// StoreVerifies leaves the verification of checksums to Store.
	StoreVerifies bool
	// Store makes p durable at off, the object's length in bytes.
	Store func(ctx context.Context, p []byte, crc uint32, off int64) error
	// WrapError adds the object's name to the error of an Append.
	WrapError func(context.Context, error) error
	// Release, if set, is called by Close. failed reports whether an Append has failed.
	Release func(ctx context.Context, failed bool) error

	// appends counts the successful Appends.
	appends int
	// size is the object's length in bytes.
	size int64
	// closed is set by Close, and by a failed Append.
	closed bool
}

// Append implements backends.Writer.
func (w *Writer) Append(ctx context.Context, p []byte, crc uint32) error {
	err := w.checkAppend(ctx, p, crc)
	if err == nil {
		err = w.Store(ctx, p, crc, w.size)
	}
	if err != nil {
		w.closed = true
		return w.WrapError(ctx, err)
	}
	w.appends++
	w.size += int64(len(p))
	return nil
}

// checkAppend returns the error of an Append that must not reach the store.
func (w *Writer) checkAppend(ctx context.Context, p []byte, crc uint32) error {
	switch {
	case w.closed:
		return backends.ErrClosed
	case w.appends >= w.Caps.Appends:
		return backends.ErrTooMany
	case int64(len(p)) > w.Caps.MaxAppend:
		return backends.ErrTooLarge
	case !w.StoreVerifies && backends.Checksum(p) != crc:
		return backends.ErrChecksum
	default:
		return ctx.Err()
	}
}

// Close implements backends.Writer.
func (w *Writer) Close(ctx context.Context) error {
	failed := w.closed
	w.closed = true
	if w.Release == nil {
		return nil
	}
	return w.Release(ctx, failed)
}

// parallelDeletes is how many objects DeleteEach deletes in parallel.
const parallelDeletes = 16

// DeleteEach implements Bucket.Delete with one request per object. After the first failure it starts no more deletes,
// but does not cancel those in progress. wrap adds the object's name to an error.
func DeleteEach(
	ctx context.Context, names []string, remove func(context.Context, string) error, wrap func(string, error) error,
) (deleted []string, err error) {
	for _, name := range names {
		if err := backends.CheckName(name); err != nil {
			return nil, wrap(name, err)
		}
	}
	var mu sync.Mutex
	// untilFailure is canceled by the first failure. The deletes use ctx instead, so that they run to their end.
	group, untilFailure := errgroup.WithContext(ctx)
	group.SetLimit(parallelDeletes)
	for _, name := range names {
		group.Go(func() error {
			if err := untilFailure.Err(); err != nil {
				return wrap(name, err)
			}
			if err := remove(ctx, name); err != nil {
				return wrap(name, err)
			}
			mu.Lock()
			defer mu.Unlock()
			deleted = append(deleted, name)
			return nil
		})
	}
	err = group.Wait()
	return deleted, err
}

// DirPrefix returns the prefix of the keys below dir, in a bucket whose objects are in the directory root. Both may be
// empty.
func DirPrefix(root, dir string) string {
	if key := path.Join(root, dir); key != "" {
		return key + "/"
	}
	return ""
}

// Name returns the name of the object with this key. It reports whether the key is below the directory root, and the name
// is valid.
func Name(root, key string) (string, bool) {
	name, ok := strings.CutPrefix(key, DirPrefix(root, ""))
	return name, ok && backends.CheckName(name) == nil
}

// Overlaps reports whether a key that starts with prefix can be below the directory root.
func Overlaps(root, prefix string) bool {
	dir := DirPrefix(root, "")
	return strings.HasPrefix(prefix, dir) || strings.HasPrefix(dir, prefix)
}
