package restore

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"

	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/recordbatch"
)

// segments writes a partition's segment files. A file has its own name only when it is whole and on disk, so that an
// interrupted run can go on after the last one.
type segments struct {
	dir string
	// max is the topic's segment.bytes.
	max int64
	// next is the offset after the last batch, written are all that the files have, and bytes their length.
	next    int64
	written storedlog.Ranges
	bytes   int64
	// epochs are the leader epochs of the batches, with their first offsets.
	epochs []storedlog.Epoch
	// open are the first offsets of the transactions without an end, by producer.
	open map[int64]int64

	file *os.File
	out  *bufio.Writer
	base int64
	size int64
}

// partial is what the name of a file ends with that is not whole.
const partial = ".partial"

// openSegments goes on after the segments that the directory has.
func openSegments(dir string, max int64) (*segments, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	s := &segments{dir: dir, max: max, open: map[int64]int64{}}
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, f := range files { // Sorted by name, and so by offset.
		path := filepath.Join(dir, f.Name())
		switch filepath.Ext(path) {
		case partial:
			err = os.Remove(path)
		case ".log":
			err = s.add(path)
		}
		if err != nil {
			return nil, err
		}
	}
	return s, nil
}

// add notes what a segment file has.
func (s *segments) add(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	head := make([]byte, recordbatch.HeaderSize)
	for at := int64(0); ; {
		if _, err := f.ReadAt(head, at); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		h, ok := recordbatch.Parse(head)
		if !ok {
			return fmt.Errorf("%s has no record batch at %d: delete the directory %s and retry", path, at, s.dir)
		}
		s.wrote(head, h)
		at += int64(h.Size)
	}
}

// wrote takes note of a batch, of which it needs only the header.
func (s *segments) wrote(batch []byte, h recordbatch.Header) {
	s.next, s.bytes = h.LastOffset+1, s.bytes+int64(h.Size)
	s.written = s.written.Add(storedlog.Range{First: h.BaseOffset, Last: h.LastOffset})
	if n := len(s.epochs); n == 0 || s.epochs[n-1].Epoch != h.LeaderEpoch {
		s.epochs = append(s.epochs, storedlog.Epoch{Epoch: h.LeaderEpoch, Start: h.BaseOffset})
	}
	producer, ends, ok := recordbatch.Transaction(batch)
	_, begun := s.open[producer]
	switch {
	case ok && ends:
		delete(s.open, producer)
	case ok && !begun:
		s.open[producer] = h.BaseOffset
	}
}

func (s *segments) append(batch []byte, h recordbatch.Header) error {
	// Kafka counts offsets within a segment with an int32.
	if s.file != nil && (s.size+int64(len(batch)) > s.max || h.LastOffset-s.base > math.MaxInt32) {
		if err := s.finish(); err != nil {
			return err
		}
	}
	if s.file == nil {
		if err := s.begin(h.BaseOffset); err != nil {
			return err
		}
	}
	s.wrote(batch, h)
	s.size += int64(len(batch))
	_, err := s.out.Write(batch)
	return err
}

func (s *segments) path() string { return filepath.Join(s.dir, fmt.Sprintf("%020d.log", s.base)) }

func (s *segments) begin(offset int64) (err error) {
	s.base, s.size = offset, 0
	if s.file, err = os.Create(s.path() + partial); err == nil {
		s.out = bufio.NewWriterSize(s.file, 128<<10)
	}
	return err
}

// finish makes the current segment whole, if there is one.
func (s *segments) finish() error {
	if s.file == nil {
		return nil
	}
	err := errors.Join(s.out.Flush(), s.file.Sync(), s.file.Close())
	s.file = nil
	if err != nil {
		return err
	}
	return os.Rename(s.path()+partial, s.path())
}

// abandon leaves a partial segment for the next run to replace.
func (s *segments) abandon() {
	if s.file != nil {
		_ = s.file.Close() // It is not whole anyway.
		s.file = nil
	}
}

// syncDir makes the names in a directory durable.
func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// writeFile writes a small file durably, or not at all.
func writeFile(path, content string) error {
	f, err := os.Create(path + partial)
	if err != nil {
		return err
	}
	_, err = f.WriteString(content)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(path+partial, path)
}
