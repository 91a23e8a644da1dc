// Package storedlog reconstructs a partition's log from its stored sections, following the rules under "Duplicates" in
// docs/reference/format.md. It does no I/O.
package storedlog

import (
	"cmp"
	"math"
	"slices"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// Epoch is a leader epoch and the first offset written in it, like a line of a leader-epoch-checkpoint.
type Epoch struct {
	Epoch int32
	Start int64
}

// Leader is the state of the partition leader at the time it uploaded a section.
type Leader struct {
	Epoch int32
	// Epochs is the leader epoch history, ascending and never empty.
	Epochs   []Epoch
	LogStart int64
	// SegmentBytes is the topic's segment.bytes.
	SegmentBytes int32
}

// LeaderOf returns the leader state of a restorable entry.
func LeaderOf(e *framev1.Entry) *Leader {
	leader := &Leader{Epoch: e.GetLeaderEpoch(), LogStart: e.GetLogStartOffset(), SegmentBytes: e.GetSegmentBytes()}
	for _, l := range e.GetLineage() {
		leader.Epochs = append(leader.Epochs, Epoch{l.GetEpoch(), l.GetStartOffset()})
	}
	return leader
}

// Section describes and locates a stored section. Without Length, CRC32C and Position, it stands for consecutive
// sections of one leader state and batch epoch.
type Section struct {
	// First and Last are the offsets of its batches, both inclusive.
	First, Last int64
	Leader      *Leader
	// Length and CRC32C describe the bytes that start at Position in Object.
	Length, CRC32C uint32
	Object         string
	Position       int64
	// Durable reports whether the section is in a quorum of buckets.
	Durable bool
}

// Append adds the section of a restorable entry; frame is the position of its frame in the object. Consecutive sections
// share an unchanged Leader, so each costs about 60 bytes.
func Append(sections []Section, e *framev1.Entry, object string, frame int64) []Section {
	leader := LeaderOf(e)
	if n := len(sections); n > 0 {
		if last := sections[n-1].Leader; last.Epoch == leader.Epoch && last.LogStart == leader.LogStart &&
			last.SegmentBytes == leader.SegmentBytes && slices.Equal(last.Epochs, leader.Epochs) {
			leader = last
		}
	}
	return append(sections, Section{
		First: e.GetBaseOffset(), Last: e.GetLastOffset(), Leader: leader, Length: e.GetLength(), CRC32C: e.GetCrc32C(),
		Object: object, Position: frame + int64(e.GetPosition()),
	})
}

// Without returns a copy of sections that omits the section stored at the same location as s.
func Without(sections []Section, s Section) []Section {
	return slices.DeleteFunc(slices.Clone(sections), func(o Section) bool {
		return o.Object == s.Object && o.Position == s.Position
	})
}

// epoch returns the leader epoch of the batches, or -1 if they precede the epoch history.
func (s *Section) epoch() int32 {
	epoch := int32(-1)
	for _, l := range s.Leader.Epochs {
		if l.Start <= s.First {
			epoch = l.Epoch
		}
	}
	return epoch
}

// Part selects the batches of a section with offsets from First to Last.
type Part struct {
	Section     *Section
	First, Last int64
}

// Log is the stored portion of a partition's log.
type Log struct {
	// Newest is the last section of the latest leader, whose epoch history is authoritative.
	Newest Section
	// Start is the log start offset. Earlier records were deleted, but may still be stored.
	Start int64
	// Epochs is the leader epoch history, ascending.
	Epochs []Epoch
	// Parts are ascending and do not overlap.
	Parts []Part
	// Conflicting lists sections with equal offsets and epoch but different bytes. None of them is used.
	Conflicting []*Section
}

// Build reconstructs a log from the restorable sections of one partition and topic ID, sorting them in place. They may
// come from any broker and incarnation, and may include duplicates, overlaps and records that Kafka later truncated.
func Build(sections []Section) Log {
	if len(sections) == 0 {
		return Log{}
	}
	return newLog(sections).With(sections)
}

// With rebuilds the log's parts from other sections, sorting them in place. Epoch history and log start offset are
// kept.
func (l Log) With(sections []Section) Log {
	l.Parts, l.Conflicting = nil, nil
	slices.SortFunc(sections, compare)
	next := int64(0)
	for len(sections) > 0 {
		s, same := &sections[0], 1
		for same < len(sections) && compare(*s, sections[same]) == 0 {
			same++
		}
		duplicates := sections[:same]
		sections = sections[same:]
		part := l.clipToEpoch(s)
		part.First = max(part.First, next)
		if part.First > part.Last {
			continue
		}
		if slices.ContainsFunc(duplicates, func(c Section) bool { return c.Length != s.Length || c.CRC32C != s.CRC32C }) {
			for i := range duplicates {
				l.Conflicting = append(l.Conflicting, &duplicates[i])
			}
			continue
		}
		l.Parts = append(l.Parts, part)
		next = part.Last + 1
	}
	return l
}

// newLog returns a log without parts, with the epoch history and log start offset of the latest leader.
func newLog(sections []Section) Log {
	log := Log{Newest: slices.MaxFunc(sections, func(a, b Section) int {
		return cmp.Or(cmp.Compare(a.Leader.Epoch, b.Leader.Epoch), cmp.Compare(a.Last, b.Last))
	})}
	last := log.Newest.Leader
	for _, s := range sections {
		if s.Leader.Epoch == last.Epoch {
			log.Start = max(log.Start, s.Leader.LogStart)
		}
	}
	log.Epochs = last.Epochs
	for longer := true; longer; {
		log.Epochs, longer = extendEpochs(log.Epochs, sections)
	}
	return log
}

// extendEpochs prepends the epochs that Kafka dropped when the log start offset advanced. Two histories that share an
// epoch also share all earlier ones.
func extendEpochs(epochs []Epoch, sections []Section) (_ []Epoch, longer bool) {
	var seen *Leader
	for _, s := range sections {
		if s.Leader == seen {
			continue
		}
		seen = s.Leader
		i := slices.IndexFunc(seen.Epochs, func(e Epoch) bool { return e.Epoch == epochs[0].Epoch })
		if i > 0 || i == 0 && seen.Epochs[0].Start < epochs[0].Start {
			epochs, longer = slices.Concat(seen.Epochs[:i+1], epochs[1:]), true
		}
	}
	return epochs, longer
}

// End returns the first offset from start on that is not stored.
func (l *Log) End(start int64) int64 {
	for _, p := range l.Parts {
		if p.First > start {
			break
		}
		start = max(start, p.Last+1)
	}
	return start
}

// Stored returns the offsets that are stored.
func (l *Log) Stored() (stored Ranges) {
	for _, p := range l.Parts {
		stored = stored.Add(Range{p.First, p.Last})
	}
	return stored
}

// compare orders sections by first offset, longest first. Sections that compare equal contain the same batches, because
// Kafka writes an offset only once per leader epoch. Checksums take no part in that identity.
func compare(a, b Section) int {
	return cmp.Or(cmp.Compare(a.First, b.First), cmp.Compare(b.Last, a.Last), cmp.Compare(a.epoch(), b.epoch()))
}

// clipToEpoch returns the part of a section that Kafka has not truncated. If there is none, First exceeds Last.
func (l *Log) clipToEpoch(s *Section) Part {
	epoch := s.epoch()
	for i, e := range l.Epochs {
		if e.Epoch != epoch {
			continue
		}
		end := int64(math.MaxInt64)
		if i+1 < len(l.Epochs) {
			end = l.Epochs[i+1].Start
		}
		return Part{s, max(s.First, e.Start), min(s.Last, end-1)}
	}
	return Part{s, 0, -1}
}

// Truncated reports whether a local log with this epoch history and end offset contains records that Kafka has
// truncated.
func (l *Log) Truncated(epochs []Epoch, end int64) bool {
	for i, e := range epochs {
		j := slices.IndexFunc(l.Epochs, func(o Epoch) bool { return o.Epoch == e.Epoch })
		if j < 0 || epochEnd(epochs, i, end) > epochEnd(l.Epochs, j, math.MaxInt64) {
			return true
		}
	}
	return false
}

// epochEnd returns the end offset of the i-th epoch in a log that ends at end.
func epochEnd(epochs []Epoch, i int, end int64) int64 {
	if i+1 < len(epochs) {
		return min(end, epochs[i+1].Start)
	}
	return end
}
