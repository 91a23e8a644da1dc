package compact

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/wal/catalog/storedlog"
)

// inventory records the copied offsets for each combination of partition and leader state.
type inventory map[string]storedlog.Ranges

// merge returns the sections that are not in the inventory, sorted by partition and offset, and adds them to it.
// Consecutive sections are merged. It fails with backends.ErrChecksum if two sections conflict.
func (inv inventory) merge(sections []frame.Section) ([]frame.Section, error) {
	sections = slices.SortedFunc(slices.Values(sections), func(a, b frame.Section) int {
		return cmp.Or(bytes.Compare(a.Entry.GetTopicId(), b.Entry.GetTopicId()),
			cmp.Compare(a.Entry.GetPartition(), b.Entry.GetPartition()),
			cmp.Compare(a.Entry.GetBaseOffset(), b.Entry.GetBaseOffset()),
			cmp.Compare(b.Entry.GetLastOffset(), a.Entry.GetLastOffset()))
	})
	var merged []frame.Section
	last := ""
	for i, s := range sections {
		key := leaderKey(s.Entry)
		if i > 0 && conflicts(sections[i-1], s) {
			return nil, fmt.Errorf("%w: the offsets %d to %d of %s-%d are stored twice with different bytes",
				backends.ErrChecksum,
				s.Entry.GetBaseOffset(), s.Entry.GetLastOffset(), s.Entry.GetTopic(), s.Entry.GetPartition())
		}
		if len(inv[key].Gaps(offsets(s.Entry))) == 0 {
			continue
		}
		inv[key] = inv[key].Add(offsets(s.Entry))
		if n := len(merged) - 1; n >= 0 && key == last && canMerge(merged[n].Entry, s.Entry) {
			appendSection(&merged[n], s)
			continue
		}
		last = key
		merged = append(merged, frame.Section{Entry: proto.CloneOf(s.Entry), Chunks: slices.Clone(s.Chunks)})
	}
	return merged, nil
}

// leaderKey serializes the fields that are constant across a leader's consecutive uploads. An entry that is not
// restorable has no offsets, so it gets a unique key.
func leaderKey(e *framev1.Entry) string {
	common := &framev1.Entry{
		TopicId: e.GetTopicId(), Topic: e.GetTopic(), Partition: e.GetPartition(), Restorable: e.GetRestorable(),
		BrokerEpoch: e.GetBrokerEpoch(), LeaderEpoch: e.GetLeaderEpoch(), Lineage: e.GetLineage(),
		LogStartOffset: e.GetLogStartOffset(), LogDirId: e.GetLogDirId(), SegmentBytes: e.GetSegmentBytes(),
	}
	if !e.GetRestorable() {
		common.SegmentId = e.GetSegmentId()
	}
	b, _ := proto.MarshalOptions{Deterministic: true}.Marshal(common) // Decoded strings are valid UTF-8.
	return string(b)
}

func offsets(e *framev1.Entry) storedlog.Range {
	return storedlog.Range{First: e.GetBaseOffset(), Last: e.GetLastOffset()}
}

// conflicts reports whether two sections have the same offsets and epoch but different bytes.
func conflicts(x, y frame.Section) bool {
	a, b := x.Entry, y.Entry
	return a.GetRestorable() && b.GetRestorable() && a.GetPartition() == b.GetPartition() &&
		bytes.Equal(a.GetTopicId(), b.GetTopicId()) &&
		offsets(a) == offsets(b) && frame.BatchEpoch(a) == frame.BatchEpoch(b) &&
		!bytes.Equal(slices.Concat(x.Chunks...), slices.Concat(y.Chunks...))
}

// canMerge reports whether b can be appended to a. A section must not span leader epochs.
func canMerge(a, b *framev1.Entry) bool {
	return a.GetRestorable() && b.GetBaseOffset() == a.GetLastOffset()+1 && frame.BatchEpoch(a) == frame.BatchEpoch(b)
}

// appendSection extends a section. Combining the checksums instead of rehashing keeps them end to end.
func appendSection(to *frame.Section, s frame.Section) {
	e := to.Entry
	e.LastOffset, e.MaxTimestampMs = s.Entry.GetLastOffset(), max(e.GetMaxTimestampMs(), s.Entry.GetMaxTimestampMs())
	e.Crc32C = frame.CombineChecksums(e.GetCrc32C(), s.Entry.GetCrc32C(), int64(s.Entry.GetLength()))
	e.Length += s.Entry.GetLength()
	to.Chunks = append(to.Chunks, s.Chunks...)
}
