// Package segment reads sections of the broker's log from the broker's own segment files (ADR 10).
package segment

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// ErrSource is returned if a file is unreadable, does not belong to the broker, or does not match the entry.
var ErrSource = errors.New("cannot read the section from the broker's file")

// Reader reads the sections of one upload. It keeps their log directories open, so that each is looked up once. Close
// it soon: an open directory prevents unmounting. It is not safe for concurrent use.
type Reader struct {
	logs *Logs
	open map[string]*os.Root
}

// Reader returns a Reader for one upload. The caller must close it.
func (l *Logs) Reader() *Reader { return &Reader{logs: l, open: map[string]*os.Root{}} }

// Close closes the directories.
func (r *Reader) Close() {
	for _, dir := range r.open {
		_ = dir.Close()
	}
}

// Read returns the bytes of a section: entry.Length bytes from position, in buf if it is large enough. It checks that
// they are exactly the record batches that the entry describes, see Check, and sets the entry's crc32c and
// max_timestamp_ms. Every error is ErrSource. It blocks only on the disk, which cannot be interrupted.
//
// The path must be <log directory>/<topic>-<partition>/<file>.log, with the entry's partition and a log directory of
// the broker. Symbolic links that lead out of the log directory are rejected.
//
// The file is opened every time: after a topic is deleted and created again, the same path is another file, whose
// batches may look the same.
func (r *Reader) Read(buf []byte, path string, position uint64, entry *framev1.Entry) ([]byte, error) {
	bytes, err := r.read(buf, path, position, entry)
	if err == nil {
		err = check(bytes, entry)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s-%d, %d bytes at position %d of %.1000q: %w", ErrSource, entry.GetTopic(),
			entry.GetPartition(), entry.GetLength(), position, path, err)
	}
	return bytes, nil
}

func check(bytes []byte, entry *framev1.Entry) error {
	if !entry.GetRestorable() {
		return errors.New("the entry does not describe its record batches")
	}
	c := NewCheck(entry)
	c.Add(bytes)
	crc, err := c.Finish()
	entry.Crc32C = crc
	return err
}

func (r *Reader) read(buf []byte, path string, position uint64, entry *framev1.Entry) ([]byte, error) {
	if !filepath.IsAbs(path) || !strings.HasSuffix(path, ".log") {
		return nil, errors.New("want the absolute path of a .log file")
	}
	partition := filepath.Dir(path)
	if want := fmt.Sprintf("%s-%d", entry.GetTopic(), entry.GetPartition()); filepath.Base(partition) != want {
		return nil, fmt.Errorf("the partition's directory is %s", want)
	}
	dir, err := r.dir(filepath.Dir(partition))
	if err != nil {
		return nil, err
	}
	// Non-blocking, since the file may be a pipe.
	name := filepath.Join(filepath.Base(partition), filepath.Base(path))
	f, err := dir.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("not a regular file but %v", info.Mode())
	}
	length := entry.GetLength()
	if size := uint64(info.Size()); position > size || uint64(length) > size-position {
		return nil, fmt.Errorf("the file has only %d bytes", size)
	}
	bytes := slices.Grow(buf[:0], int(length))[:length]
	if _, err := io.ReadFull(io.NewSectionReader(f, int64(position), int64(length)), bytes); err != nil {
		return nil, err
	}
	return bytes, nil
}

// dir returns a log directory of the broker, opened.
func (r *Reader) dir(path string) (*os.Root, error) {
	if dir := r.open[path]; dir != nil {
		return dir, nil
	}
	if len(r.open) == maxDirs {
		return nil, fmt.Errorf("the upload has sections from more than %d log directories", maxDirs)
	}
	dir, err := r.logs.openDir(path)
	if err != nil {
		return nil, err
	}
	r.open[path] = dir
	return dir, nil
}
