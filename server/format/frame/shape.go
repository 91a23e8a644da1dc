package frame

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

// Field numbers of frame.proto.
const (
	fieldEntries = 4
	fieldLineage = 8
)

// The minimum encoded sizes of valid messages, in bytes.
const (
	// minEntry is the size of the smallest entry, a relayed one. Including their tags, its fields are the topic id, the
	// position (5 bytes), the length (6 bytes) and the relayed flag (3 bytes).
	minEntry = (2 + idSize) + 5 + 6 + 3
	// minEpochStart applies to every element of a lineage except the first. Their epochs and start offsets are not 0, so
	// each takes at least two bytes.
	minEpochStart = 2 + 2
)

// checkShape rejects an encoded index with messages that are too short to be valid, before it is unmarshaled. An empty
// message takes two bytes in the index but a hundred times as much memory, and a hostile index may have millions of
// them.
func checkShape(b []byte) error {
	return forEachMessage(b, fieldEntries, func(i int, entry []byte) error {
		if len(entry) < minEntry {
			return fmt.Errorf("entry %d: %d bytes, want at least %d", i, len(entry), minEntry)
		}
		return forEachMessage(entry, fieldLineage, func(j int, start []byte) error {
			if j > 0 && len(start) < minEpochStart {
				return fmt.Errorf("entry %d: lineage[%d]: %d bytes, want at least %d", i, j, len(start), minEpochStart)
			}
			return nil
		})
	})
}

// forEachMessage calls visit for each element of the repeated field want in the encoded message b.
func forEachMessage(b []byte, want protowire.Number, visit func(i int, message []byte) error) error {
	i := 0
	for len(b) > 0 {
		field, kind, tagLength := protowire.ConsumeTag(b)
		if tagLength < 0 {
			return protowire.ParseError(tagLength)
		}
		b = b[tagLength:]
		valueLength := protowire.ConsumeFieldValue(field, kind, b)
		if valueLength < 0 {
			return protowire.ParseError(valueLength)
		}
		if field == want && kind == protowire.BytesType {
			message, _ := protowire.ConsumeBytes(b)
			if err := visit(i, message); err != nil {
				return err
			}
			i++
		}
		b = b[valueLength:]
	}
	return nil
}
