package file

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"

	"github.com/walbridge/walbridge/backends"
)

// sentinels maps system errors to those of package backends.
var sentinels = []struct{ system, contract error }{
	{fs.ErrExist, backends.ErrExists},
	{fs.ErrNotExist, backends.ErrNotFound},
	{fs.ErrPermission, backends.ErrDenied},
	{syscall.EROFS, backends.ErrDenied},
	{syscall.ENAMETOOLONG, backends.ErrName}, // each part of a name has at most 255 bytes
}

// wrapError adds the operation, the file and the sentinel to err.
func (b *Bucket) wrapError(op, name string, err error) error {
	where := fmt.Sprintf("file: %s %s", op, filepath.Join(b.rootDir.path, name))
	if path, ok := err.(*fs.PathError); ok { //nolint:errorlint // Unwrapping deeper would drop context.
		err = path.Err // its path is already in the message
	}
	for _, s := range sentinels {
		if errors.Is(err, s.system) {
			return fmt.Errorf("%s: %w: %w", where, s.contract, err)
		}
	}
	return fmt.Errorf("%s: %w", where, err)
}

// isNotExist reports whether err means that the path does not exist. A parent directory may be missing, or may be a file.
func isNotExist(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}
