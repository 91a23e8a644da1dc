package rpc

import (
	"fmt"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/segment"
)

// assembler splits the chunks of a copy into its sections, without copying them. It verifies each section against
// the sender's checksum and against its entry in the header.
type assembler struct {
	sections []frame.Section
	// crcs has the CRC-32C of each complete section.
	crcs []uint32
	// current is the index of the section that the next byte belongs to.
	current int
	// remaining is the number of bytes that the current section still lacks.
	remaining int64
	// check verifies the current section.
	check *segment.Check
	// entryErr is the error of the first section that does not match its entry.
	entryErr error
}

// newAssembler returns an assembler for the entries of a valid header.
func newAssembler(entries []*framev1.Entry) *assembler {
	a := &assembler{sections: make([]frame.Section, len(entries))}
	for i, entry := range entries {
		a.sections[i].Entry = entry
	}
	a.beginSection()
	return a
}

// isComplete reports whether all bytes that the header declares have arrived.
func (a *assembler) isComplete() bool { return a.current == len(a.sections) }

// beginSection prepares for the first byte of the current section, if there is one.
func (a *assembler) beginSection() {
	if a.isComplete() {
		return
	}
	entry := a.sections[a.current].Entry
	a.remaining = int64(entry.GetLength())
	a.check = segment.NewCheck(entry)
}

// endSection completes the current section, and begins the next.
func (a *assembler) endSection() {
	crc, err := a.check.Finish()
	a.crcs = append(a.crcs, crc)
	if err != nil && a.entryErr == nil {
		entry := a.sections[a.current].Entry
		a.entryErr = fmt.Errorf("%w: entry %d (%s-%d): %w", errInvalid, a.current, entry.GetTopic(), entry.GetPartition(), err)
	}
	a.current++
	a.beginSection()
}

// add adds the next chunk, and keeps a reference to it. A chunk may span several sections.
func (a *assembler) add(chunk []byte) error {
	for len(chunk) > 0 {
		if a.isComplete() {
			return fmt.Errorf("%w: %d bytes more than the header declares", errInvalid, len(chunk))
		}
		length := min(int64(len(chunk)), a.remaining)
		part := chunk[:length]
		chunk = chunk[length:]

		section := &a.sections[a.current]
		section.Chunks = append(section.Chunks, part)
		a.check.Add(part)
		a.remaining -= length
		if a.remaining == 0 {
			a.endSection()
		}
	}
	return nil
}

// finish returns the sections if all bytes have arrived and are correct. want has the sender's checksums, if any.
func (a *assembler) finish(want []uint32) ([]frame.Section, error) {
	if !a.isComplete() {
		return nil, fmt.Errorf("%w: truncated in entry %d, missing %d of %d bytes", errInvalid, a.current, a.remaining,
			a.sections[a.current].Entry.GetLength())
	}
	if len(want) == 0 {
		want = a.crcs
	}
	if len(want) != len(a.sections) {
		return nil, fmt.Errorf("%w: trailer with %d checksums for %d entries", errInvalid, len(want), len(a.sections))
	}
	for i, section := range a.sections {
		entry := section.Entry
		if a.crcs[i] != want[i] {
			return nil, fmt.Errorf("entry %d (%s-%d): received with CRC-32C %08x, sent with %08x: %w", i, entry.GetTopic(),
				entry.GetPartition(), a.crcs[i], want[i], backends.ErrChecksum)
		}
		entry.Crc32C = want[i]
	}
	// Checksum errors take precedence: corruption in transit is not an invalid request.
	return a.sections, a.entryErr
}
