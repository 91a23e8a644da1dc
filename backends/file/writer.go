package file

import (
	"context"
	"os"

	"github.com/walbridge/walbridge/backends"
)

// writer implements backends.Writer.
type writer struct {
	bucket *Bucket
	root   *os.Root // where the file was created
	name   string
	file   *os.File
	info   os.FileInfo // detects that the file was replaced
	size   int64
	closed bool
}

func (w *writer) Append(ctx context.Context, p []byte, crc uint32) error {
	if err := w.append(ctx, p, crc); err != nil {
		w.closed = true
		return w.bucket.wrapError("append", w.name, err)
	}
	w.size += int64(len(p))
	return nil
}

func (w *writer) append(ctx context.Context, p []byte, crc uint32) error {
	switch {
	case w.closed:
		return backends.ErrClosed
	case int64(len(p)) > maxAppend:
		return backends.ErrTooLarge
	case backends.Checksum(p) != crc:
		return backends.ErrChecksum
	}
	off := w.size // The call may outlive this one, so it must not read fields of w that change.
	return detachErr(ctx, w.bucket.appends, func() error { return w.store(p, off) })
}

func (w *writer) store(p []byte, off int64) error {
	if _, err := w.file.WriteAt(p, off); err != nil {
		return err
	}
	if err := w.bucket.datasync(w.file); err != nil {
		return err
	}
	// The file or its directory was deleted: do not acknowledge unreadable data.
	root, err := w.bucket.rootDir.current()
	if err != nil {
		return err
	}
	if root != w.root {
		return backends.ErrNotFound
	}
	info, err := root.Lstat(w.name)
	if err != nil {
		return err
	}
	if !os.SameFile(info, w.info) {
		return backends.ErrNotFound
	}
	return nil
}

// Close closes the file even if ctx is done. An Append's system call that is still running keeps the file open until
// it returns. Close takes no slot, since it must always happen.
func (w *writer) Close(ctx context.Context) error {
	w.closed = true
	closed := make(chan error, 1)
	go func() { closed <- w.file.Close() }()
	var err error
	select {
	case err = <-closed:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return w.bucket.wrapError("close", w.name, err)
	}
	return nil
}
