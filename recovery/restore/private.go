package restore

import (
	"io/fs"
	"os"
	"path/filepath"
)

// The modes of [Writer.Private]. They are those of a file bucket.
const (
	privateDirMode  = 0o700
	privateFileMode = 0o600
)

// makeFilesPrivate restricts the files in a private directory to their owner, so that they stay private if they are moved or copied.
func makeFilesPrivate(root *os.Root, dir string) error {
	files, err := fs.ReadDir(root.FS(), dir)
	if err != nil {
		return err
	}
	for _, f := range files {
		if err := root.Chmod(filepath.Join(dir, f.Name()), privateFileMode); err != nil {
			return err
		}
	}
	return nil
}
