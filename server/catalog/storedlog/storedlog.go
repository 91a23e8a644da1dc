// Package storedlog works out what log the stored sections of a partition are. It is pure, and follows the rules under
// "Duplicates" in docs/format.md.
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

// Leader is what a leader knew of the partition when it stored a section.
type Leader struct {
	Epoch int32
	// Epochs are the leader epochs of its log, ascending. There is at least one.
	Epochs   []Epoch
	LogStart int64
	// SegmentBytes is the topic's segment.bytes.
	SegmentBytes int32
}

// Section is a section in the store.
type Section struct {
	// First and Last are the offsets of its batches, both inclusive.
	First, Last int64
	Leader      *Leader
	// Length and CRC32C are of its bytes, which begin at Position of Object.
	Length, CRC32C uint32
	Object         string
	Position       int64
	// Durable reports whether a quorum of zones has it.
	Durable bool
}

// Append adds the section that a restorable entry describes, in a frame at that position of the object. It takes about 60
// bytes: sections in a row share what their leader knew.
func Append(sections []Section, e *framev1.Entry, object string, frame int64) []Section {
	leader := &Leader{Epoch: e.GetLeaderEpoch(), LogStart: e.GetLogStartOffset(), SegmentBytes: e.GetSegmentBytes()}
	for _, l := range e.GetLineage() {
		leader.Epochs = append(leader.Epochs, Epoch{l.GetEpoch(), l.GetStartOffset()})
	}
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

// epoch is the one in which the batches were written, or -1 if they lie before the lineage.
func (s *Section) epoch() int32 {
	epoch := int32(-1)
	for _, l := range s.Leader.Epochs {
		if l.Start <= s.First {
			epoch = l.Epoch
		}
	}
	return epoch
}

// Part is the batches of a section with offsets from First to Last.
type Part struct {
	Section     *Section
	First, Last int64
}

// Log is a partition's log as far as it is stored.
type Log struct {
	// Newest is the section that decides: the last one of the last leader.
	Newest Section
	// Start is the log start offset. Earlier records were deleted, but may still be stored.
	Start int64
	// Epochs are the log's leader epochs, ascending.
	Epochs []Epoch
	// Parts are ascending and do not overlap.
	Parts []Part
	// Conflicting are sections with the same offsets and epoch, but other bytes. None of them is used.
	Conflicting []*Section
}

// Build returns the log that the stored sections are, which it sorts. All must be restorable, of one partition, and of one topic
// id. They may be of any broker and incarnation: duplicates, overlaps, and what Kafka has truncated since.
func Build(sections []Section) Log {
	if len(sections) == 0 {
		return Log{}
	}
	return newest(sections).With(sections)
}

// With returns the same log made of other sections, which it sorts. What belongs to the log does not change with them.
func (l Log) With(sections []Section) Log {
	l.Parts, l.Conflicting = nil, nil
	slices.SortFunc(sections, compare)
	next := int64(0)
	for len(sections) > 0 {
		s, same := &sections[0], 1
		for same < len(sections) && compare(*s, sections[same]) == 0 {
			same++
		}
		copies := sections[:same]
		sections = sections[same:]
		part := l.within(s)
		part.First = max(part.First, next)
		if part.First > part.Last {
			continue
		}
		if slices.ContainsFunc(copies, func(c Section) bool { return c.Length != s.Length || c.CRC32C != s.CRC32C }) {
			for i := range copies {
				l.Conflicting = append(l.Conflicting, &copies[i])
			}
			continue
		}
		l.Parts = append(l.Parts, part)
		next = part.Last + 1
	}
	return l
}

// newest returns a log without parts: what the last leader knew decides what belongs to it.
func newest(sections []Section) Log {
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
		log.Epochs, longer = extend(log.Epochs, sections)
	}
	return log
}

// extend adds epochs that a lineage has lost at its start when the log start moved on. Lineages that have an epoch in common
// have everything before it in common, too.
func extend(lineage []Epoch, sections []Section) (_ []Epoch, longer bool) {
	var seen *Leader
	for _, s := range sections {
		if s.Leader == seen {
			continue
		}
		seen = s.Leader
		i := slices.IndexFunc(seen.Epochs, func(e Epoch) bool { return e.Epoch == lineage[0].Epoch })
		if i > 0 || i == 0 && seen.Epochs[0].Start < lineage[0].Start {
			lineage, longer = slices.Concat(seen.Epochs[:i+1], lineage[1:]), true
		}
	}
	return lineage, longer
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

// compare sorts sections by their first offset, longer ones first. Those that are equal have the same batches.
func compare(a, b Section) int {
	return cmp.Or(cmp.Compare(a.First, b.First), cmp.Compare(b.Last, a.Last), cmp.Compare(a.epoch(), b.epoch()))
}

// within returns the part of a section that lies within its own epoch; First is beyond Last if there is none. Kafka has
// truncated the rest.
func (l *Log) within(s *Section) Part {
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
