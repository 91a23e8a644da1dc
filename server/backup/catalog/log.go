package catalog

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/format/frame"
)

// Log is the stored log of one partition.
type Log struct {
	Partition
	storedlog.Log
	// Sections lists all stored offsets, including duplicates and truncated records. An element stands for several
	// consecutive sections and does not locate them: its Object is the object with the last section of the same leader
	// state. Use ReadBatches to read the records.
	Sections []storedlog.Section
	// Released is the first offset that the leader's retention pin retains, or 0. GC may have deleted earlier records.
	Released int64
	// HighWatermarks has the highest high watermark in the sections of each leader, by its leader epoch.
	HighWatermarks map[int32]int64

	// spans locates the offsets for ReadBatches. It is sorted by first offset.
	spans []span
}

// Gap is a range of offsets that cannot be recovered.
type Gap struct {
	storedlog.Range
	Reason string `json:"reason"`
}

// partitionIndex accumulates the summaries of one partition.
type partitionIndex struct {
	groups         map[groupKey]*offsetGroup
	spans          []span
	highWatermarks map[int32]int64
}

// offsetGroup merges the section groups with the same key from all windows.
type offsetGroup struct {
	// last describes the section with the highest offset. Its leader state has the highest log start offset.
	last    storedlog.Section
	offsets storedlog.Ranges
}

// span records that a window contains offsets of a range, although not necessarily all of them. The objects of adjacent
// windows are written concurrently, so their spans overlap.
type span struct {
	storedlog.Range
	window string
	// offsets is the number of the range's offsets that the window has.
	offsets int64
	// sections and bytes estimate how much of the window's data belongs to the range.
	sections, bytes int64
}

// maxSpanGap is the largest gap within a span, as a multiple of the offsets in the window. Larger gaps, such as the one
// between a repeated upload and the end of the log, would make ReadBatches buffer the sections of many windows.
const maxSpanGap = 16

// add indexes one group of a window's summary.
func (x *partitionIndex) add(window string, g *framev1.SectionGroup) {
	entry := g.GetLastEntry()
	key := keyOf(entry, g.GetDurable())
	merged := x.groups[key]
	if merged == nil {
		merged = &offsetGroup{
			last: storedlog.Section{Last: -1, Leader: storedlog.LeaderOf(entry), Durable: g.GetDurable()},
		}
		x.groups[key] = merged
	}
	merged.last.Leader.LogStart = max(merged.last.Leader.LogStart, entry.GetLogStartOffset())
	if entry.GetLastOffset() > merged.last.Last {
		merged.last.Last = entry.GetLastOffset()
		merged.last.Object = window + "/" + ulid.ULID(g.GetLastObject()).String()
	}
	x.highWatermarks[key.leaderEpoch] = max(x.highWatermarks[key.leaderEpoch], frame.HighWatermark(entry))
	offsets := offsetsOf(g)
	for _, r := range offsets {
		merged.offsets = merged.offsets.Add(r)
	}
	x.addSpans(window, g, offsets)
}

// addSpans covers the offsets of a group with spans, starting a new span after each large gap. The group's sections and
// bytes are divided among the spans in proportion to their offsets.
func (x *partitionIndex) addSpans(window string, g *framev1.SectionGroup, offsets storedlog.Ranges) {
	var offsetsInGroup int64
	for _, r := range offsets {
		offsetsInGroup += r.Len()
	}
	for len(offsets) > 0 {
		s := span{Range: offsets[0], window: window}
		for len(offsets) > 0 {
			next := offsets[0]
			gap := next.First - s.Last
			if gap/maxSpanGap > offsetsInGroup {
				break
			}
			s.Last = next.Last
			s.offsets += next.Len()
			offsets = offsets[1:]
		}
		s.sections = scale(g.GetSections(), s.offsets, offsetsInGroup)
		s.bytes = scale(g.GetBytes(), s.offsets, offsetsInGroup)
		x.spans = append(x.spans, s)
	}
}

// scale returns n*part/whole without overflow.
func scale(n, part, whole int64) int64 { return int64(float64(n) * (float64(part) / float64(whole))) }

// Logs reconstructs the log of each partition. The result is sorted by partition.
func (c *Catalog) Logs() []Log {
	var logs []Log
	for _, partition := range slices.SortedFunc(maps.Keys(c.partitions), Partition.Compare) {
		index := c.partitions[partition]
		log := Log{Partition: partition, Sections: index.sections(), HighWatermarks: index.highWatermarks, spans: index.spans}
		slices.SortFunc(log.spans, func(a, b span) int { return cmp.Compare(a.First, b.First) })
		log.Log = storedlog.Build(log.Sections)

		// The pin of an earlier leader does not apply, because a later leader may have restarted the log.
		pin := c.Pins.Of(partition.TopicID, partition.ID)
		if pin.GetLeaderEpoch() >= log.Newest.Leader.Epoch {
			log.Start = max(log.Start, pin.GetLogStartOffset())
			log.Released = pin.GetFirstRequiredOffset()
		}
		logs = append(logs, log)
	}
	return logs
}

// sections returns one Section for each range of consecutive offsets in each group.
func (x *partitionIndex) sections() []storedlog.Section {
	var sections []storedlog.Section
	for _, group := range x.groups {
		for _, offsets := range group.offsets {
			section := group.last
			section.First = offsets.First
			section.Last = offsets.Last
			sections = append(sections, section)
		}
	}
	return sections
}

// Durable returns the offsets that are in a quorum of buckets.
func (l *Log) Durable() storedlog.Ranges {
	var sections []storedlog.Section
	for _, s := range l.Sections {
		if s.Durable {
			sections = append(sections, s)
		}
	}
	durableLog := l.With(sections)
	return durableLog.Stored()
}

// Bytes estimates the size of the stored record batches with the given offsets, without duplicates.
func (l *Log) Bytes(offsets storedlog.Range) int64 {
	var bytes, uploaded, distinct int64
	for _, s := range l.spans {
		if both, ok := s.Intersect(offsets); ok {
			bytes += scale(s.bytes, both.Len(), s.Len())
			uploaded += scale(s.offsets, both.Len(), s.Len())
		}
	}
	for _, stored := range l.Stored().Within(offsets) {
		distinct += stored.Len()
	}
	if distinct >= uploaded {
		return bytes
	}
	return scale(bytes, distinct, uploaded)
}

// StoredAt returns the time at which the object with the newest section was opened.
func (l *Log) StoredAt() time.Time {
	_, id, _ := frame.ParseName(l.Newest.Object) // The catalog contains only valid names.
	return ulid.Time(id.ULID.Time())
}
