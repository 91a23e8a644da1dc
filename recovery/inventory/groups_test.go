package inventory

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
)

// coordinatorPin returns the pin of one of three partitions of __consumer_offsets, whose groups have read the fixture's topic.
func coordinatorPin(partition, epoch int32, groups ...string) *framev1.Pin {
	pin := &framev1.Pin{
		TopicId: slices.Repeat([]byte{9}, 16), Topic: offsetsTopic, Partition: partition, PartitionCount: 3, LeaderEpoch: epoch,
		CommittedOffsets: &framev1.CommittedOffsets{},
	}
	for _, group := range groups {
		offsets := &framev1.GroupOffsets{Group: group, Partitions: []int32{0}, Offsets: []int64{5}, LeaderEpochs: []int32{0}}
		pin.CommittedOffsets.Topics = append(pin.CommittedOffsets.Topics,
			&framev1.TopicOffsets{TopicId: catalogtest.TopicID[:], Groups: []*framev1.GroupOffsets{offsets}})
	}
	return pin
}

func TestUnknownCoordinators(t *testing.T) {
	f := catalogtest.New(t)
	unread := coordinatorPin(1, 0)
	unread.CommittedOffsets = nil
	pins := storeReport(t, f, 1, 0, &framev1.PinSet{}, catalog.DeletionExpiry{})
	require.Zero(t, coordinatorsOf(pins).groupsOf(catalogtest.TopicID, &framev1.TopicSettings{}).UnknownPartitions)
	require.Equal(t, 3, coordinatorsOf(pins).groupsOf(catalogtest.TopicID, &framev1.TopicSettings{OffsetsPartitions: 3}).UnknownPartitions)
	pins = storeReport(t, f, 1, 0, &framev1.PinSet{Partitions: []*framev1.Pin{coordinatorPin(0, 0), unread}}, catalog.DeletionExpiry{})
	require.Equal(t, 2, coordinatorsOf(pins).groupsOf(catalogtest.TopicID, nil).UnknownPartitions)
}
