package restore

import (
	"bufio"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"

	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/format/recordbatch"
)

// segmentWriter writes a partition's segment files. A file gets its final name only after it is complete and synced, so
// an interrupted run can resume after the last one.
type segmentWriter struct {
	// root confines all files to the parent of dir, even if its owner has planted symbolic links.
	root  *os.Root
	dir   string
	files activeFiles
	// segmentBytes is the topic's segment.bytes.
	segmentBytes int64
	// next is the log end offset.
	next int64
	// written holds the offsets that all segments cover.
	written storedlog.Ranges
	// bytes is the size of all segments.
	bytes int64
	// epochs are the leader epochs of the batches, with their first offsets.
	epochs []storedlog.Epoch
	// openTransactions maps a producer ID to the first offset of its open transaction.
	openTransactions map[int64]int64

	// file is the active segment, or nil.
	file segmentFile
	out  *bufio.Writer
	// baseOffset is the first offset of the active segment.
	baseOffset int64
	// size is the size of the active segment in bytes.
	size int64
}

// partialSuffix marks incomplete files and directories.
const partialSuffix = ".partial"

// openSegments returns a writer that continues after the complete segments in dir.
func openSegments(root *os.Root, dir string, segmentBytes int64, active activeFiles) (*segmentWriter, error) {
	if err := root.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	s := &segmentWriter{root: root, dir: dir, files: active, segmentBytes: segmentBytes, openTransactions: map[int64]int64{}}
	files, err := fs.ReadDir(root.FS(), dir)
	if err != nil {
		return nil, err
	}
	for _, f := range files { // Sorted by name, and so by offset.
		path := filepath.Join(dir, f.Name())
		switch filepath.Ext(path) {
		case partialSuffix:
			err = root.Remove(path)
		case ".log":
			err = s.load(path)
		}
		if err != nil {
			return nil, err
		}
	}
	return s, nil
}

// errDamaged means that a file of an earlier run is not as it was written.
var errDamaged = errors.New("damaged segment file")

// load recovers the writer's state from an existing segment file. It verifies each batch, and fails with errDamaged.
func (s *segmentWriter) load(path string) error {
	f, err := s.root.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	file := bufio.NewReaderSize(f, maxBufferBytes)
	headerBytes := make([]byte, recordbatch.HeaderSize)
	for {
		_, err := io.ReadFull(file, headerBytes)
		if errors.Is(err, io.EOF) {
			return nil
		}
		header, isValid := recordbatch.Parse(headerBytes)
		if err != nil || !isValid || header.BaseOffset < s.next {
			return errDamaged
		}
		crc := crc32.New(castagnoli)
		_, _ = crc.Write(headerBytes[recordbatch.AttributesAt:]) // A hash returns no error.
		_, err = io.CopyN(crc, file, int64(header.Size-len(headerBytes)))
		if err != nil || crc.Sum32() != header.CRC {
			return errDamaged
		}
		s.track(headerBytes, header)
	}
}

// track updates the writer's state for a batch. The slice batch needs to contain only the batch's header.
func (s *segmentWriter) track(batch []byte, h recordbatch.Header) {
	s.next = h.LastOffset + 1
	s.bytes += int64(h.Size)
	s.written = s.written.Add(storedlog.Range{First: h.BaseOffset, Last: h.LastOffset})
	if len(s.epochs) == 0 || s.epochs[len(s.epochs)-1].Epoch != h.LeaderEpoch {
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

// append writes a batch, and starts a new segment first if the batch does not fit into the active segment.
func (s *segmentWriter) append(batch []byte, h recordbatch.Header) error {
	exceedsSize := s.size+int64(len(batch)) > s.segmentBytes
	exceedsOffsets := h.LastOffset-s.baseOffset > math.MaxInt32 // Kafka's relative offsets must fit in an int32.
	if s.file != nil && (exceedsSize || exceedsOffsets) {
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

// path returns the final name of the active segment.
func (s *segmentWriter) path() string {
	return filepath.Join(s.dir, fmt.Sprintf("%020d.log", s.baseOffset))
}

// roll creates a new active segment. The previous segment must be finished.
func (s *segmentWriter) roll(baseOffset int64) error {
	s.baseOffset = baseOffset
	s.size = 0
	file, err := s.files.create(s.root, s.path()+partialSuffix)
	if err != nil {
		return err
	}
	s.file = file
	s.out = bufio.NewWriterSize(file, s.files.bufferBytes)
	return nil
}

// finish syncs and renames the active segment, if any.
func (s *segmentWriter) finish() error {
	if s.file == nil {
		return nil
	}
	err := errors.Join(s.out.Flush(), s.file.Finish())
	s.file, s.out = nil, nil
	if err != nil {
		return err
	}
	return s.root.Rename(s.path()+partialSuffix, s.path())
}

// abort leaves a partial segment for the next run to replace.
func (s *segmentWriter) abort() {
	if s.file != nil {
		s.file.Abort()
		s.file = nil
	}
}

// syncDir makes the names in a directory durable.
func syncDir(root *os.Root, path string) error {
	dir, err := root.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// writeFile writes and syncs a small file atomically.
func writeFile(root *os.Root, path, content string) error {
	f, err := root.Create(path + partialSuffix)
	if err != nil {
		return err
	}
	_, err = f.WriteString(content)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return root.Rename(path+partialSuffix, path)
}
