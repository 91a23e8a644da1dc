package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/walbridge/walbridge/integration/harness/artifact"
)

// marker identifies a directory that the demo created and may therefore empty. It is also the lock file.
const marker = ".walbridge-demo"

// lockWorkDir creates and locks the work directory, and deletes the output of any previous run.
func lockWorkDir(dir string) (abs string, unlock func(), err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("work directory: %w", err)
		}
	}()
	if dir == "" {
		root, rootErr := artifact.Root()
		if rootErr != nil {
			return "", nil, rootErr
		}
		dir = filepath.Join(root, ".cache", "demo")
	}
	if abs, err = filepath.Abs(dir); err != nil {
		return "", nil, err
	}
	if err := os.MkdirAll(abs, 0o755); err != nil {
		return "", nil, err
	}
	entries, err := os.ReadDir(abs)
	if err != nil {
		return "", nil, err
	}
	hasMarker := slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == marker })
	if len(entries) > 0 && !hasMarker {
		return "", nil, fmt.Errorf("%s is not empty and was not created by the demo", abs)
	}
	lock, err := os.OpenFile(filepath.Join(abs, marker), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return "", nil, err
	}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = lock.Close()
		return "", nil, fmt.Errorf("%s is in use by another demo: %w", abs, err)
	}
	for _, e := range entries {
		if e.Name() != marker {
			err = errors.Join(err, os.RemoveAll(filepath.Join(abs, e.Name())))
		}
	}
	if err != nil {
		_ = lock.Close()
		return "", nil, err
	}
	return abs, func() { _ = lock.Close() }, nil
}
