// Package segment verifies that a section of a log segment is the record batches that its entry describes.
package segment

import (
	"encoding/binary"
	"fmt"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/recordbatch"
)

// Check verifies that a section is exactly the record batches that its entry describes. The batches must
//
//   - be complete, have format v2, and have correct CRCs;
//   - have the leader epoch that the entry's epoch history has for them;
//   - have ascending offsets from base_offset to last_offset. Gaps are allowed, because log compaction leaves them.
//
// That covers every byte. A batch's prefix (base offset, length, leader epoch, format and CRC) is checked directly. The
// rest, called the body here, is covered by the batch's CRC.
//
// The bytes may come in pieces of any length, and are read once: the section's checksum is combined from the checksums
// of its batches. An entry that is not restorable does not describe its batches, so Check only computes its checksum.
type Check struct {
	entry *framev1.Entry
	// sectionCRC is the checksum of the bytes so far, except for the body of the current batch.
	sectionCRC uint32

	// batchStart is the position of the current batch in the section.
	batchStart int64
	// header has the bytes of the current batch's header that have been read.
	header [recordbatch.HeaderSize]byte
	// batchRead is the number of bytes of the current batch that have been read.
	batchRead int64
	// batchSize is the length of the current batch. It is known once the prefix has been read.
	batchSize int64
	// bodyCRC is the checksum of the current batch's body so far.
	bodyCRC uint32

	// nextOffset is the minimum base offset of the next batch.
	nextOffset int64
	// maxTimestamp is the largest timestamp of the complete batches, or -1.
	maxTimestamp int64
	// err is the first mismatch. The bytes after it are only added to sectionCRC.
	err error
}

// NewCheck returns a Check for the entry's section. The entry must be valid, see frame.Validate.
func NewCheck(entry *framev1.Entry) *Check {
	return &Check{entry: entry, nextOffset: entry.GetBaseOffset(), maxTimestamp: -1}
}

// Add adds the next bytes.
func (c *Check) Add(p []byte) {
	for len(p) > 0 && c.isChecking() {
		var consumed int
		if c.batchRead < recordbatch.AttributesAt {
			consumed = c.addToPrefix(p)
		} else {
			consumed = c.addToBody(p)
		}
		p = p[consumed:]
	}
	if len(p) > 0 {
		c.sectionCRC = backends.UpdateChecksum(c.sectionCRC, p)
	}
}

// addToPrefix consumes the bytes at the start of p that belong to the current batch's prefix, and returns their number.
func (c *Check) addToPrefix(p []byte) int {
	missing := recordbatch.AttributesAt - int(c.batchRead)
	part := p[:min(len(p), missing)]
	copy(c.header[c.batchRead:], part)
	c.sectionCRC = backends.UpdateChecksum(c.sectionCRC, part)
	c.batchRead += int64(len(part))
	if c.batchRead == recordbatch.AttributesAt {
		c.err = c.checkPrefix()
	}
	return len(part)
}

// addToBody consumes the bytes at the start of p that belong to the current batch's body, and returns their number.
func (c *Check) addToBody(p []byte) int {
	missing := c.batchSize - c.batchRead
	part := p[:min(int64(len(p)), missing)]
	if c.batchRead < recordbatch.HeaderSize {
		copy(c.header[c.batchRead:], part)
	}
	c.bodyCRC = backends.UpdateChecksum(c.bodyCRC, part)
	c.batchRead += int64(len(part))
	if c.batchRead == c.batchSize {
		c.err = c.endBatch()
	}
	return len(part)
}

// isChecking reports whether batches are still being checked.
func (c *Check) isChecking() bool { return c.err == nil && c.entry.GetRestorable() }

// checkPrefix checks the part of the current batch that its CRC does not cover, and sets batchSize.
func (c *Check) checkPrefix() error {
	h := &c.header
	c.batchSize = recordbatch.LogOverhead + int64(int32(binary.BigEndian.Uint32(h[recordbatch.LengthAt:])))
	base := int64(binary.BigEndian.Uint64(h[:]))
	epoch := int32(binary.BigEndian.Uint32(h[recordbatch.LeaderEpochAt:]))
	left := int64(c.entry.GetLength()) - c.batchStart
	switch {
	case h[recordbatch.MagicAt] != recordbatch.Magic:
		return fmt.Errorf("the record batch at byte %d has format v%d, not v%d",
			c.batchStart, h[recordbatch.MagicAt], recordbatch.Magic)
	case c.batchSize < recordbatch.HeaderSize || c.batchSize > left:
		return fmt.Errorf("the record batch at byte %d declares %d bytes, but %d are left", c.batchStart, c.batchSize, left)
	case base < c.nextOffset || (c.batchStart == 0 && base != c.nextOffset): // The first batch allows no gap.
		return fmt.Errorf("the record batch at byte %d starts at offset %d, not %d", c.batchStart, base, c.nextOffset)
	case !c.matchesEpochHistory(epoch):
		return fmt.Errorf("the record batch at offset %d has leader epoch %d, which contradicts the epoch history %v",
			base, epoch, c.entry.GetLineage())
	}
	return nil
}

// matchesEpochHistory reports whether the epoch history has this epoch for the section. If the section lies before the
// start of the history, any epoch that is older than the history's first epoch matches.
func (c *Check) matchesEpochHistory(epoch int32) bool {
	if want := frame.BatchEpoch(c.entry); want >= 0 {
		return epoch == want
	}
	return epoch < c.entry.GetLineage()[0].GetEpoch()
}

// endBatch checks a complete batch, and prepares for the next batch.
func (c *Check) endBatch() error {
	h := &c.header
	crc := c.bodyCRC
	c.advance()
	base := int64(binary.BigEndian.Uint64(h[:]))
	if want := binary.BigEndian.Uint32(h[recordbatch.CRCAt:]); crc != want {
		return fmt.Errorf("the record batch at offset %d has CRC-32C %08x, want %08x: %w", base, crc, want,
			backends.ErrChecksum)
	}
	delta := int32(binary.BigEndian.Uint32(h[recordbatch.LastOffsetDeltaAt:]))
	if delta < 0 {
		return fmt.Errorf("the record batch at offset %d ends before it starts, at %d", base, base+int64(delta))
	}
	c.nextOffset = base + int64(delta) + 1
	c.maxTimestamp = max(c.maxTimestamp, int64(binary.BigEndian.Uint64(h[recordbatch.MaxTimestampAt:])))
	return nil
}

// advance adds the checksum of the current batch's body to the section's checksum, and starts the next batch.
func (c *Check) advance() {
	if c.batchRead > recordbatch.AttributesAt {
		c.sectionCRC = frame.CombineChecksums(c.sectionCRC, c.bodyCRC, c.batchRead-recordbatch.AttributesAt)
	}
	c.batchStart += c.batchRead
	c.batchRead = 0
	c.bodyCRC = 0
}

// Finish returns the CRC-32C of the section, and an error if it does not match the entry. Otherwise it sets the entry's
// max_timestamp_ms to that of the batches.
func (c *Check) Finish() (crc uint32, err error) {
	start := c.batchStart
	truncated := c.batchRead > 0
	c.advance()
	switch {
	case !c.isChecking():
		return c.sectionCRC, c.err
	case truncated:
		return c.sectionCRC, fmt.Errorf("the record batch at byte %d is truncated", start)
	case c.nextOffset-1 != c.entry.GetLastOffset():
		return c.sectionCRC, fmt.Errorf("the record batches end at offset %d, not %d", c.nextOffset-1, c.entry.GetLastOffset())
	}
	c.entry.MaxTimestampMs = c.maxTimestamp
	return c.sectionCRC, nil
}
