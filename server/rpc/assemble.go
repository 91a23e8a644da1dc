package rpc

import (
	"fmt"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/segment"
)

// assembler splits the chunks of an upload into its sections, without copying them. It verifies each section against
// the sender's checksum and its entry. It skips sections that already have bytes.
type assembler struct {
	sections []frame.Section
	// chunked has the indices of the sections that come in chunks, and the checksums of complete ones.
	chunked []int
	crcs    []uint32
	// current indexes chunked; remaining is the number of bytes still expected for that section.
	current   int
	remaining int64
	check     *segment.Check
	// entryErr is the error of the first section that does not match its entry.
	entryErr error
}

func newAssembler(sections []frame.Section) *assembler {
	a := &assembler{sections: sections}
	for i, s := range sections {
		if s.Chunks == nil {
			a.chunked = append(a.chunked, i)
		}
	}
	a.begin()
	return a
}

// begin prepares for the first byte of the current section, if there is one.
func (a *assembler) begin() {
	if a.current < len(a.chunked) {
		e := a.sections[a.chunked[a.current]].Entry
		a.remaining, a.check = int64(e.GetLength()), segment.NewCheck(e)
	}
}

// end completes the current section.
func (a *assembler) end() {
	crc, err := a.check.Finish()
	a.crcs = append(a.crcs, crc)
	if err != nil && a.entryErr == nil {
		i := a.chunked[a.current]
		e := a.sections[i].Entry
		a.entryErr = fmt.Errorf("%w: entry %d (%s-%d): %w", errInvalid, i, e.GetTopic(), e.GetPartition(), err)
	}
	a.current++
	a.begin()
}

// add adds the next chunk, and keeps a reference to it.
func (a *assembler) add(chunk []byte) error {
	for len(chunk) > 0 {
		if a.current == len(a.chunked) {
			return fmt.Errorf("%w: %d bytes more than the header declares", errInvalid, len(chunk))
		}
		part := chunk[:min(int64(len(chunk)), a.remaining)]
		s := &a.sections[a.chunked[a.current]]
		s.Chunks = append(s.Chunks, part)
		a.check.Add(part)
		chunk = chunk[len(part):]
		if a.remaining -= int64(len(part)); a.remaining > 0 {
			break
		}
		a.end()
	}
	return nil
}

// finish returns the sections if all bytes have arrived and are correct.
func (a *assembler) finish(want []uint32) ([]frame.Section, error) {
	if a.current < len(a.chunked) {
		i := a.chunked[a.current]
		return nil, fmt.Errorf("%w: truncated in entry %d, missing %d of %d bytes", errInvalid, i, a.remaining,
			a.sections[i].Entry.GetLength())
	}
	if len(want) != len(a.chunked) {
		return nil, fmt.Errorf("%w: trailer with %d checksums for %d entries in chunks",
			errInvalid, len(want), len(a.chunked))
	}
	for j, i := range a.chunked {
		e := a.sections[i].Entry
		if a.crcs[j] != want[j] {
			return nil, fmt.Errorf("entry %d (%s-%d): received with CRC-32C %08x, sent with %08x: %w", i, e.GetTopic(),
				e.GetPartition(), a.crcs[j], want[j], backends.ErrChecksum)
		}
		e.Crc32C = want[j]
	}
	// Checksum errors take precedence: corruption in transit is not an invalid request.
	return a.sections, a.entryErr
}
