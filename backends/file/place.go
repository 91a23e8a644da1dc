package file

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
)

// errElsewhere means that another file system is mounted at the bucket's path, or none: then this is the disk below the
// mount point, and the zone's objects must not go there.
var errElsewhere = errors.New("a different file system than at startup: remount the original, or restart the " +
"daemon if the change is intended")

// rootDir tracks the directory at a path. It follows a replacement on the same file system (rm -r, then mkdir), but not
// a change of file system.
type place struct {
	path string

	mu   sync.Mutex
	root *os.Root
	info os.FileInfo // of root
}

func openPlace(path string) (*place, error) {
	root, info, err := openRoot(path)
	if err != nil {
		return nil, err
	}
	return &place{path: path, root: root, info: info}, nil
}

func openRoot(path string) (*os.Root, os.FileInfo, error) {
	root, err := os.OpenRoot(path)
	if err != nil {
		return nil, nil, err
	}
	info, err := root.Stat(".")
	if err != nil {
		return nil, nil, errors.Join(err, root.Close())
	}
	return root, info, nil
}

// here returns the directory that is now at the path.
func (p *place) here() (*os.Root, error) {
	info, err := os.Stat(p.path)
	if err != nil {
		return nil, noPlace(err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if os.SameFile(info, p.info) {
		return p.root, nil
	}
	if !sameDevice(info, p.info) {
		return nil, fmt.Errorf("the bucket's directory is on %w", errElsewhere)
	}
	root, info, err := openRoot(p.path)
	if err != nil {
		return nil, noPlace(err)
	}
	p.root.Close() // Calls in progress continue.
	p.root, p.info = root, info
	return root, nil
}

// noPlace wraps an error about the bucket's directory. A missing directory must not look like a missing object.
func noPlace(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the bucket's directory does not exist: %v", err)
	}
	return fmt.Errorf("the bucket's directory: %w", err)
}

func (p *place) close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.root.Close()
}
