package frame

import (
	"fmt"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

const (
	// idSize is the length of Kafka's UUIDs in bytes.
	idSize = 16
	// maxTopic is Kafka's limit for the length of a topic's name, which becomes part of a directory's name.
	maxTopic = 249
)

// Validate returns an *InvalidError if an entry is not valid in a frame. It ignores position and crc32c, which are set
// last. Unless restorable is set, it also ignores the fields that frame.proto marks with (R).
//
// It accepts everything that Kafka may do: the log start offset may lie within or after the batches (DeleteRecords),
// and the epoch history may end before leader_epoch, or start after batches from before message format 2.
func Validate(e *framev1.Entry) error {
	omitsTopic := e.GetRelayed() && e.GetTopic() == ""
	switch {
	case len(e.GetTopicId()) != idSize || [idSize]byte(e.GetTopicId()) == [idSize]byte{}:
		return invalid("topic_id", "%.32x", e.GetTopicId(), "16 bytes, not all zero")
	case !omitsTopic && !isLegalTopic(e.GetTopic()):
		return invalid("topic", "%.300q", e.GetTopic(), `1 to 249 of a-z A-Z 0-9 . _ -, not "." or ".."`)
	case e.GetPartition() < 0:
		return invalid("partition", "%d", e.GetPartition(), "0 or more")
	case !e.GetRelayed() && len(e.GetSegmentId()) != idSize:
		return invalid("segment_id", "%.32x", e.GetSegmentId(), "16 bytes")
	case e.GetRelayed() && e.GetRestorable():
		return invalid("restorable", "%t", true, "false for an entry that is relayed")
	case e.GetEncrypted() && !e.GetRelayed():
		return invalid("encrypted", "%t", true, "false for an entry that is not relayed")
	case e.GetLength() == 0 || e.GetLength() > MaxSize:
		return invalid("length", "%d", e.GetLength(), fmt.Sprintf("1 to %d", MaxSize))
	case e.GetRestorable():
		return validateRestorable(e)
	}
	return nil
}

// validateRestorable checks the fields that only a restorable entry has.
func validateRestorable(e *framev1.Entry) error {
	switch {
	case e.GetBrokerEpoch() < 0:
		return invalid("broker_epoch", "%d", e.GetBrokerEpoch(), "0 or more")
	case e.GetLeaderEpoch() < 0:
		return invalid("leader_epoch", "%d", e.GetLeaderEpoch(), "0 or more")
	case e.GetBaseOffset() < 0:
		return invalid("base_offset", "%d", e.GetBaseOffset(), "0 or more")
	case e.GetLastOffset() < e.GetBaseOffset():
		return invalid("last_offset", "%d", e.GetLastOffset(), fmt.Sprintf("base_offset %d or more", e.GetBaseOffset()))
	case e.GetMaxTimestampMs() < -1:
		return invalid("max_timestamp_ms", "%d", e.GetMaxTimestampMs(), "-1 or more")
	case e.GetLogStartOffset() < 0:
		return invalid("log_start_offset", "%d", e.GetLogStartOffset(), "0 or more")
	case e.GetHighWatermark() < 0:
		return invalid("high_watermark", "%d", e.GetHighWatermark(), "0 or more")
	case len(e.GetLogDirId()) != idSize:
		return invalid("log_dir_id", "%.32x", e.GetLogDirId(), "16 bytes")
	case e.GetSegmentBytes() <= 0:
		return invalid("segment_bytes", "%d", e.GetSegmentBytes(), "1 or more")
	}
	return validateLineage(e)
}

// validateLineage checks an entry's leader epoch history against the guarantees of Kafka's LeaderEpochFileCache. A
// leader's history is never empty. Epochs and start offsets both ascend strictly, because an epoch without records is
// replaced by the next epoch. In addition, no epoch may start within the section, whose batches all have the same
// leader epoch.
func validateLineage(e *framev1.Entry) error {
	lineage := e.GetLineage()
	if len(lineage) == 0 {
		return invalid("lineage", "%s", "empty", "at least one leader epoch")
	}
	// epoch and offset are those of the last element that was checked.
	epoch := int32(-1)
	offset := int64(-1)
	for i, l := range lineage {
		if l.GetEpoch() <= epoch {
			return invalid(fmt.Sprintf("lineage[%d].epoch", i), "%d", l.GetEpoch(), fmt.Sprintf("more than %d", epoch))
		}
		if l.GetStartOffset() <= offset {
			return invalid(fmt.Sprintf("lineage[%d].start_offset", i), "%d", l.GetStartOffset(),
				fmt.Sprintf("more than %d", offset))
		}
		epoch = l.GetEpoch()
		offset = l.GetStartOffset()
		if offset > e.GetBaseOffset() && offset <= e.GetLastOffset() {
			return invalid(fmt.Sprintf("lineage[%d].start_offset", i), "%d", offset,
				fmt.Sprintf("none within the entry, after %d and up to %d", e.GetBaseOffset(), e.GetLastOffset()))
		}
	}
	if epoch > e.GetLeaderEpoch() {
		return invalid("last epoch of the lineage", "%d",
			epoch, fmt.Sprintf("leader_epoch %d or less", e.GetLeaderEpoch()))
	}
	return nil
}

// HighWatermark returns the offset below which a restorable entry shows the partition's records to be committed. If the
// writer has not stated it, all records up to the entry's last one count as committed, so that no loss is overlooked.
func HighWatermark(e *framev1.Entry) int64 {
	if e.HighWatermark == nil {
		return e.GetLastOffset() + 1
	}
	return e.GetHighWatermark()
}

// BatchEpoch returns the leader epoch in which a restorable entry's batches were written. It may be older than the
// epoch of the leader that stored them. It is -1 if the batches lie before the epoch history.
func BatchEpoch(e *framev1.Entry) int32 {
	epoch := int32(-1)
	for _, l := range e.GetLineage() {
		if l.GetStartOffset() <= e.GetBaseOffset() {
			epoch = l.GetEpoch()
		}
	}
	return epoch
}

// isLegalTopic reports whether Kafka allows a topic name.
func isLegalTopic(topic string) bool {
	if topic == "" || len(topic) > maxTopic || topic == "." || topic == ".." {
		return false
	}
	for i := range len(topic) {
		c := topic[i]
		isLetter := ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z')
		isDigit := '0' <= c && c <= '9'
		if !isLetter && !isDigit && c != '.' && c != '_' && c != '-' {
			return false
		}
	}
	return true
}
