package catalog

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// The times in this file let a reader choose a snapshot of the groups, and judge whether it is stale.

// OffsetsTopic has the groups' offsets. Each group belongs to one of its partitions, whose leader is the group's coordinator.
const OffsetsTopic = "__consumer_offsets"

// maxLeaderChanges limits the leader changes in a pin.
const maxLeaderChanges = 32

// DeletedAt returns the earliest time at which a broker has reported each deletion. The pins of earlier versions have no such time, and
// give a later one, from their sequence numbers.
func (p *Pins) DeletedAt() map[TopicID]time.Time {
	times := map[TopicID]time.Time{}
	for broker, set := range p.sets {
		for _, deleted := range set.GetDeletedTopics() {
			at := timeOf(deleted.GetDeletedAtMs())
			if at.IsZero() {
				at = timeOf(set.GetReportedAtMs() - 1000*(p.listing.sequences[broker][0]-deleted.GetSequence()))
			}
			topic := TopicID(deleted.GetTopicId())
			if !at.IsZero() && (times[topic].IsZero() || at.Before(times[topic])) {
				times[topic] = at
			}
		}
	}
	return times
}

// LeaderEpochAt returns the highest leader epoch that a partition of OffsetsTopic is known to have had by some time, or -1. The pin may
// be nil.
func LeaderEpochAt(pin *framev1.Pin, at time.Time) int32 {
	for _, change := range slices.Backward(pin.GetLeaderChanges()) {
		if change.GetReportedAtMs() <= at.UnixMilli() {
			return change.GetLeaderEpoch()
		}
	}
	return -1
}

// recordLeaderChanges adds the stored leader changes, and their own, to a broker's new pins of OffsetsTopic. It replaces those pins.
func (p *Pins) recordLeaderChanges(pins map[partitionKey]*framev1.Pin) {
	for key, pin := range pins {
		if pin.GetTopic() != OffsetsTopic {
			continue
		}
		changes := slices.DeleteFunc(slices.Clone(p.latest.at(key).message.GetLeaderChanges()), func(change *framev1.LeaderChange) bool {
			return change.GetLeaderEpoch() > pin.GetLeaderEpoch()
		})
		if len(changes) == 0 || changes[len(changes)-1].GetLeaderEpoch() < pin.GetLeaderEpoch() {
			changes = append(changes, &framev1.LeaderChange{LeaderEpoch: pin.GetLeaderEpoch(), ReportedAtMs: pin.GetReportedAtMs()})
		}
		pins[key] = proto.CloneOf(pin)
		pins[key].LeaderChanges = changes[max(len(changes)-maxLeaderChanges, 0):]
	}
}
