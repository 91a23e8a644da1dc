package catalog

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
)

// coordinatorPin returns an earlier agent's pin of one of three partitions of __consumer_offsets, whose groups have read the fixture's topic.
func coordinatorPin(partition, epoch int32, groups ...string) *framev1.Pin {
	pin := &framev1.Pin{
		TopicId: slices.Repeat([]byte{9}, 16), Topic: "__consumer_offsets", Partition: partition, PartitionCount: 3, LeaderEpoch: epoch,
		CommittedOffsets: &framev1.CommittedOffsets{},
	}
	for _, group := range groups {
		offsets := &framev1.GroupOffsets{Group: group, Partitions: []int32{0}, Offsets: []int64{5}, LeaderEpochs: []int32{0}}
		pin.CommittedOffsets.Topics = append(pin.CommittedOffsets.Topics,
			&framev1.TopicOffsets{TopicId: catalogtest.TopicID[:], Groups: []*framev1.GroupOffsets{offsets}})
	}
	return pin
}

func TestPinsKeepTheGroupsOfAnEarlierAgent(t *testing.T) {
	pin := coordinatorPin(1, 2, "billing")
	pins := storeReport(t, catalogtest.New(t), 1, 0, &framev1.PinSet{Partitions: []*framev1.Pin{pin}}, DeletionExpiry{})
	require.Equal(t, "billing", pins.Of(TopicID(pin.GetTopicId()), 1).GetCommittedOffsets().GetTopics()[0].GetGroups()[0].GetGroup())
}

func TestMalformedOffsetsAreInvalid(t *testing.T) {
	pin := coordinatorPin(0, 0, "billing")
	set := &framev1.PinSet{Partitions: []*framev1.Pin{pin}}
	require.NoError(t, CheckPins(set))
	pin.CommittedOffsets.Topics[0].Groups[0].Offsets = nil
	require.ErrorContains(t, CheckPins(set), "billing")
	pin.CommittedOffsets.Topics[0].TopicId = nil
	require.ErrorContains(t, CheckPins(set), "0 bytes")
}
