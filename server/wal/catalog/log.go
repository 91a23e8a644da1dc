package catalog

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/wal/catalog/storedlog"
)

// Log is the stored log of one partition.
type Log struct {
	Partition
	storedlog.Log
	// Sections lists all stored offsets, including duplicates and truncated ones. Each element stands for consecutive
	// sections, and its Object contains the last section of its leader state. Use ReadBatches to read them.
	Sections []storedlog.Section
	// Released is the first offset that the leader's pin retains, or 0. GC may have deleted earlier records.
	Released int64

	spans []span
}

// Gap is a range of offsets that cannot be recovered.
type Gap struct {
	storedlog.Range
	Reason string `json:"reason"`
}

// partitionIndex accumulates the summaries of one partition.
type partitionIndex struct {
	groups map[groupKey]*offsetGroup
	spans  []span
}

// offsetGroup merges the section groups with the same key from all windows.
type offsetGroup struct {
	last    storedlog.Section
	offsets storedlog.Ranges
}

// span locates offsets: the window contains some of those in the range. Objects of adjacent windows are written
// concurrently, so their spans overlap.
type span struct {
	storedlog.Range
	window          string
	sections, bytes int64
}

// maxSpanGap is the largest gap within a span, as a multiple of the offsets in the window. Larger gaps, such as the one
// between a backfill and the end of the log, would make ReadBatches buffer the sections of many windows.
const maxSpanGap = 16

func (x *partitionIndex) add(window string, g *framev1.SectionGroup) {
	e, offsets := g.GetLastEntry(), offsetsOf(g)
	key := keyOf(e, g.GetDurable())
	group := x.groups[key]
	if group == nil {
		group = &offsetGroup{last: storedlog.Section{Last: -1, Leader: storedlog.LeaderOf(e), Durable: g.GetDurable()}}
		x.groups[key] = group
	}
	group.last.Leader.LogStart = max(group.last.Leader.LogStart, e.GetLogStartOffset())
	if e.GetLastOffset() > group.last.Last {
		group.last.Last, group.last.Object = e.GetLastOffset(), window+"/"+ulid.ULID(g.GetLastObject()).String()
	}
	total := int64(0)
	for _, r := range offsets {
		group.offsets, total = group.offsets.Add(r), total+r.Last-r.First+1
	}
	for len(offsets) > 0 {
		s, stored := span{Range: offsets[0], window: window}, int64(0)
		for ; len(offsets) > 0 && (offsets[0].First-s.Last)/maxSpanGap <= total; offsets = offsets[1:] {
			s.Last, stored = offsets[0].Last, stored+offsets[0].Last-offsets[0].First+1
		}
		s.sections, s.bytes = scale(g.GetSections(), stored, total), scale(g.GetBytes(), stored, total)
		x.spans = append(x.spans, s)
	}
}

// scale returns n*part/whole without overflow.
func scale(n, part, whole int64) int64 { return int64(float64(n) * (float64(part) / float64(whole))) }

// Logs reconstructs the log of each partition. The result is sorted by partition.
func (c *Catalog) Logs() (logs []Log) {
	for _, p := range slices.SortedFunc(maps.Keys(c.partitions), Partition.Compare) {
		l := Log{Partition: p, spans: c.partitions[p].spans}
		slices.SortFunc(l.spans, func(a, b span) int { return cmp.Compare(a.First, b.First) })
		for _, group := range c.partitions[p].groups {
			for _, r := range group.offsets {
				s := group.last
				s.First, s.Last = r.First, r.Last
				l.Sections = append(l.Sections, s)
			}
		}
		l.Log = storedlog.Build(l.Sections)
		if pin := c.Pins.Of(p.TopicID, p.ID); pin.GetLeaderEpoch() >= l.Newest.Leader.Epoch {
			l.Start, l.Released = max(l.Start, pin.GetLogStartOffset()), pin.GetFirstRequiredOffset()
		}
		logs = append(logs, l)
	}
	return logs
}

// Durable returns the offsets that are in a quorum of buckets.
func (l *Log) Durable() storedlog.Ranges {
	durable := l.With(slices.DeleteFunc(slices.Clone(l.Sections), func(s storedlog.Section) bool { return !s.Durable }))
	return durable.Stored()
}

// Bytes estimates the size of the stored record batches with the given offsets.
func (l *Log) Bytes(offsets storedlog.Range) (bytes int64) {
	for _, s := range l.spans {
		if both, ok := s.Intersect(offsets); ok {
			bytes += scale(s.bytes, both.Last-both.First+1, s.Last-s.First+1)
		}
	}
	return bytes
}

// NewestObject returns the object that contains the newest section.
func (l *Log) NewestObject() frame.ObjectID {
	_, id, _ := frame.ParseName(l.Newest.Object) // The catalog contains only valid names.
	return id
}

// StoredAt returns the time at which NewestObject was opened.
func (l *Log) StoredAt() time.Time { return ulid.Time(l.NewestObject().ULID.Time()) }
