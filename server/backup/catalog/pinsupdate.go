package catalog

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

const (
	// maxDeletedTopics bounds the deleted topics that a broker remembers. GC needs a topic's ID only until the topic's data
	// has expired.
	maxDeletedTopics = 10_000
	// maxDeletedPins bounds the pins that a broker keeps for deleted topics.
	maxDeletedPins = 10_000
)

// PinsUpdate is the object that stores a broker's new pins.
type PinsUpdate struct {
	Name     string
	Sequence int64
	Content  []byte
}

// Update merges a broker's valid report with the broker's stored pins. The sequence number of the result is at least
// minSequence, and exceeds those of the broker's other objects. Update does not modify p.
func (p *Pins) Update(broker int32, report *framev1.PinSet, minSequence int64) PinsUpdate {
	sequence := minSequence
	if stored := p.listing.sequences[broker]; len(stored) > 0 {
		sequence = max(sequence, stored[0]+1)
	}
	merged := p.merge(p.sets[broker], report)
	return PinsUpdate{Name: p.listing.name(broker, sequence), Sequence: sequence, Content: MarshalChecksummed(merged)}
}

// merge combines a broker's stored pins with its report. A pin that is not reported again is kept until a later leader's
// pin is durable: if all records have expired, the pin is the only evidence of the log end offset. The pins of a deleted
// topic stay for the same reason, if the topic was backed up.
func (p *Pins) merge(stored, report *framev1.PinSet) *framev1.PinSet {
	pins := map[partitionKey]*framev1.Pin{}
	deletedIDs := slices.Concat(stored.GetDeletedTopicIds(), report.GetDeletedTopicIds())
	for _, pin := range slices.Concat(stored.GetPartitions(), report.GetPartitions()) {
		key := keyOfPin(pin)
		hasLaterLeader := pin.GetLeaderEpoch() < p.durable[key].GetLeaderEpoch()
		if !hasLaterLeader {
			pins[key] = pin
		}
		if p.deleted[key.topic] { // This broker may have been down at the time.
			deletedIDs = append(deletedIDs, pin.GetTopicId())
		}
	}
	deletedIDs = withoutDuplicates(deletedIDs)

	pinsByTopic := map[TopicID][]*framev1.Pin{}
	for key, pin := range pins {
		pinsByTopic[key.topic] = append(pinsByTopic[key.topic], pin)
	}
	forgotten := max(len(deletedIDs)-maxDeletedTopics, 0)
	deletedPins := 0
	for i, id := range slices.Backward(deletedIDs) {
		topicPins := pinsByTopic[TopicID(id)]
		isWanted := i >= forgotten && slices.ContainsFunc(topicPins, (*framev1.Pin).GetBackedUp)
		if isWanted && deletedPins < maxDeletedPins {
			deletedPins += len(topicPins)
		} else {
			delete(pinsByTopic, TopicID(id))
		}
	}

	kept := slices.Concat(slices.Collect(maps.Values(pinsByTopic))...)
	slices.SortFunc(kept, func(a, b *framev1.Pin) int {
		return cmp.Or(bytes.Compare(a.GetTopicId(), b.GetTopicId()), cmp.Compare(a.GetPartition(), b.GetPartition()))
	})
	return &framev1.PinSet{Partitions: kept, DeletedTopicIds: deletedIDs[forgotten:], ReportedAtMs: report.GetReportedAtMs()}
}

// withoutDuplicates keeps the first occurrence of each topic ID.
func withoutDuplicates(ids [][]byte) (unique [][]byte) {
	isSeen := map[TopicID]bool{}
	for _, id := range ids {
		if !isSeen[TopicID(id)] {
			isSeen[TopicID(id)] = true
			unique = append(unique, id)
		}
	}
	return unique
}
