package catalog

import (
	"slices"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
)

// Successor describes what stays of a partition without its released copies, and without the own sections that a copy has replaced.
type Successor struct {
	// IsWhole reports whether a quorum of buckets has the log, as far as its leader has uploaded it.
	IsWhole bool
	// Leftover, unless it is empty, is the reason why values may stay that a compacted partition has lost before its leader's last copy.
	Leftover Leftover
}

// Leftover is a reason in [Successor].
type Leftover string

// The reasons why old values stay.
const (
	CopyInProgress Leftover = "the leader's copy is not complete yet: wait until walbridge backup list shows the topic as complete"
	NotReplaced    Leftover = "the leader's copy has not replaced the earlier uploads: upgrade its agent, or remove the batches that it skips"
	LostByKafka    Leftover = "the buckets have records that Kafka has lost: wait until the log has a segment above them, and elect a leader"
)

// SuccessorOf reads nothing but the index.
func (c *Catalog) SuccessorOf(p Partition) Successor {
	pin := c.Pins.Of(p.TopicID, p.ID)
	isKept := func(copyPin *framev1.Pin) bool { return !c.Pins.IsDeleted(TopicID(copyPin.GetTopicId())) }
	own, withCopy := c.logsOf(p, isKept)
	withCopy = slices.DeleteFunc(withCopy, func(l Log) bool { return l.ownFrom < pin.GetCopiedBelow() })
	l := c.choose(own, withCopy)
	if pin.GetCopiedBelow() > 0 && len(withCopy) > 0 {
		l = withCopy[0]
	}

	var copyPin *framev1.Pin
	if l.IsCopy() {
		copyPin = c.Pins.Of(l.copyID, p.ID)
	}
	uploaded := storedlog.Range{First: l.Offsets.First, Last: max(pin.GetUploaded().GetEndOffset(), copyPin.GetUploaded().GetEndOffset()) - 1}
	isUsable := l.Doubt == "" && (l.IsCopy() || (pin.GetCopiedBelow() == 0 && IsSelected(pin) && l.Plan().IsComplete()))
	s := Successor{IsWhole: isUsable && len(l.Durable().Gaps(uploaded)) == 0}
	if !IsCopied(pin) {
		return s
	}

	copies := c.Pins.copiesOf(partitionKey{p.TopicID, p.ID})
	newest := slices.IndexFunc(copies, IsCompleteCopy)
	switch {
	case pin.GetLacksCopySinceMs() > 0:
		s.Leftover = CopyInProgress
	case newest < 0:
	default:
		s.Leftover = c.leftoverOf(own, copies[newest], slices.DeleteFunc(slices.Clone(copies[newest+1:]), func(k *framev1.Pin) bool { return !isKept(k) }))
	}
	return s
}

// leftoverOf looks for records that Kafka's log has not passed, in the uploads before a partition's newest complete copy.
func (c *Catalog) leftoverOf(own Log, newest *framev1.Pin, earlier []*framev1.Pin) Leftover {
	pin := c.Pins.Of(own.TopicID, own.ID)
	l := c.logOfCopy(own.Partition, newest, nil)
	hasOffsets := func(stored Partition, offsets storedlog.Range) bool {
		index := c.partitions[stored]
		return index != nil && slices.ContainsFunc(index.sections(), func(s storedlog.Section) bool { return s.Offsets().Overlaps(offsets) })
	}
	for _, copyPin := range earlier {
		if !hasOffsets(PartitionOfPin(copyPin), l.Offsets) {
			continue
		}
		if copyPin.GetHighWatermark() > newest.GetHighWatermark() {
			return LostByKafka
		}
		return NotReplaced
	}
	switch {
	case hasOffsets(own.Partition, storedlog.Range{First: max(l.Offsets.First, pin.GetCopiedBelow()), Last: l.ownFrom - 1}):
		return NotReplaced
	case l.Plan().HasSupersededCommits():
		return LostByKafka
	}
	return ""
}
