package catalogtest

import (
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/frame"
)

// CopiedPin returns the own pin of partition 0 of Topic, whose leader has a complete copy of it.
func CopiedPin(leaderEpoch int32, highWatermark int64) *framev1.Pin {
	return &framev1.Pin{
		TopicId: TopicID[:], Topic: Topic, LeaderEpoch: leaderEpoch, HighWatermark: highWatermark, ReportedAtMs: Window.UnixMilli(),
		Selected: true, RestoreStartOffset: new(int64(0)), LacksCopySinceMs: new(int64(0)),
	}
}

// CopyPin returns the pin of a complete copy of that partition. Its number determines its ID.
func CopyPin(number int64, leaderEpoch int32, highWatermark int64) *framev1.Pin {
	id := [16]byte{6: 0x8c, 7: 0x0b, 15: byte(number)}
	return &framev1.Pin{
		TopicId: id[:], Topic: Topic, LeaderEpoch: leaderEpoch, HighWatermark: highWatermark, ReportedAtMs: Window.UnixMilli(),
		BackedUp: true, RestoreStartOffset: new(int64(0)), Uploaded: &framev1.UploadedRange{EndOffset: highWatermark},
		Copy: &framev1.Copy{SourceTopicId: TopicID[:], BrokerEpoch: 1, Number: number, CompletedAtMs: Window.UnixMilli()},
	}
}

// SectionOfCopy is like Section, for the copy that a pin describes.
func (f *Fixture) SectionOfCopy(pin *framev1.Pin, data []byte, first, last int64) frame.Section {
	section := f.Section(pin.GetPartition(), data, first, last)
	section.Entry.TopicId, section.Entry.Topic = pin.GetTopicId(), pin.GetTopic()
	return section
}
