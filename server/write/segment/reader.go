// Package segment reads sections of the broker's log from the broker's own segment files (ADR 5).
package segment

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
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
// The file stays open for a few seconds. If it no longer has the section, Read opens the path again.
func (r *Reader) Read(buf []byte, path string, position uint64, entry *framev1.Entry) ([]byte, error) {
	bytes := slices.Grow(buf[:0], int(entry.GetLength()))[:entry.GetLength()]
	if err := r.read(bytes, path, position, entry); err != nil {
		return nil, fmt.Errorf("%w: %s-%d, %d bytes at position %d of %.1000q: %w", ErrSource, entry.GetTopic(),
			entry.GetPartition(), entry.GetLength(), position, path, err)
	}
	return bytes, nil
}

func readSection(bytes []byte, f *os.File, position uint64, entry *framev1.Entry) error {
	if _, err := f.ReadAt(bytes, int64(position)); err != nil {
		return err
	}
	return check(bytes, entry)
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

func (r *Reader) read(bytes []byte, path string, position uint64, entry *framev1.Entry) error {
	if !filepath.IsAbs(path) || !strings.HasSuffix(path, ".log") {
		return errors.New("want the absolute path of a .log file")
	}
	if want := entry.GetTopic() + "-" + strconv.Itoa(int(entry.GetPartition())); filepath.Base(filepath.Dir(path)) != want {
		return fmt.Errorf("the partition's directory is %s", want)
	}
	key := fileKey{path, string(entry.GetTopicId()), entry.GetLeaderEpoch()}
	if f := r.logs.files.get(key); f != nil && readSection(bytes, f, position, entry) == nil {
		return nil
	}
	f, size, err := r.openSegment(path)
	if err != nil {
		return err
	}
	defer r.logs.files.put(key, f)
	if position > size || uint64(len(bytes)) > size-position {
		return fmt.Errorf("the file has only %d bytes", size)
	}
	return readSection(bytes, f, position, entry)
}

// openSegment opens a regular file in a log directory of the broker, and returns its size.
func (r *Reader) openSegment(path string) (*os.File, uint64, error) {
	partition := filepath.Dir(path)
	dir, err := r.dir(filepath.Dir(partition))
	if err != nil {
		return nil, 0, err
	}
	// Non-blocking, since the file may be a pipe.
	f, err := dir.OpenFile(filepath.Join(filepath.Base(partition), filepath.Base(path)), os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("not a regular file but %v", info.Mode())
	}
	if err != nil {
		_ = f.Close()
		return nil, 0, err
	}
	return f, uint64(info.Size()), nil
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
