package catalog

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// A copy is one leader's upload of a cleaned log, below the original batches that the topic's own ID gets (ADR 21). It is an ordinary
// stored log with the topic's name, a topic ID of its own, and a pin that names the real ID. This file has the pins of copies, and the
// rule that releases a copy. copylog.go reads them.

// CopyDeadline is how long a partition may lack a complete, current copy before that is a fault.
const CopyDeadline = time.Hour

// IsCopy reports whether an ID is that of a copy. Such an ID is a UUID of version 8, whereas those of Kafka's topics have version 4.
func (id TopicID) IsCopy() bool { return id[6] == 0x8c && id[7] == 0x0b }

// IsCopied reports whether the partition of a topic's own pin is compacted, or has or needs a copy.
func IsCopied(pin *framev1.Pin) bool { return pin != nil && pin.LacksCopySinceMs != nil }

// IsCopyOverdue reports whether the partition of a topic's own pin had lacked a complete, current copy for CopyDeadline.
func IsCopyOverdue(pin *framev1.Pin) bool {
	since := timeOf(pin.GetLacksCopySinceMs())
	return !since.IsZero() && PinTime(pin).Sub(since) >= CopyDeadline
}

// IsCompleteCopy reports whether a pin is that of a copy whose sections give the partition's table, with the own sections above it.
func IsCompleteCopy(pin *framev1.Pin) bool { return pin.GetCopy().GetCompletedAtMs() > 0 }

// isWholeCopy reports whether a copy is complete, and its leader has skipped none of its records.
func isWholeCopy(pin *framev1.Pin) bool { return IsCompleteCopy(pin) && len(pin.GetSkipped()) == 0 }

// sourceKeyOf returns the partition that a copy's pin is a copy of.
func sourceKeyOf(pin *framev1.Pin) partitionKey {
	return partitionKey{TopicID(pin.GetCopy().GetSourceTopicId()), pin.GetPartition()}
}

// compareCopies orders the pins of one partition's copies by their beginning. A leader epoch can survive a restart of the broker, and
// the number of a copy does not.
func compareCopies(a, b *framev1.Pin) int {
	return cmp.Or(
		cmp.Compare(a.GetLeaderEpoch(), b.GetLeaderEpoch()),
		cmp.Compare(a.GetCopy().GetBrokerEpoch(), b.GetCopy().GetBrokerEpoch()),
		cmp.Compare(a.GetCopy().GetNumber(), b.GetCopy().GetNumber()),
	)
}

// copiesOf returns the latest pins of a partition's copies, newest first.
func (p *Pins) copiesOf(source partitionKey) (pins []*framev1.Pin) {
	for _, key := range p.copies[source] {
		if pin := p.latest.at(key).message; pin != nil {
			pins = append(pins, pin)
		}
	}
	slices.SortFunc(pins, func(a, b *framev1.Pin) int { return compareCopies(b, a) })
	return pins
}

// SourceOf returns the partition that a stored partition is a copy of. It returns the stored partition if the pins show no such copy.
func (p *Pins) SourceOf(stored Partition) Partition {
	if !stored.TopicID.IsCopy() {
		return stored
	}
	if pin := p.Of(stored.TopicID, stored.ID); pin.GetCopy() != nil {
		stored.TopicID = sourceKeyOf(pin).topic
	}
	return stored
}

// ReleasableCopies returns the pins of the copies that no recovery needs, and that no broker lists as deleted yet. A broker's next
// pins list them, and they then expire like deleted topics.
func (p *Pins) ReleasableCopies() (pins []*framev1.Pin) {
	for source, keys := range p.copies {
		for _, key := range keys {
			pin := p.latest.at(key).message
			if !p.deleted[key.topic] && (p.deleted[source.topic] || p.isReplaced(pin) || p.hasLeftTheLog(pin)) {
				pins = append(pins, pin)
			}
		}
	}
	return pins
}

// IsCopiedOver reports whether the latest leader's copy has replaced a section under a topic's own ID.
func (p *Pins) IsCopiedOver(e *framev1.Entry) bool {
	return isCopiedOver(p.latest.at(partitionKey{TopicID(e.GetTopicId()), e.GetPartition()}), e)
}

// isCopiedOver applies a topic's own pin, which may be zero. Only that pin can tell, because a later copy may end below an earlier one, and
// then needs the sections in between. So may the copy of a later leader.
func isCopiedOver(own storedPin, e *framev1.Entry) bool {
	return !TopicID(e.GetTopicId()).IsCopy() && e.GetLeaderEpoch() <= own.leaderEpoch && e.GetLastOffset() < own.copiedBelow
}

// isReplaced reports whether a quorum of buckets has the pin of a later copy with everything that a copy has. The later copy of a log
// that was truncated, or has started on an empty disk, has a lower high watermark.
func (p *Pins) isReplaced(pin *framev1.Pin) bool {
	return slices.ContainsFunc(p.copies[sourceKeyOf(pin)], func(key partitionKey) bool {
		later := p.durable.at(key).message
		return IsCompleteCopy(later) &&
			compareCopies(later, pin) > 0 &&
			later.GetHighWatermark() >= pin.GetHighWatermark() &&
			(isWholeCopy(later) || !isWholeCopy(pin))
	})
}

// hasLeftTheLog reports whether a copy has ended, and the log start offset has since moved to its end. A leader reports its
// current copies together with the topic's own pin.
func (p *Pins) hasLeftTheLog(pin *framev1.Pin) bool {
	own := p.durable[sourceKeyOf(pin)]
	return own != nil && own.isLaterThan(pin) && own.logStartOffset > pin.GetLogStartOffset() && own.logStartOffset >= pin.GetHighWatermark()
}

// inherit returns a reported pin with what only the partition's stored pin, which may be nil, can show.
func inherit(reported, stored *framev1.Pin) *framev1.Pin {
	pin := inheritLack(reported, stored)
	compactedAt := stored.GetCompactedAtMs()
	if stored.GetSettings() != nil && !hasCompactPolicy(stored) && hasCompactPolicy(pin) {
		compactedAt = pin.GetReportedAtMs()
	}
	if compactedAt != 0 {
		pin = proto.CloneOf(pin)
		pin.CompactedAtMs = compactedAt
	}
	return pin
}

func hasCompactPolicy(pin *framev1.Pin) bool {
	const key = "cleanup.policy"
	return strings.Contains(cmp.Or(pin.GetSettings().GetOverrides()[key], pin.GetSettings().GetDefaults()[key]), "compact")
}

// inheritLack returns a reported pin whose lack of a copy began no later than that of the stored pin, which may be nil. Otherwise
// frequent elections would hide that no copy is ever completed.
func inheritLack(reported, stored *framev1.Pin) *framev1.Pin {
	since := stored.GetLacksCopySinceMs()
	if since == 0 || reported.GetLacksCopySinceMs() <= since {
		return reported
	}
	pin := proto.CloneOf(reported)
	pin.LacksCopySinceMs = &since
	return pin
}
