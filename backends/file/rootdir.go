package file

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"syscall"
)

// errFileSystemChanged means that the bucket's file system was unmounted or replaced. Objects must not be written to
// the disk underneath the mount point.
var errFileSystemChanged = errors.New("a different file system than at startup: remount the original, or restart the " +
	"daemon if the change is intended")

// rootDir tracks the directory at a path. It follows a replacement on the same file system (rm -r, then mkdir), but not
// a change of file system.
type rootDir struct {
	path string

	mu   sync.Mutex
	root *os.Root
	info os.FileInfo // of root
}

func openRootDir(path string) (*rootDir, error) {
	root, err := os.OpenRoot(path)
	if err != nil {
		return nil, err
	}
	info, err := root.Stat(".")
	if err != nil {
		return nil, errors.Join(err, root.Close())
	}
	return &rootDir{path: path, root: root, info: info}, nil
}

// current returns the directory that is now at the path.
func (d *rootDir) current() (*os.Root, error) {
	info, err := os.Stat(d.path)
	if err != nil {
		return nil, rootDirError(err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if os.SameFile(info, d.info) {
		return d.root, nil
	}
	if info.Sys().(*syscall.Stat_t).Dev != d.info.Sys().(*syscall.Stat_t).Dev {
		return nil, fmt.Errorf("the bucket's directory is on %w", errFileSystemChanged)
	}
	next, err := openRootDir(d.path)
	if err != nil {
		return nil, rootDirError(err)
	}
	_ = d.root.Close() // Calls in progress continue.
	d.root, d.info = next.root, next.info
	return d.root, nil
}

// rootDirError wraps an error about the bucket's directory. A missing directory must not look like a missing object.
func rootDirError(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the bucket's directory does not exist: %v", err) //nolint:errorlint // Must not match ErrNotFound.
	}
	return fmt.Errorf("the bucket's directory: %w", err)
}

func (d *rootDir) close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.root.Close()
}
