package audit

import (
	"fmt"
	"maps"
	"slices"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
)

// offsets is a set of offsets in several partitions. No partition has an empty element. Its methods do not modify it.
type offsets map[catalog.Partition]storedlog.Ranges

// transform returns the set that has the result of f for each partition.
func (o offsets) transform(f func(catalog.Partition, storedlog.Ranges) storedlog.Ranges) offsets {
	result := offsets{}
	for partition, ranges := range o {
		if transformed := f(partition, ranges); len(transformed) > 0 {
			result[partition] = transformed
		}
	}
	return result
}

func (o offsets) minus(other offsets) offsets {
	return o.transform(func(p catalog.Partition, ranges storedlog.Ranges) (rest storedlog.Ranges) {
		for _, r := range ranges {
			rest = append(rest, other[p].Gaps(r)...)
		}
		return rest
	})
}

func (o offsets) intersect(other offsets) offsets { return o.minus(o.minus(other)) }

func (o offsets) union(other offsets) offsets {
	result := offsets{}
	for _, set := range []offsets{o, other} {
		for partition, ranges := range set {
			for _, r := range ranges {
				result[partition] = result[partition].Add(r)
			}
		}
	}
	return result
}

// from returns the offsets of the uploaded partitions, from the offset that first selects in their pins.
func (o offsets) from(uploads map[catalog.Partition]*framev1.Pin, first func(*framev1.Pin) int64) offsets {
	return o.transform(func(p catalog.Partition, ranges storedlog.Ranges) storedlog.Ranges {
		if uploads[p] == nil {
			return nil
		}
		return ranges.Within(storedlog.Range{First: first(uploads[p]), Last: storedlog.MaxOffset})
	})
}

// inLog returns the offsets that Kafka still has, in any tier.
func (o offsets) inLog(uploads map[catalog.Partition]*framev1.Pin) offsets {
	return o.from(uploads, (*framev1.Pin).GetLogStartOffset)
}

// onDisk returns the offsets that the agent can read.
func (o offsets) onDisk(uploads map[catalog.Partition]*framev1.Pin) offsets {
	return o.from(uploads, func(pin *framev1.Pin) int64 { return pin.GetUploaded().GetLocalLogStartOffset() })
}

// inSuccessorsOf returns the offsets in the copies of the partitions whose earlier copies are in another set. The agent answers a request
// for a copy with a new one.
func (o offsets) inSuccessorsOf(requested offsets) offsets {
	isReplaced := map[string]bool{}
	for partition := range requested {
		if partition.TopicID.IsCopy() {
			isReplaced[partition.String()] = true
		}
	}
	return o.transform(func(p catalog.Partition, ranges storedlog.Ranges) storedlog.Ranges {
		if !p.TopicID.IsCopy() || !isReplaced[p.String()] {
			return nil
		}
		return ranges
	})
}

func (o offsets) partitions() []catalog.Partition {
	return slices.SortedFunc(maps.Keys(o), catalog.Partition.Compare)
}

func (o offsets) summarize() *walbridgev1.MissingOffsets { return o.summarizeLost(nil) }

// summarizeLost also gives the cause of the ranges that have left the disk.
func (o offsets) summarizeLost(uploads map[catalog.Partition]*framev1.Pin) *walbridgev1.MissingOffsets {
	summary := &walbridgev1.MissingOffsets{}
	for _, partition := range o.partitions() {
		for _, r := range o[partition] {
			gap := catalog.Gap{Range: r}
			if r.Last < uploads[partition].GetUploaded().GetLocalLogStartOffset() {
				gap.Reason = "they are only in tiered storage"
			}
			addRange(summary, partition, gap)
		}
	}
	return summary
}

// maxNamedRanges limits the ranges that a summary names.
const maxNamedRanges = 3

func addRange(summary *walbridgev1.MissingOffsets, partition catalog.Partition, gap catalog.Gap) {
	summary.Offsets += uint64(gap.Len())
	summary.Ranges++
	if len(summary.FirstRanges) == maxNamedRanges {
		return
	}
	text := fmt.Sprintf("%s at offsets %d to %d", partition, gap.First, gap.Last)
	if gap.Reason != "" {
		text += " (" + gap.Reason + ")"
	}
	summary.FirstRanges = append(summary.FirstRanges, text)
}

func uploadedRange(pin *framev1.Pin) storedlog.Range {
	return storedlog.Range{First: pin.GetUploaded().GetStartOffset(), Last: pin.GetUploaded().GetEndOffset() - 1}
}
