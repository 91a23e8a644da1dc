package catalog

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
)

// coordinatorPin returns the pin of one of three partitions of __consumer_offsets, whose groups have read the fixture's topic.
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

func groupNames(pins *Pins) (names []string) {
	for pin := range pins.All() {
		for _, topic := range pin.GetCommittedOffsets().GetTopics() {
			for _, group := range topic.GetGroups() {
				if TopicID(topic.GetTopicId()) == catalogtest.TopicID {
					names = append(names, group.GetGroup())
				}
			}
		}
	}
	return names
}

func TestGroupsOutliveTheirTopic(t *testing.T) {
	f := catalogtest.New(t)
	expiry := DeletionExpiry{MinAge: 2 * day, IsComplete: true}
	selected := &framev1.Pin{TopicId: catalogtest.TopicID[:], BackedUp: true}
	deleted := []*framev1.DeletedTopic{{TopicId: catalogtest.TopicID[:]}}
	storeReport(t, f, 1, 0, &framev1.PinSet{Partitions: []*framev1.Pin{coordinatorPin(0, 0, "expired")}}, expiry)
	pins := storeReport(t, f, 1, 0, &framev1.PinSet{Partitions: []*framev1.Pin{coordinatorPin(0, 0)}}, expiry)
	require.Empty(t, groupNames(pins), "Kafka has removed the group of an existing topic")

	storeReport(t, f, 1, 0, &framev1.PinSet{Partitions: []*framev1.Pin{coordinatorPin(0, 0, "billing"), selected}}, expiry)
	storeReport(t, f, 1, 0, &framev1.PinSet{Partitions: []*framev1.Pin{coordinatorPin(0, 0)}, DeletedTopics: deleted}, expiry)
	moved := &framev1.PinSet{Partitions: []*framev1.Pin{coordinatorPin(0, 1)}}
	require.Equal(t, []string{"billing"}, groupNames(storeReport(t, f, 2, 0, moved, expiry)), "a broker that has not seen the deletion")
	require.Equal(t, []string{"billing"}, groupNames(storeReport(t, f, 2, day, moved, expiry)))
	require.Empty(t, groupNames(storeReport(t, f, 2, 3*day, moved, expiry)))
}

func TestGroupsOfDeletedTopicsAreBounded(t *testing.T) {
	f := catalogtest.New(t)
	var pins *Pins
	deleted := []*framev1.DeletedTopic{{TopicId: catalogtest.TopicID[:]}}
	storeReport(t, f, 1, 0, &framev1.PinSet{Partitions: []*framev1.Pin{coordinatorPin(0, 0, "billing")}}, DeletionExpiry{})
	for i := range byte(6) {
		tenant := coordinatorPin(0, 0, strings.Repeat("g", 1<<20))
		tenant.CommittedOffsets.Topics[0].TopicId = slices.Repeat([]byte{100 + i}, 16)
		pins = storeReport(t, f, 1, 0, &framev1.PinSet{Partitions: []*framev1.Pin{tenant}, DeletedTopics: deleted}, DeletionExpiry{})
		deleted = append(deleted, &framev1.DeletedTopic{TopicId: tenant.CommittedOffsets.Topics[0].GetTopicId()})
	}
	require.Less(t, proto.Size(pins.sets[1]), maxDeletedGroupsBytes+1<<20)
	require.Equal(t, []string{"billing"}, groupNames(pins))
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
