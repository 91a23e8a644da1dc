package frame

import (
	"bytes"
	"errors"
	"fmt"
	"iter"

	"github.com/walbridge/walbridge/backends"
)

// ReadFunc fills p with an object's bytes from off, like backends.Bucket.ReadAt. It fails with backends.ErrRange beyond
// the end of the object. valid, if not nil, returns an error for corrupt bytes, so that a quorum reader can try another
// bucket. A single-bucket reader may ignore valid, because Scan verifies the bytes again. If valid is nil, Scan only
// checks that the bytes exist, and ignores p.
type ReadFunc func(p []byte, off int64, valid func(p []byte) error) error

// Depth is how much of an object Scan reads.
type Depth int

const (
	// IndexOnly reads and verifies headers and indexes, and only checks that the sections exist.
	IndexOnly Depth = iota
	// Whole reads and verifies everything.
	Whole
)

// Scanned is a frame with its position in the object.
type Scanned struct {
	Position int64
	*Frame
}

// Scan yields the frames of one object in order. An object of length 0 has no frames: it was pre-warmed and never used.
// Scan ends at the first error, which is an error of read, a *CorruptError with the object's name, or ErrVersion. The
// frames before the error are valid, but there is no way to find the frames after it.
//
// Scan reads each frame with three calls, and finds the end of the object with two more. If each call is a request,
// read should use a buffer. Scan allocates no memory for bytes that do not exist.
func Scan(object string, read ReadFunc, depth Depth) iter.Seq2[Scanned, error] {
	return func(yield func(Scanned, error) bool) {
		s := scanner{object: object, read: read, depth: depth, head: make([]byte, HeaderSize)}
		var position int64
		for {
			f, err := s.frame(position)
			if err != nil {
				yield(Scanned{}, s.locate(err, position))
				return
			}
			if f == nil || !yield(Scanned{Position: position, Frame: f}, nil) {
				return
			}
			position += f.Size()
		}
	}
}

// scanner reads the frames of one object for Scan.
type scanner struct {
	object string
	read   ReadFunc
	depth  Depth
	// head holds the encoded header of the current frame.
	head []byte
}

// frame returns the frame at position, or nil if the object ends there.
func (s *scanner) frame(position int64) (*Frame, error) {
	h, err := s.header(position)
	if h == nil || err != nil {
		return nil, err
	}
	// Check that the frame exists before allocating memory for it.
	lastByte := position + h.Size() - 1
	err = s.read(make([]byte, 1), lastByte, nil)
	switch {
	case errors.Is(err, backends.ErrRange):
		return nil, truncated(HeaderSize, "the object ends before the frame of %d bytes does", h.Size())
	case err != nil:
		return nil, err
	}
	length := h.IndexEnd()
	decode := DecodeIndex
	valid := h.verifyIndex
	if s.depth == Whole {
		length = h.Size()
		decode = Decode
		valid = func(rest []byte) error {
			_, decodeErr := Decode(append(bytes.Clone(s.head), rest...))
			return decodeErr
		}
	}
	b := make([]byte, length)
	copy(b, s.head)
	err = s.read(b[HeaderSize:], position+HeaderSize, valid)
	switch {
	case errors.Is(err, backends.ErrRange): // A power loss can leave the header in one replica, and the frame's length in zeros in another.
		return nil, truncated(HeaderSize, "no replica has the whole frame of %d bytes", h.Size())
	case err != nil:
		return nil, err
	}
	return decode(b)
}

// header reads the header at position into head. It returns nil if the object ends there.
func (s *scanner) header(position int64) (*Header, error) {
	err := s.read(s.head, position, func(head []byte) error {
		_, err := DecodeHeader(head)
		return err
	})
	if errors.Is(err, backends.ErrRange) {
		// Distinguish the end of the object from a partial header.
		err = s.read(s.head[:1], position, nil)
		if errors.Is(err, backends.ErrRange) {
			return nil, nil
		}
		if err == nil {
			return nil, truncated(0, "the object ends within a header")
		}
	}
	if err != nil {
		return nil, err
	}
	h, err := DecodeHeader(s.head)
	return &h, err
}

// locate adds the object and the position of the frame to err.
func (s *scanner) locate(err error, position int64) error {
	if c, ok := errors.AsType[*CorruptError](err); ok {
		c.Object = s.object
		c.Offset += position
		return c
	}
	return fmt.Errorf("object %s: frame at offset %d: %w", s.object, position, err)
}
