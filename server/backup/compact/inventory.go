package compact

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/format/frame"
)

// inventory records the offsets that a compaction has copied, so that it can drop duplicates. Its keys are the results
// of leaderKey.
type inventory map[string]storedlog.Ranges

// merge returns the sections that have offsets which are not in the inventory, and adds those offsets to it. The result
// is sorted by partition and offset, and consecutive sections are merged. merge fails with backends.ErrChecksum if two
// sections conflict.
func (inv inventory) merge(sections []frame.Section) ([]frame.Section, error) {
	sections = slices.SortedFunc(slices.Values(sections), compareSections)
	var merged []frame.Section
	var lastMergedKey string
	for i, s := range sections {
		if i > 0 && conflicts(sections[i-1], s) {
			return nil, fmt.Errorf("%w: the offsets %d to %d of %s-%d are stored twice with different bytes",
				backends.ErrChecksum,
				s.Entry.GetBaseOffset(), s.Entry.GetLastOffset(), s.Entry.GetTopic(), s.Entry.GetPartition())
		}
		key := leaderKey(s.Entry)
		isDuplicate := len(inv[key].Gaps(offsets(s.Entry))) == 0
		if isDuplicate {
			continue
		}
		inv[key] = inv[key].Add(offsets(s.Entry))

		if len(merged) > 0 && key == lastMergedKey {
			last := &merged[len(merged)-1]
			if canMerge(last.Entry, s.Entry) {
				appendSection(last, s)
				continue
			}
		}
		// The section is cloned, because appendSection may modify it.
		merged = append(merged, frame.Section{Entry: proto.CloneOf(s.Entry), Chunks: slices.Clone(s.Chunks)})
		lastMergedKey = key
	}
	return merged, nil
}

// compareSections orders sections by partition and first offset, and then longest first.
func compareSections(a, b frame.Section) int {
	return cmp.Or(
		bytes.Compare(a.Entry.GetTopicId(), b.Entry.GetTopicId()),
		cmp.Compare(a.Entry.GetPartition(), b.Entry.GetPartition()),
		cmp.Compare(a.Entry.GetBaseOffset(), b.Entry.GetBaseOffset()),
		cmp.Compare(b.Entry.GetLastOffset(), a.Entry.GetLastOffset()),
	)
}

// leaderKey serializes the fields that are constant across a leader's consecutive uploads of a partition. An entry that
// is not restorable has no offsets to identify it, so its key includes its segment ID.
func leaderKey(e *framev1.Entry) string {
	common := &framev1.Entry{
		TopicId:        e.GetTopicId(),
		Topic:          e.GetTopic(),
		Partition:      e.GetPartition(),
		Restorable:     e.GetRestorable(),
		BrokerEpoch:    e.GetBrokerEpoch(),
		LeaderEpoch:    e.GetLeaderEpoch(),
		Lineage:        e.GetLineage(),
		LogStartOffset: e.GetLogStartOffset(),
		LogDirId:       e.GetLogDirId(),
		SegmentBytes:   e.GetSegmentBytes(),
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
func conflicts(a, b frame.Section) bool {
	if !haveSameBatches(a.Entry, b.Entry) {
		return false
	}
	return !bytes.Equal(slices.Concat(a.Chunks...), slices.Concat(b.Chunks...))
}

// haveSameBatches reports whether two entries describe the same record batches of the same partition.
func haveSameBatches(a, b *framev1.Entry) bool {
	if !a.GetRestorable() || !b.GetRestorable() {
		return false
	}
	isSamePartition := a.GetPartition() == b.GetPartition() && bytes.Equal(a.GetTopicId(), b.GetTopicId())
	return isSamePartition && offsets(a) == offsets(b) && frame.BatchEpoch(a) == frame.BatchEpoch(b)
}

// canMerge reports whether b can be appended to a. A section must not span leader epochs.
func canMerge(a, b *framev1.Entry) bool {
	return a.GetRestorable() && b.GetBaseOffset() == a.GetLastOffset()+1 && frame.BatchEpoch(a) == frame.BatchEpoch(b)
}

// appendSection appends s to a section. It combines the two checksums instead of hashing the bytes again, so that the
// result still detects any corruption since the upload.
func appendSection(to *frame.Section, s frame.Section) {
	e := to.Entry
	e.HighWatermark = new(max(frame.HighWatermark(e), frame.HighWatermark(s.Entry)))
	e.LastOffset = s.Entry.GetLastOffset()
	e.MaxTimestampMs = max(e.GetMaxTimestampMs(), s.Entry.GetMaxTimestampMs())
	e.Crc32C = frame.CombineChecksums(e.GetCrc32C(), s.Entry.GetCrc32C(), int64(s.Entry.GetLength()))
	e.Length += s.Entry.GetLength()
	to.Chunks = append(to.Chunks, s.Chunks...)
}
