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

// Minimum sizes of valid messages. A relayed entry is the smallest: topic id, relayed flag, and the fixed-size fields
// position and length. Leader epochs after the first of the epoch history have two fields that are not 0.
const (
	minEntry      = (2 + idSize) + 5 + 6 + 3
	minEpochStart = 2 + 2
)

// checkShape rejects an index with messages that are too short to be valid, before it is unmarshaled. An empty message
// takes two bytes here and a hundred times as much memory, and a hostile index may have millions of them.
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

// forEachMessage calls visit for every message in field want of the message b.
func forEachMessage(b []byte, want protowire.Number, visit func(i int, message []byte) error) error {
	for i := 0; len(b) > 0; {
		field, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return protowire.ParseError(n)
		}
		b = b[n:]
		if n = protowire.ConsumeFieldValue(field, kind, b); n < 0 {
			return protowire.ParseError(n)
		}
		if field == want && kind == protowire.BytesType {
			message, _ := protowire.ConsumeBytes(b)
			if err := visit(i, message); err != nil {
				return err
			}
			i++
		}
		b = b[n:]
	}
	return nil
}
