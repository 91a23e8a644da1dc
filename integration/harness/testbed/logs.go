package testbed

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/walbridge/walbridge/server/recordbatch"
)

// CompareLogs compares the record batches in two partitions' directories, from the first offset that both have: retention may have
// deleted more from one of them. It returns how many bytes are the same, and how many more a has at its end, which is negative if b has
// more. If the logs differ before that, it fails.
func CompareLogs(a, b string) (same, more int64, err error) {
	left, err := openSegments(a)
	if err != nil {
		return 0, 0, err
	}
	defer left.close()
	right, err := openSegments(b)
	if err != nil {
		return 0, 0, err
	}
	defer right.close()
	from := max(left.first, right.first)
	for {
		x, offset, err := left.next(from)
		y, offset2, err2 := right.next(from)
		if err := errors.Join(err, err2); err != nil {
			return same, 0, err
		}
		if len(x) == 0 || len(y) == 0 {
			return same, int64(len(x)) + left.rest - int64(len(y)) - right.rest, nil
		}
		if !bytes.Equal(x, y) {
			return same, 0, fmt.Errorf("wrong records: the logs differ at offset %d, where the other has %d", offset, offset2)
		}
		same += int64(len(x))
	}
}

// segments reads the record batches of a directory's segments.
type segments struct {
	// first is the offset at which the first segment begins.
	first int64
	files []*os.File
	in    *bufio.Reader
	batch []byte
	// rest is how many bytes come after the last batch that was read.
	rest int64
}

func openSegments(dir string) (*segments, error) {
	names, err := filepath.Glob(filepath.Join(dir, "*.log")) // sorted
	if err == nil && len(names) == 0 {
		err = errors.New("no segments in " + dir)
	}
	if err != nil {
		return nil, err
	}
	s := &segments{}
	if s.first, err = strconv.ParseInt(strings.TrimSuffix(filepath.Base(names[0]), ".log"), 10, 64); err != nil {
		return nil, err
	}
	var all []io.Reader
	for _, name := range names {
		f, err := os.Open(name)
		if err != nil {
			s.close()
			return nil, err
		}
		s.files = append(s.files, f)
		info, err := f.Stat()
		if err != nil {
			s.close()
			return nil, err
		}
		s.rest += info.Size()
		all = append(all, io.LimitReader(f, info.Size())) // A broker may be writing.
	}
	s.in = bufio.NewReaderSize(io.MultiReader(all...), 1<<20)
	return s, nil
}

// next returns the next batch that has offsets from there on, until the next call, and its first offset. It is empty at the end, which
// may be a part of a batch if the broker was killed.
func (s *segments) next(from int64) ([]byte, int64, error) {
	for {
		head, err := s.in.Peek(recordbatch.HeaderSize)
		if errors.Is(err, io.EOF) {
			return nil, 0, nil
		}
		if err != nil {
			return nil, 0, err
		}
		h, ok := recordbatch.Parse(head)
		if !ok {
			return nil, 0, fmt.Errorf("wrong records: no record batch %d bytes before the end of %s", s.rest, filepath.Dir(s.files[0].Name()))
		}
		if int64(h.Size) > s.rest {
			return nil, 0, nil
		}
		s.rest -= int64(h.Size)
		s.batch = slices.Grow(s.batch[:0], h.Size)[:h.Size]
		if _, err := io.ReadFull(s.in, s.batch); err != nil || h.LastOffset >= from {
			return s.batch, h.BaseOffset, err
		}
	}
}

func (s *segments) close() {
	for _, f := range s.files {
		_ = f.Close()
	}
}
