package catalog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
)

func TestDeletionKeepsItsEarliestTime(t *testing.T) {
	f := catalogtest.New(t)
	deletion := func(atMs int64) *framev1.PinSet {
		return &framev1.PinSet{ReportedAtMs: atMs, DeletedTopics: []*framev1.DeletedTopic{{TopicId: catalogtest.TopicID[:]}}}
	}
	storeReport(t, f, 1, 0, deletion(5000), DeletionExpiry{})
	storeReport(t, f, 1, time.Second, deletion(90_000), DeletionExpiry{})
	pins := storeReport(t, f, 2, 0, deletion(60_000), DeletionExpiry{})
	require.Equal(t, map[TopicID]time.Time{catalogtest.TopicID: time.UnixMilli(5000)}, pins.DeletedAt())
	require.EqualValues(t, 5000, pins.sets[2].GetDeletedTopics()[0].GetDeletedAtMs())
}

func TestDeletionOfAnEarlierVersionGetsATime(t *testing.T) {
	f := catalogtest.New(t)
	earlier := &framev1.PinSet{ReportedAtMs: 100_000, DeletedTopics: []*framev1.DeletedTopic{{TopicId: catalogtest.TopicID[:], Sequence: 10}}}
	for zone := range f.Buckets {
		f.Put(zone, catalogtest.Cluster+"/pins/1-70", MarshalChecksummed(earlier))
	}
	pins := storeReport(t, f, 1, 0, &framev1.PinSet{ReportedAtMs: 900_000}, DeletionExpiry{})
	require.EqualValues(t, 40_000, pins.sets[1].GetDeletedTopics()[0].GetDeletedAtMs())
}

func TestCoordinatorsInheritTheLeaderChanges(t *testing.T) {
	f := catalogtest.New(t)
	lead := func(broker, epoch int32, atMs int64) *framev1.Pin {
		pin := &framev1.Pin{TopicId: catalogtest.TopicID[:], Topic: OffsetsTopic, LeaderEpoch: epoch, ReportedAtMs: atMs}
		return storeReport(t, f, broker, 0, &framev1.PinSet{Partitions: []*framev1.Pin{pin}}, DeletionExpiry{}).Of(catalogtest.TopicID, 0)
	}
	lead(1, 3, 1000)
	lead(2, 5, 2000)
	lead(2, 5, 3000)
	lead(1, 3, 3500) // An isolated former leader.
	pin := lead(3, 6, 4000)
	for atMs, epoch := range map[int64]int32{999: -1, 1000: 3, 2000: 5, 3999: 5, 9000: 6} {
		require.Equal(t, epoch, LeaderEpochAt(pin, time.UnixMilli(atMs)), atMs)
	}
	for epoch := range int32(maxLeaderChanges) {
		pin = lead(3, 7+epoch, 5000)
	}
	require.Len(t, pin.GetLeaderChanges(), maxLeaderChanges)
	require.EqualValues(t, 7, pin.GetLeaderChanges()[0].GetLeaderEpoch())
}
