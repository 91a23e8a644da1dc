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

// Check verifies that a section is exactly the record batches that its entry describes: complete batches of format v2
// with correct CRCs, with the leader epoch that the epoch history has for them, and with ascending offsets from
// base_offset to last_offset. (Gaps are allowed: log compaction leaves them.) That covers every byte:
// offsets, length, epoch and format are checked directly, everything else by the CRC.
//
// The bytes may come in pieces of any length, and are read once: the section's checksum is combined from those of its
// batches. An entry that is not restorable does not describe its batches; its bytes only get a checksum.
type Check struct {
	entry *framev1.Entry
	// crc is the section's checksum, up to the attributes of the current batch.
	crc uint32

	// The current batch: its position, its first bytes, how many bytes have been read and how many it has, and its own
	// checksum.
	start    int64
	header   [recordbatch.HeaderSize]byte
	at, size int64
	batchCRC uint32

	next         int64 // minimum offset of the next batch
	maxTimestamp int64
	err          error
}

// NewCheck returns a Check for the entry's section. The entry must be valid, see frame.Validate.
func NewCheck(entry *framev1.Entry) *Check {
	return &Check{entry: entry, next: entry.GetBaseOffset(), maxTimestamp: -1}
}

// Add adds the next bytes.
func (c *Check) Add(p []byte) {
	for len(p) > 0 && c.isChecking() {
		if c.at < recordbatch.AttributesAt {
			part := p[:min(len(p), recordbatch.AttributesAt-int(c.at))]
			copy(c.header[c.at:], part)
			c.crc = backends.UpdateChecksum(c.crc, part)
			c.at += int64(len(part))
			if p = p[len(part):]; c.at == recordbatch.AttributesAt {
				c.err = c.begin()
			}
			continue
		}
		part := p[:min(int64(len(p)), c.size-c.at)]
		if c.at < recordbatch.HeaderSize {
			copy(c.header[c.at:], part)
		}
		c.batchCRC = backends.UpdateChecksum(c.batchCRC, part)
		c.at += int64(len(part))
		if p = p[len(part):]; c.at == c.size {
			c.err = c.end()
		}
	}
	if len(p) > 0 {
		c.crc = backends.UpdateChecksum(c.crc, p)
	}
}

// isChecking reports whether batches are still being checked.
func (c *Check) isChecking() bool { return c.err == nil && c.entry.GetRestorable() }

// begin checks the part of a batch that its CRC does not cover.
func (c *Check) begin() error {
	h := &c.header
	c.size = recordbatch.LogOverhead + int64(int32(binary.BigEndian.Uint32(h[recordbatch.LengthAt:])))
	base := int64(binary.BigEndian.Uint64(h[:]))
	epoch := int32(binary.BigEndian.Uint32(h[recordbatch.LeaderEpochAt:]))
	left := int64(c.entry.GetLength()) - c.start
	switch {
	case h[recordbatch.MagicAt] != recordbatch.Magic:
		return fmt.Errorf("the record batch at byte %d has format v%d, not v%d",
			c.start, h[recordbatch.MagicAt], recordbatch.Magic)
	case c.size < recordbatch.HeaderSize || c.size > left:
		return fmt.Errorf("the record batch at byte %d declares %d bytes, but %d are left", c.start, c.size, left)
	case base < c.next || c.start == 0 && base != c.next:
		return fmt.Errorf("the record batch at byte %d starts at offset %d, not %d", c.start, base, c.next)
	case !c.matchesEpochHistory(epoch):
		return fmt.Errorf("the record batch at offset %d has leader epoch %d, which contradicts the epoch history %v",
			base, epoch, c.entry.GetLineage())
	}
	return nil
}

// matchesEpochHistory reports whether the epoch history has this epoch for the section. Batches before the epoch
// history are older.
func (c *Check) matchesEpochHistory(epoch int32) bool {
	if want := frame.BatchEpoch(c.entry); want >= 0 {
		return epoch == want
	}
	return epoch < c.entry.GetLineage()[0].GetEpoch()
}

// end checks a complete batch, and prepares for the next one.
func (c *Check) end() error {
	h, crc := &c.header, c.batchCRC
	c.join()
	base := int64(binary.BigEndian.Uint64(h[:]))
	if want := binary.BigEndian.Uint32(h[recordbatch.CRCAt:]); crc != want {
		return fmt.Errorf("the record batch at offset %d has CRC-32C %08x, want %08x: %w", base, crc, want,
			backends.ErrChecksum)
	}
	delta := int32(binary.BigEndian.Uint32(h[recordbatch.LastOffsetDeltaAt:]))
	if delta < 0 {
		return fmt.Errorf("the record batch at offset %d ends before it starts, at %d", base, base+int64(delta))
	}
	c.next = base + int64(delta) + 1
	c.maxTimestamp = max(c.maxTimestamp, int64(binary.BigEndian.Uint64(h[recordbatch.MaxTimestampAt:])))
	return nil
}

// join adds the batch's checksum to the section's checksum.
func (c *Check) join() {
	if c.at > recordbatch.AttributesAt {
		c.crc = frame.CombineChecksums(c.crc, c.batchCRC, c.at-recordbatch.AttributesAt)
	}
	c.start, c.at, c.batchCRC = c.start+c.at, 0, 0
}

// Finish returns the CRC-32C of the section, and an error if it does not match the entry. Otherwise it sets the entry's
// max_timestamp_ms to that of the batches.
func (c *Check) Finish() (crc uint32, err error) {
	start, truncated := c.start, c.at > 0
	c.join()
	switch {
	case !c.isChecking():
		return c.crc, c.err
	case truncated:
		return c.crc, fmt.Errorf("the record batch at byte %d is truncated", start)
	case c.next-1 != c.entry.GetLastOffset():
		return c.crc, fmt.Errorf("the record batches end at offset %d, not %d", c.next-1, c.entry.GetLastOffset())
	}
	c.entry.MaxTimestampMs = c.maxTimestamp
	return c.crc, nil
}
