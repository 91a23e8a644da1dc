//go:build !unix

package file

import (
	"errors"
	"os"
)

// fsync makes a file durable; this platform cannot sync directories.
func fsync(f *os.File) error {
	if info, err := f.Stat(); err != nil || info.IsDir() {
		return err
	}
	return f.Sync()
}

// sameDevice reports whether two files are on the same file system. It is not known on this platform.
func sameDevice(_, _ os.FileInfo) bool { return true }

func unlink(root *os.Root, _ *os.File, name string) error {
	info, err := root.Lstat(name)
	if err != nil || info.IsDir() {
		return err
	}
	return root.Remove(name)
}

// rmdir is a no-op: this platform has no call that removes directories but never files.
func rmdir(*os.File, string) error { return errors.ErrUnsupported }
