package catalog

import (
	"fmt"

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
