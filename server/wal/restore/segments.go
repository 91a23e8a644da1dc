package restore

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"

	"github.com/walbridge/walbridge/server/format/recordbatch"
	"github.com/walbridge/walbridge/server/wal/catalog/storedlog"
)

// segmentWriter writes a partition's segment files. A file gets its final name only after it is complete and synced, so
// an interrupted run can resume after the last one.
type segmentWriter struct {
	dir string
	// segmentBytes is the topic's segment.bytes.
	segmentBytes int64
	// next is the log end offset. written and bytes cover all segments.
	next    int64
	written storedlog.Ranges
	bytes   int64
	// epochs are the leader epochs of the batches, with their first offsets.
	epochs []storedlog.Epoch
	// openTransactions maps a producer ID to the first offset of its open transaction.
	openTransactions map[int64]int64

	file *os.File
	out  *bufio.Writer
	base int64
	size int64
}

// partialSuffix marks incomplete files and directories.
const partialSuffix = ".partial"

// openSegments returns a writer that continues after the complete segments in dir.
func openSegments(dir string, segmentBytes int64) (*segmentWriter, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	s := &segmentWriter{dir: dir, segmentBytes: segmentBytes, openTransactions: map[int64]int64{}}
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, f := range files { // Sorted by name, and so by offset.
		path := filepath.Join(dir, f.Name())
		switch filepath.Ext(path) {
		case partialSuffix:
			err = os.Remove(path)
		case ".log":
			err = s.load(path)
		}
		if err != nil {
			return nil, err
		}
	}
	return s, nil
}

// load recovers the writer's state from an existing segment file.
func (s *segmentWriter) load(path string) error {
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
		s.track(head, h)
		at += int64(h.Size)
	}
}

// track updates the state for a batch. It reads only the header.
func (s *segmentWriter) track(batch []byte, h recordbatch.Header) {
	s.next, s.bytes = h.LastOffset+1, s.bytes+int64(h.Size)
	s.written = s.written.Add(storedlog.Range{First: h.BaseOffset, Last: h.LastOffset})
	if n := len(s.epochs); n == 0 || s.epochs[n-1].Epoch != h.LeaderEpoch {
		s.epochs = append(s.epochs, storedlog.Epoch{Epoch: h.LeaderEpoch, Start: h.BaseOffset})
	}
	txn := recordbatch.ParseTransaction(batch)
	_, isOpen := s.openTransactions[txn.ProducerID]
	switch {
	case txn.IsTransactional && txn.IsControl:
		delete(s.openTransactions, txn.ProducerID)
	case txn.IsTransactional && !isOpen:
		s.openTransactions[txn.ProducerID] = h.BaseOffset
	}
}

func (s *segmentWriter) append(batch []byte, h recordbatch.Header) error {
	// Relative offsets within a segment must fit in an int32.
	if s.file != nil && (s.size+int64(len(batch)) > s.segmentBytes || h.LastOffset-s.base > math.MaxInt32) {
		if err := s.finish(); err != nil {
			return err
		}
	}
	if s.file == nil {
		if err := s.roll(h.BaseOffset); err != nil {
			return err
		}
	}
	s.track(batch, h)
	s.size += int64(len(batch))
	_, err := s.out.Write(batch)
	return err
}

func (s *segmentWriter) path() string { return filepath.Join(s.dir, fmt.Sprintf("%020d.log", s.base)) }

func (s *segmentWriter) roll(offset int64) (err error) {
	s.base, s.size = offset, 0
	if s.file, err = os.Create(s.path() + partialSuffix); err == nil {
		s.out = bufio.NewWriterSize(s.file, 128<<10)
	}
	return err
}

// finish syncs and renames the active segment, if any.
func (s *segmentWriter) finish() error {
	if s.file == nil {
		return nil
	}
	err := errors.Join(s.out.Flush(), s.file.Sync(), s.file.Close())
	s.file = nil
	if err != nil {
		return err
	}
	return os.Rename(s.path()+partialSuffix, s.path())
}

// abort leaves a partial segment for the next run to replace.
func (s *segmentWriter) abort() {
	if s.file != nil {
		_ = s.file.Close()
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

// writeFile writes and syncs a small file atomically.
func writeFile(path, content string) error {
	f, err := os.Create(path + partialSuffix)
	if err != nil {
		return err
	}
	_, err = f.WriteString(content)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(path+partialSuffix, path)
}
