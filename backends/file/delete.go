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
		batch := sameDir(names[len(deleted):])
		deleteBatch := func() error { return b.deleteIn(path.Dir(batch[0]), batch) }
		if err := detachErr(ctx, b.otherSlots, deleteBatch); err != nil {
			return deleted, b.wrapError("delete", batch[0], err)
		}
		deleted = append(deleted, batch...)
	}
	return deleted, nil
}

// sameDir returns the longest prefix of names in which all names have the same directory.
func sameDir(names []string) []string {
	for i, name := range names {
		if path.Dir(name) != path.Dir(names[0]) {
			return names[:i]
		}
	}
	return names
}

// deleteIn durably deletes names, which are all in the directory dir. Names that are not objects count as deleted.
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
	dirInfo, err := d.Stat()
	if err != nil {
		return err
	}
	if !dirInfo.IsDir() {
		return nil // dir is an object, so no objects exist below it.
	}
	for _, name := range names {
		err := unlinkat(d, name, 0) // never removes a directory
		if err == nil || isNotExist(err) {
			continue
		}
		if info, statErr := root.Lstat(name); statErr == nil && info.IsDir() {
			continue // A directory is not an object.
		}
		return err
	}
	if err := b.sync(d); err != nil {
		return err
	}
	prune(root, dir)
	return nil
}

// prune removes dir and its parents while they are empty. It is safe during a concurrent Create: either the new file
// already keeps its directory from being removed, or Create makes the directory again.
func prune(root *os.Root, dir string) {
	for ; dir != "."; dir = path.Dir(dir) {
		parent, err := root.Open(path.Dir(dir))
		if err != nil {
			return
		}
		removeErr := unlinkat(parent, dir, unix.AT_REMOVEDIR)
		closeErr := parent.Close()
		if removeErr != nil || closeErr != nil {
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
	var callErr error
	err = conn.Control(func(fd uintptr) {
		callErr = call(int(fd))
		for errors.Is(callErr, unix.EINTR) {
			callErr = call(int(fd))
		}
	})
	return cmp.Or(err, callErr)
}
