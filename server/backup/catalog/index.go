package catalog

import (
	"cmp"
	"slices"
	"time"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/format/frame"
)

// partitionIndex accumulates the summaries of one partition.
type partitionIndex struct {
	groups    map[groupKey]*offsetGroup
	spans     []Span
	histories storedlog.Histories
	// highWatermarks has the highest high watermark in the sections of each leader, by its leader epoch.
	highWatermarks map[int32]int64
	// firstOffset is the lowest offset that a section has, or states as the log start offset.
	firstOffset int64
	// firstUpload and lastUpload are the first and the last minute of the windows.
	firstUpload, lastUpload time.Time
}

func newPartitionIndex() *partitionIndex {
	return &partitionIndex{groups: map[groupKey]*offsetGroup{}, highWatermarks: map[int32]int64{}, firstOffset: storedlog.MaxOffset}
}

// offsetGroup merges the section groups with the same key from all windows.
type offsetGroup struct {
	// leader has the highest log start offset of the sections.
	leader  *storedlog.Leader
	offsets storedlog.Ranges
}

// IndexedWindow is a window as it was when it was indexed.
type IndexedWindow struct {
	Dir string
	// listing identifies the objects that the window's stored summary has described. It is zero if there was none.
	listing listingHash
	// isArchived reports whether the zonal buckets had nothing of the window.
	isArchived bool
}

// Span records that a window contains offsets of a range, although not necessarily all of them. The objects of adjacent
// windows are written concurrently, so their spans overlap.
type Span struct {
	storedlog.Range
	Window *IndexedWindow
	// AbsentFrom is that of the span's group in the window's summary.
	AbsentFrom uint64
	// offsets is the number of the range's offsets that the window has.
	offsets int64
	// Sections and bytes estimate how much of the window's data belongs to the range.
	Sections, bytes int64
}

// maxSpanGap is the largest gap within a span, as a multiple of the offsets in the window. Larger gaps, such as the one
// between a repeated upload and the end of the log, would make a reader buffer the sections of many windows.
const maxSpanGap = 16

// add indexes one group of a window's summary, with its offsets.
func (x *partitionIndex) add(g *framev1.SectionGroup, offsets storedlog.Ranges) {
	entry := g.GetLastEntry()
	key := keyOf(entry, g.GetDurable())
	merged := x.groups[key]
	if merged == nil {
		merged = &offsetGroup{leader: x.histories.LeaderOf(entry)}
		x.groups[key] = merged
	}
	merged.leader.LogStart = max(merged.leader.LogStart, entry.GetLogStartOffset())
	x.firstOffset = min(x.firstOffset, offsets[0].First, lowestLogStart(g))
	for _, r := range offsets {
		merged.offsets = merged.offsets.Add(r)
	}
}

// recordUpload records that a window has sections of the partition.
func (x *partitionIndex) recordUpload(w frame.Window) {
	if x.firstUpload.IsZero() || w.Start.Before(x.firstUpload) {
		x.firstUpload = w.Start
	}
	if lastMinute := w.End().Add(-time.Minute); lastMinute.After(x.lastUpload) {
		x.lastUpload = lastMinute
	}
}

// joinSpans replaces the spans with one that has their totals, but locates nothing.
func (x *partitionIndex) joinSpans() {
	total := Span{Range: x.spans[0].Range}
	for _, s := range x.spans {
		total.First, total.Last = min(total.First, s.First), max(total.Last, s.Last)
		total.offsets += s.offsets
		total.bytes += s.bytes
	}
	x.spans = append(make([]Span, 0, 2), total) // An earlier result of sortedSpans must not change.
}

// addSpans covers the offsets of a group with spans, starting a new span after each large gap. The group's sections and
// bytes are divided among the spans in proportion to their offsets.
func (x *partitionIndex) addSpans(window *IndexedWindow, g *framev1.SectionGroup, offsets storedlog.Ranges) {
	var offsetsInGroup int64
	for _, r := range offsets {
		offsetsInGroup += r.Len()
	}
	for len(offsets) > 0 {
		s := Span{Range: offsets[0], Window: window, AbsentFrom: g.GetAbsentFrom()}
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
		s.Sections = scale(g.GetSections(), s.offsets, offsetsInGroup)
		s.bytes = scale(g.GetBytes(), s.offsets, offsetsInGroup)
		x.spans = append(x.spans, s)
	}
}

// scale returns n*part/whole without overflow.
func scale(n, part, whole int64) int64 { return int64(float64(n) * (float64(part) / float64(whole))) }

// sortedSpans returns the spans by first offset. Later calls to add do not modify the result.
func (x *partitionIndex) sortedSpans() []Span {
	slices.SortFunc(x.spans, func(a, b Span) int { return cmp.Compare(a.First, b.First) })
	x.spans = slices.Clip(x.spans)
	return x.spans
}

// sections returns one Section for each range of consecutive offsets in each group.
func (x *partitionIndex) sections() []storedlog.Section {
	var sections []storedlog.Section
	for key, group := range x.groups {
		for _, offsets := range group.offsets {
			sections = append(sections, storedlog.Section{First: offsets.First, Last: offsets.Last, Leader: group.leader, Durable: key.durable})
		}
	}
	return sections
}
