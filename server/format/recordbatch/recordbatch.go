// Package recordbatch parses the headers of Kafka's record batches, format v2.
package recordbatch

import (
	"encoding/binary"
	"iter"
)

// Positions of fields, in bytes from the start of a batch.
const (
	LengthAt          = 8
	LeaderEpochAt     = 12
	MagicAt           = 16
	CRCAt             = 17
	AttributesAt      = 21 // The CRC covers everything from here on.
	LastOffsetDeltaAt = 23
	MaxTimestampAt    = 35
	ProducerIDAt      = 43
	// HeaderSize is the length of a batch's header, and so the minimum length of a batch.
	HeaderSize = 61

	// LogOverhead is the part of a batch that its length field does not count: base offset and length field.
	LogOverhead = 12
	// Magic is the format version.
	Magic = 2
)

// Header identifies a batch.
type Header struct {
	BaseOffset, LastOffset int64
	LeaderEpoch            int32
	Size                   int
	// CRC is the batch's CRC-32C. It covers everything except base offset, length, leader epoch and format.
	CRC uint32
}

// Parse parses the header at the start of b. It reports false if b has no complete header of format v2, or if the
// header is inconsistent. The batch may be longer than b.
func Parse(b []byte) (Header, bool) {
	if len(b) < HeaderSize || b[MagicAt] != Magic {
		return Header{}, false
	}
	h := Header{
		BaseOffset:  int64(binary.BigEndian.Uint64(b)),
		LeaderEpoch: int32(binary.BigEndian.Uint32(b[LeaderEpochAt:])),
		Size:        LogOverhead + int(int32(binary.BigEndian.Uint32(b[LengthAt:]))),
		CRC:         binary.BigEndian.Uint32(b[CRCAt:]),
	}
	delta := int32(binary.BigEndian.Uint32(b[LastOffsetDeltaAt:]))
	h.LastOffset = h.BaseOffset + int64(delta)
	return h, h.Size >= HeaderSize && h.BaseOffset >= 0 && delta >= 0 && h.LastOffset >= h.BaseOffset
}

// Transaction returns a batch's producer ID, whether it is a control batch (a commit or abort marker), and whether it
// is transactional. It reads only the header.
func Transaction(batch []byte) (producer int64, isControl, isTransactional bool) {
	const transactional, control = 1 << 4, 1 << 5
	attributes := binary.BigEndian.Uint16(batch[AttributesAt:])
	return int64(binary.BigEndian.Uint64(batch[ProducerIDAt:])), attributes&control != 0, attributes&transactional != 0
}

// All yields the complete batches at the start of b.
func All(b []byte) iter.Seq2[[]byte, Header] {
	return func(yield func([]byte, Header) bool) {
		for {
			h, ok := Parse(b)
			if !ok || h.Size > len(b) || !yield(b[:h.Size], h) {
				return
			}
			b = b[h.Size:]
		}
	}
}
