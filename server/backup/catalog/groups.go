package catalog

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
)

// checkCommittedOffsets returns an error if the offsets, which may be nil, are not valid.
func checkCommittedOffsets(committed *framev1.CommittedOffsets) error {
	for _, topic := range committed.GetTopics() {
		if len(topic.GetTopicId()) != len(TopicID{}) {
			return fmt.Errorf("the topic id of committed offsets has %d bytes, want 16", len(topic.GetTopicId()))
		}
		for _, group := range topic.GetGroups() {
			count := len(group.GetPartitions())
			if len(group.GetOffsets()) != count || len(group.GetLeaderEpochs()) != count {
				return fmt.Errorf("the offsets of group %.80q do not match its partitions", group.GetGroup())
			}
		}
	}
	return nil
}

// maxDeletedGroupsBytes limits the groups of deleted topics in a broker's pins, which a tenant could otherwise fill.
const maxDeletedGroupsBytes = 4 << 20

// keepDeletedGroups adds to a broker's new pins the groups of deleted topics that only the stored pins still have, because Kafka drops a
// topic's offsets together with the topic. The topics with the fewest bytes come first. It replaces the pins that it changes.
func (p *Pins) keepDeletedGroups(pins map[partitionKey]*framev1.Pin, isRecentlyDeleted func(TopicID) bool) {
	type kept struct {
		into  *framev1.CommittedOffsets
		topic *framev1.TopicOffsets
		bytes int
	}
	var all []kept
	for key, pin := range pins {
		if pin.GetCommittedOffsets() == nil {
			continue
		}
		pin = proto.CloneOf(pin)
		pins[key] = pin
		isReported := map[TopicID]bool{}
		for _, topic := range pin.GetCommittedOffsets().GetTopics() {
			isReported[TopicID(topic.GetTopicId())] = true
		}
		for _, topic := range p.latest[key].GetCommittedOffsets().GetTopics() {
			if id := TopicID(topic.GetTopicId()); !isReported[id] && isRecentlyDeleted(id) {
				all = append(all, kept{into: pin.GetCommittedOffsets(), topic: topic, bytes: proto.Size(topic)})
			}
		}
	}
	slices.SortFunc(all, func(a, b kept) int { return cmp.Compare(a.bytes, b.bytes) })
	total := 0
	for _, k := range all {
		total += k.bytes
		if total > maxDeletedGroupsBytes {
			omitted := k.topic.GetOmittedGroups() + int32(len(k.topic.GetGroups()))
			k.topic = &framev1.TopicOffsets{TopicId: k.topic.GetTopicId(), OmittedGroups: omitted}
		}
		k.into.Topics = append(k.into.Topics, k.topic)
	}
}

// Continuation returns the offset at which a consumer continues in this log, given its committed offset and leader epoch. As in a
// consumer, a truncation after the commit moves it back to where the logs diverge.
func (l *Log) Continuation(offset int64, leaderEpoch int32) int64 {
	if leaderEpoch >= 0 && leaderEpoch <= l.Epochs[len(l.Epochs)-1].Epoch {
		return min(offset, l.EndOfEpoch(leaderEpoch))
	}
	return min(offset, l.divergence) // The commit may be of a later version of the log.
}

// divergenceOf returns the offset up to which a log that ends with a leader epoch equals the log of a later pin, which may be nil.
func divergenceOf(later *framev1.Pin, epoch int32) int64 {
	if later == nil {
		return storedlog.MaxOffset
	}
	log := storedlog.Log{Epochs: leaderEpochs(later, nil)}
	if len(log.Epochs) == 0 || log.Epochs[0].Epoch > epoch { // The pin's history does not reach back that far.
		return 0
	}
	return log.EndOfEpoch(epoch)
}
