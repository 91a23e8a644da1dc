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

	"github.com/walbridge/walbridge/server/format/recordbatch"
)

// CompareLogs compares the record batches in two partition directories, starting at the higher of their first offsets.
// It returns the number of matching bytes and the length of a's extra tail, which is negative if b is longer. It fails
// if the logs diverge.
func CompareLogs(a, b string) (matched, extra int64, err error) {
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
			return matched, 0, err
		}
		if len(x) == 0 || len(y) == 0 {
			return matched, int64(len(x)) + left.remaining - int64(len(y)) - right.remaining, nil
		}
		if !bytes.Equal(x, y) {
			return matched, 0, fmt.Errorf("the logs diverge in the batches at offsets %d and %d", offset, offset2)
		}
		matched += int64(len(x))
	}
}

// segments reads the record batches of a directory's segments.
type segments struct {
	// first is the base offset of the first segment.
	first int64
	files []*os.File
	in    *bufio.Reader
	batch []byte
	// remaining is the number of unread bytes.
	remaining int64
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
		s.remaining += info.Size()
		all = append(all, io.LimitReader(f, info.Size())) // A broker may be writing.
	}
	s.in = bufio.NewReaderSize(io.MultiReader(all...), 1<<20)
	return s, nil
}

// next returns the next batch that ends at or after from, and its base offset. The batch is valid until the next call.
// It is empty at the end of the log, and a torn final batch is ignored.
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
			return nil, 0, fmt.Errorf("no record batch %d bytes before the end of %s", s.remaining, filepath.Dir(s.files[0].Name()))
		}
		if int64(h.Size) > s.remaining {
			return nil, 0, nil
		}
		s.remaining -= int64(h.Size)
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
