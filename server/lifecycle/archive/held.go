package archive

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/frame"
)

// Inventory are the offsets that the archive has, by the leader that stored them and what it knew of the partition.
type Inventory map[string]storedlog.Ranges

// Add notes a section that the archive has.
func (h Inventory) Add(e *framev1.Entry) { h.add(leader(e), e) }

func (h Inventory) add(leader string, e *framev1.Entry) { h[leader] = h[leader].Add(offsets(e)) }

func (h Inventory) has(leader string, e *framev1.Entry) bool {
	return len(h[leader].Gaps(offsets(e))) == 0
}

// Missing returns what the archive lacks of these sections, sorted by partition and offset. Sections in a row become one, of at
// most the given length. If nothing is missing, the sections may be deleted elsewhere. It fails if two leaders' sections
// contradict each other: nobody knows which one is right.
func (h Inventory) Missing(sections []frame.Section, longest int64) ([]frame.Section, error) {
	sections = slices.SortedFunc(slices.Values(sections), func(a, b frame.Section) int {
		return cmp.Or(bytes.Compare(a.Entry.GetTopicId(), b.Entry.GetTopicId()), cmp.Compare(a.Entry.GetPartition(), b.Entry.GetPartition()),
			cmp.Compare(a.Entry.GetBaseOffset(), b.Entry.GetBaseOffset()), cmp.Compare(b.Entry.GetLastOffset(), a.Entry.GetLastOffset()))
	})
	var missing []frame.Section
	seen, last := Inventory{}, ""
	for i, s := range sections {
		by := leader(s.Entry)
		if i > 0 && contradict(sections[i-1].Entry, s.Entry) {
			return nil, fmt.Errorf("%w: the offsets %d to %d of %s-%d are stored twice with different bytes", backends.ErrChecksum,
				s.Entry.GetBaseOffset(), s.Entry.GetLastOffset(), s.Entry.GetTopic(), s.Entry.GetPartition())
		}
		if h.has(by, s.Entry) || seen.has(by, s.Entry) {
			continue
		}
		seen.add(by, s.Entry)
		if n := len(missing) - 1; n >= 0 && by == last && follows(missing[n].Entry, s.Entry, longest) {
			join(&missing[n], s)
			continue
		}
		last = by
		missing = append(missing, frame.Section{Entry: proto.CloneOf(s.Entry), Chunks: slices.Clone(s.Chunks)})
	}
	return missing, nil
}

// leader returns all that sections have in common which one leader stored in a row. One without offsets has nothing in common
// with others.
func leader(e *framev1.Entry) string {
	common := &framev1.Entry{
		TopicId: e.GetTopicId(), Topic: e.GetTopic(), Partition: e.GetPartition(), Restorable: e.GetRestorable(),
		BrokerEpoch: e.GetBrokerEpoch(), LeaderEpoch: e.GetLeaderEpoch(), Lineage: e.GetLineage(),
		LogStartOffset: e.GetLogStartOffset(), LogDirId: e.GetLogDirId(), SegmentBytes: e.GetSegmentBytes(),
	}
	if !e.GetRestorable() {
		common.SegmentId = e.GetSegmentId()
	}
	b, _ := proto.MarshalOptions{Deterministic: true}.Marshal(common) // A frame that was read has only valid text.
	return string(b)
}

func offsets(e *framev1.Entry) storedlog.Range {
	return storedlog.Range{First: e.GetBaseOffset(), Last: e.GetLastOffset()}
}

// contradict reports whether two sections should have the same batches, but have not.
func contradict(a, b *framev1.Entry) bool {
	return a.GetRestorable() && b.GetRestorable() && a.GetPartition() == b.GetPartition() && bytes.Equal(a.GetTopicId(), b.GetTopicId()) &&
		offsets(a) == offsets(b) && frame.BatchEpoch(a) == frame.BatchEpoch(b) && (a.GetLength() != b.GetLength() || a.GetCrc32C() != b.GetCrc32C())
}

// follows reports whether b can be added to a. All batches of a section are of one epoch.
func follows(a, b *framev1.Entry, longest int64) bool {
	return a.GetRestorable() && b.GetBaseOffset() == a.GetLastOffset()+1 && frame.BatchEpoch(a) == frame.BatchEpoch(b) &&
		int64(a.GetLength())+int64(b.GetLength()) <= longest
}

// join adds a section to the one before it. The checksum follows from theirs, so that it is still that of the broker's bytes.
func join(to *frame.Section, s frame.Section) {
	e := to.Entry
	e.LastOffset, e.MaxTimestampMs = s.Entry.GetLastOffset(), max(e.GetMaxTimestampMs(), s.Entry.GetMaxTimestampMs())
	e.Crc32C = frame.CombineChecksums(e.GetCrc32C(), s.Entry.GetCrc32C(), int64(s.Entry.GetLength()))
	e.Length += s.Entry.GetLength()
	to.Chunks = append(to.Chunks, s.Chunks...)
}
