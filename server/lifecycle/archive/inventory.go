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

// Inventory records the archived offsets for each combination of partition and leader state.
type Inventory map[string]storedlog.Ranges

// Add records an archived section.
func (inv Inventory) Add(e *framev1.Entry) { inv.add(leaderKey(e), e) }

func (inv Inventory) add(leader string, e *framev1.Entry) { inv[leader] = inv[leader].Add(offsets(e)) }

func (inv Inventory) has(leader string, e *framev1.Entry) bool {
	return len(inv[leader].Gaps(offsets(e))) == 0
}

// Missing returns the sections that are not archived, sorted by partition and offset. Consecutive sections are merged
// up to maxBytes. If the result is empty, the zonal replicas may be deleted. It fails with backends.ErrChecksum if two
// sections conflict.
func (inv Inventory) Missing(sections []frame.Section, maxBytes int64) ([]frame.Section, error) {
	sections = slices.SortedFunc(slices.Values(sections), func(a, b frame.Section) int {
		return cmp.Or(bytes.Compare(a.Entry.GetTopicId(), b.Entry.GetTopicId()),
			cmp.Compare(a.Entry.GetPartition(), b.Entry.GetPartition()),
			cmp.Compare(a.Entry.GetBaseOffset(), b.Entry.GetBaseOffset()),
			cmp.Compare(b.Entry.GetLastOffset(), a.Entry.GetLastOffset()))
	})
	var missing []frame.Section
	seen, last := Inventory{}, ""
	for i, s := range sections {
		key := leaderKey(s.Entry)
		if i > 0 && conflicts(sections[i-1], s) {
			return nil, fmt.Errorf("%w: the offsets %d to %d of %s-%d are stored twice with different bytes",
				backends.ErrChecksum,
				s.Entry.GetBaseOffset(), s.Entry.GetLastOffset(), s.Entry.GetTopic(), s.Entry.GetPartition())
		}
		if inv.has(key, s.Entry) || seen.has(key, s.Entry) {
			continue
		}
		seen.add(key, s.Entry)
		if n := len(missing) - 1; n >= 0 && key == last && canMerge(missing[n].Entry, s.Entry, maxBytes) {
			merge(&missing[n], s)
			continue
		}
		last = key
		missing = append(missing, frame.Section{Entry: proto.CloneOf(s.Entry), Chunks: slices.Clone(s.Chunks)})
	}
	return missing, nil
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
func canMerge(a, b *framev1.Entry, maxBytes int64) bool {
	return a.GetRestorable() && b.GetBaseOffset() == a.GetLastOffset()+1 && frame.BatchEpoch(a) == frame.BatchEpoch(b) &&
		int64(a.GetLength())+int64(b.GetLength()) <= maxBytes
}

// merge appends s to a section. Combining the checksums instead of rehashing keeps them end to end.
func merge(to *frame.Section, s frame.Section) {
	e := to.Entry
	e.LastOffset, e.MaxTimestampMs = s.Entry.GetLastOffset(), max(e.GetMaxTimestampMs(), s.Entry.GetMaxTimestampMs())
	e.Crc32C = frame.CombineChecksums(e.GetCrc32C(), s.Entry.GetCrc32C(), int64(s.Entry.GetLength()))
	e.Length += s.Entry.GetLength()
	to.Chunks = append(to.Chunks, s.Chunks...)
}
