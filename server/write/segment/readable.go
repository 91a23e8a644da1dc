package segment

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"syscall"
)

// Readable returns an error if the daemon cannot read a log directory. It opens one segment per partition, since some
// may predate a change of the broker's umask.
func (l *Logs) Readable(logDir string) error {
	dir, err := l.openDir(logDir)
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }()
	partitions, err := fs.ReadDir(dir.FS(), ".")
	if err != nil {
		return err
	}
	for _, p := range partitions {
		if !p.IsDir() {
			continue
		}
		files, err := fs.ReadDir(dir.FS(), p.Name())
		for _, f := range files {
			if path.Ext(f.Name()) == ".log" {
				err = errors.Join(err, tryOpen(dir, path.Join(p.Name(), f.Name())))
				break
			}
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // The broker may have deleted it since.
			return err
		}
	}
	return nil
}

func tryOpen(dir *os.Root, segment string) error {
	f, err := dir.OpenFile(segment, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	return f.Close()
}
