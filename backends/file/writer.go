package file

import (
	"context"
	"os"

	"github.com/walbridge/walbridge/backends"
)

// writer appends to one file. Its fields do not change, because a system call may outlive its Append.
type writer struct {
	bucket *Bucket
	root   *os.Root // where the file was created
	name   string
	file   *os.File
	info   os.FileInfo // detects that the file was replaced
}

func (w *writer) append(ctx context.Context, p []byte, _ uint32, off int64) error {
	return detachErr(ctx, w.bucket.appends, func() error { return w.store(p, off) })
}

// store writes p at off and makes it durable. It fails if readers can no longer find the file under its name.
func (w *writer) store(p []byte, off int64) error {
	if _, err := w.file.WriteAt(p, off); err != nil {
		return err
	}
	if err := w.bucket.datasync(w.file); err != nil {
		return err
	}
	// Writes to an open file still succeed after it has been deleted or replaced. Do not acknowledge unreadable data.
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

// close closes the file even if ctx is done. An Append's system call that is still running keeps the file open until
// it returns. close takes no slot, since it must always happen.
func (w *writer) close(ctx context.Context, _ bool) error {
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
