package file

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path"

	"golang.org/x/sys/unix"

	"github.com/walbridge/walbridge/backends"
)

// Delete implements backends.Bucket. It deletes directory by directory and confirms names after their directory is
// synced, so that they do not reappear after a crash. It removes directories that become empty.
func (b *Bucket) Delete(ctx context.Context, names []string) ([]string, error) {
	for _, name := range names {
		if err := backends.CheckName(name); err != nil {
			return nil, b.wrapError("delete", name, err)
		}
	}
	var deleted []string
	for len(deleted) < len(names) {
		some := sameDir(names[len(deleted):])
		if err := detachErr(ctx, b.otherSlots, func() error { return b.deleteIn(path.Dir(some[0]), some) }); err != nil {
			return deleted, b.wrapError("delete", some[0], err)
		}
		deleted = append(deleted, some...)
	}
	return deleted, nil
}

// sameDir returns the first names that are in the same directory.
func sameDir(names []string) []string {
	for i, name := range names {
		if path.Dir(name) != path.Dir(names[0]) {
			return names[:i]
		}
	}
	return names
}

func (b *Bucket) deleteIn(dir string, names []string) error {
	root, err := b.rootDir.current()
	if err != nil {
		return err
	}
	d, err := root.Open(dir)
	if isNotExist(err) {
		return nil
	}
	if err != nil {
		return err
	}
	defer d.Close()
	if info, err := d.Stat(); err != nil || !info.IsDir() {
		return err // an object has no children
	}
	for _, name := range names {
		err := unlinkat(d, name, 0) // never removes a directory
		if err == nil || isNotExist(err) {
			continue
		}
		if info, err2 := root.Lstat(name); err2 == nil && info.IsDir() {
			continue // not an object
		}
		return err
	}
	if err := b.sync(d); err != nil {
		return err
	}
	prune(root, dir)
	return nil
}

// prune removes dir and its parents while they are empty. A concurrent Create makes them again, or keeps them if it
// already has its file there.
func prune(root *os.Root, dir string) {
	for ; dir != "."; dir = path.Dir(dir) {
		parent, err := root.Open(path.Dir(dir))
		if err != nil {
			return
		}
		if cmp.Or(unlinkat(parent, dir, unix.AT_REMOVEDIR), parent.Close()) != nil {
			return
		}
	}
}

// unlinkat removes the last part of name from dir.
func unlinkat(dir *os.File, name string, flags int) error {
	return control(dir, func(fd int) error { return unix.Unlinkat(fd, path.Base(name), flags) })
}

// control runs a system call on f's descriptor, and repeats it after EINTR.
func control(f *os.File, call func(fd int) error) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var callErr error = unix.EINTR
	err = conn.Control(func(fd uintptr) {
		for errors.Is(callErr, unix.EINTR) {
			callErr = call(int(fd))
		}
	})
	return cmp.Or(err, callErr)
}
