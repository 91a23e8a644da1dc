package frame

import (
	"bytes"
	"cmp"
	"fmt"
	"math"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// Section is a run of record batches with the entry that describes it, before it has a position.
type Section struct {
	// Entry describes the section; its position is ignored.
	Entry *framev1.Entry
	// Chunks are the section's bytes, Entry.Length in total. The caller has verified them against Entry.Crc32C.
	Chunks [][]byte
}

// Size returns the length of the frame of these sections, or slightly more if their entries have fields that this
// version does not define. Size is additive: adding sections to any frame increases its size by
// Size(id, sections) - Size(id, nil). It fails with ErrTooLarge, and checks nothing else.
func Size(id Identity, sections []Section) (int64, error) {
	emptyIndex := &framev1.FrameIndex{ClusterId: id.ClusterID, BrokerId: id.BrokerID, Incarnation: id.Incarnation}
	indexBytes := proto.Size(emptyIndex)
	var dataBytes uint64
	for _, s := range sections {
		indexBytes += entryTagSize + protowire.SizeBytes(indexedSize(s.Entry))
		dataBytes += uint64(s.Entry.GetLength())
	}
	h, err := newHeader(len(sections), indexBytes, dataBytes)
	return h.Size(), err
}

// entryTagSize is the size of the tag before each entry in an index.
var entryTagSize = protowire.SizeTag((&framev1.FrameIndex{}).ProtoReflect().Descriptor().Fields().ByName("entries").Number())

// positionSize is the size of an entry's position, which is never 0 in an index.
var positionSize = proto.Size(&framev1.Entry{Position: 1})

// indexedSize returns the encoded size that an entry will have in an index, once it has a position.
func indexedSize(e *framev1.Entry) int {
	n := proto.Size(e)
	if e.GetPosition() == 0 {
		n += positionSize
	}
	return n
}

// Encode returns one frame with the sections, in order. It copies their bytes once, into one buffer of exactly the
// frame's size. It does not hash them again, but computes the frame's checksum from the entries' checksums. So if bytes
// have changed in memory since they were received, the first store that verifies the frame finds a wrong checksum.
//
// Encode does not change the sections' entries, but the returned index shares their IDs and leader epoch histories. It
// fails with ErrTooLarge, or with an *InvalidError if the identity, an entry, or the length of its chunks is invalid.
func Encode(id Identity, sections []Section) (*Frame, error) {
	f, head, err := encodeHead(id, sections)
	if err != nil {
		return nil, err
	}
	f.Bytes = bytes.Join(parts(head, sections), nil)
	return f, nil
}

// encodeHead returns a frame without its Bytes, and the frame's head: the encoded header and index.
func encodeHead(id Identity, sections []Section) (*Frame, []byte, error) {
	if err := cmp.Or(id.Validate(), ValidateSections(sections)); err != nil {
		return nil, nil, fmt.Errorf("encode frame: %w", err)
	}
	index := newIndex(id, sections)
	h, err := newHeader(len(index.Entries), proto.Size(index), dataLength(index))
	if err != nil {
		return nil, nil, fmt.Errorf("encode frame: %w", err)
	}
	assignPositions(index, h.IndexEnd())

	head := make([]byte, HeaderSize, h.IndexEnd())
	head, err = proto.MarshalOptions{Deterministic: true, UseCachedSize: true}.MarshalAppend(head, index)
	if err != nil {
		return nil, nil, fmt.Errorf("encode frame: marshal index: %w", err)
	}
	h.IndexCRC32C = backends.Checksum(head[HeaderSize:])
	h.append(head[:0]) // This fills the space that was left for the header.
	return &Frame{Header: h, Index: index, CRC32C: checksum(backends.Checksum(head), index)}, head, nil
}

// parts returns the byte slices of a frame in order.
func parts(head []byte, sections []Section) [][]byte {
	n := 1
	for _, s := range sections {
		n += len(s.Chunks)
	}
	all := append(make([][]byte, 0, n), head)
	for _, s := range sections {
		all = append(all, s.Chunks...)
	}
	return all
}

// ValidateSections returns an *InvalidError if there is no section, or an entry or the length of its chunks is invalid.
func ValidateSections(sections []Section) error {
	if len(sections) == 0 {
		return invalid("number of sections", "%d", 0, "1 or more")
	}
	for i, s := range sections {
		if err := Validate(s.Entry); err != nil {
			return fmt.Errorf("section %d of %d (%.300q-%d): %w",
				i, len(sections), s.Entry.GetTopic(), s.Entry.GetPartition(), err)
		}
		var n int64
		for _, c := range s.Chunks {
			n += int64(len(c))
		}
		if n != int64(s.Entry.Length) {
			return fmt.Errorf("section %d of %d (%s-%d): %w", i, len(sections), s.Entry.Topic, s.Entry.Partition,
				invalid("length", "%d", s.Entry.Length, fmt.Sprintf("that of the chunks, %d", n)))
		}
	}
	return nil
}

// newIndex returns the sections' index, with placeholder positions of the correct encoded size.
func newIndex(id Identity, sections []Section) *framev1.FrameIndex {
	entries := make([]framev1.Entry, len(sections))
	pointers := make([]*framev1.Entry, len(sections))
	for i, s := range sections {
		// Copied by hand: proto.Clone would take longer than copying the section.
		entries[i] = framev1.Entry{
			TopicId:        s.Entry.GetTopicId(),
			Topic:          s.Entry.GetTopic(),
			Partition:      s.Entry.GetPartition(),
			SegmentId:      s.Entry.GetSegmentId(),
			Restorable:     s.Entry.GetRestorable(),
			BrokerEpoch:    s.Entry.GetBrokerEpoch(),
			LeaderEpoch:    s.Entry.GetLeaderEpoch(),
			Lineage:        s.Entry.GetLineage(),
			BaseOffset:     s.Entry.GetBaseOffset(),
			LastOffset:     s.Entry.GetLastOffset(),
			MaxTimestampMs: s.Entry.GetMaxTimestampMs(),
			LogStartOffset: s.Entry.GetLogStartOffset(),
			LogDirId:       s.Entry.GetLogDirId(),
			SegmentBytes:   s.Entry.GetSegmentBytes(),
			Position:       math.MaxUint32,
			Length:         s.Entry.GetLength(),
			Crc32C:         s.Entry.GetCrc32C(),
			Relayed:        s.Entry.GetRelayed(),
			Encrypted:      s.Entry.GetEncrypted(),
			HighWatermark:  s.Entry.HighWatermark,
		}
		pointers[i] = &entries[i]
	}
	return &framev1.FrameIndex{
		ClusterId:   id.ClusterID,
		BrokerId:    id.BrokerID,
		Incarnation: id.Incarnation,
		Entries:     pointers,
	}
}

// newHeader returns a frame's header without the index's checksum, or ErrTooLarge. entries is used only in the error.
func newHeader(entries, indexBytes int, dataBytes uint64) (Header, error) {
	if indexBytes > MaxIndex {
		return Header{}, fmt.Errorf("index of %d entries and %d bytes, at most %d: %w",
			entries, indexBytes, MaxIndex, ErrTooLarge)
	}
	h := Header{IndexLength: uint32(indexBytes), DataLength: dataBytes}
	if size := h.Size(); size > MaxSize {
		return Header{}, fmt.Errorf("frame of %d entries and %d bytes, at most %d: %w",
			entries, size, MaxSize, ErrTooLarge)
	}
	return h, nil
}

// dataLength returns the total length of the entries' sections.
func dataLength(index *framev1.FrameIndex) uint64 {
	n := uint64(0)
	for _, e := range index.Entries {
		n += uint64(e.Length)
	}
	return n
}

// assignPositions sets the positions of the sections, back to back after an index that ends at position.
func assignPositions(index *framev1.FrameIndex, position int64) {
	for _, e := range index.Entries {
		e.Position = uint32(position)
		position += int64(e.Length)
	}
}

// checksum returns the frame's CRC-32C, given crc, the CRC-32C of its header and index.
func checksum(crc uint32, index *framev1.FrameIndex) uint32 {
	for _, e := range index.Entries {
		crc = CombineChecksums(crc, e.Crc32C, int64(e.Length))
	}
	return crc
}
