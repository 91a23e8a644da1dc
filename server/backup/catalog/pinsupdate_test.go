package catalog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
)

const day = 24 * time.Hour

// storeReport stores a report of a broker whose daemons have run for the given time, and returns the resulting pins.
func storeReport(t *testing.T, f *catalogtest.Fixture, broker int32, uptime time.Duration, report *framev1.PinSet, e DeletionExpiry) *Pins {
	pins, err := ReadPins(t.Context(), f.Quorum(), catalogtest.Cluster)
	require.NoError(t, err)
	update := pins.Update(broker, report, seconds(uptime), e)
	for zone := range f.Buckets {
		f.Put(zone, update.Name, update.Content)
	}
	pins, err = ReadPins(t.Context(), f.Quorum(), catalogtest.Cluster)
	require.NoError(t, err)
	return pins
}

func TestFormerLeadersPinKeepsItsTime(t *testing.T) {
	f := catalogtest.New(t)
	topic := catalogtest.TopicID
	first := &framev1.PinSet{ReportedAtMs: 1000, Partitions: []*framev1.Pin{
		{TopicId: topic[:], Partition: 0, PartitionCount: 2, ReportedAtMs: 1000},
		{TopicId: topic[:], Partition: 1, PartitionCount: 2, ReportedAtMs: 1000},
	}}
	storeReport(t, f, 1, 0, first, DeletionExpiry{})

	second := &framev1.PinSet{ReportedAtMs: 2000, Partitions: []*framev1.Pin{
		{TopicId: topic[:], Partition: 1, PartitionCount: 5, ReportedAtMs: 2000},
	}}
	pins := storeReport(t, f, 1, 0, second, DeletionExpiry{})
	require.Equal(t, time.UnixMilli(1000), PinTime(pins.Of(topic, 0)))
	require.Equal(t, time.UnixMilli(2000), PinTime(pins.Of(topic, 1)))
	require.Zero(t, PinTime(pins.Of(topic, 2)))
	require.EqualValues(t, 5, pins.Of(topic, 1).GetPartitionCount())

	repeated := &framev1.PinSet{ReportedAtMs: 3000, Partitions: []*framev1.Pin{{TopicId: topic[:], Partition: 1, ReportedAtMs: 2500}}}
	pins = storeReport(t, f, 1, 0, repeated, DeletionExpiry{})
	require.Equal(t, time.UnixMilli(2500), PinTime(pins.Of(topic, 1)), "the last pin of a deleted topic has its own time")
}

func TestTopicIsAwaitedUntilItsLeadersSelectIt(t *testing.T) {
	f := catalogtest.New(t)
	topic := catalogtest.TopicID
	selected := []*framev1.Pin{{TopicId: topic[:], Topic: "orders", PartitionCount: 2}}
	awaited := func(broker int32, timeMs int64, partitions ...*framev1.Pin) []*framev1.Pin {
		report := &framev1.PinSet{ReportedAtMs: timeMs, Partitions: partitions, AwaitedTopics: selected}
		return storeReport(t, f, broker, 0, report, DeletionExpiry{}).sets[broker].GetAwaitedTopics()
	}
	storeReport(t, f, 1, 0, &framev1.PinSet{ReportedAtMs: 1000}, DeletionExpiry{})
	storeReport(t, f, 3, 0, &framev1.PinSet{ReportedAtMs: 2000, Partitions: []*framev1.Pin{{TopicId: topic[:]}}}, DeletionExpiry{})
	for i, broker := range []int32{1, 2, 1} {
		listed := awaited(broker, int64(5000+i))
		require.Len(t, listed, 1)
		require.Equal(t, "orders", listed[0].GetTopic())
		require.EqualValues(t, 2, listed[0].GetPartitionCount())
		require.EqualValues(t, 2000, listed[0].GetReportedAtMs(), "the last report without the topic")
	}
	require.Len(t, awaited(3, 6000, &framev1.Pin{TopicId: topic[:], Selected: true}), 1)
	require.Empty(t, awaited(2, 6000, &framev1.Pin{TopicId: topic[:], Partition: 1, Selected: true}))
	require.Empty(t, awaited(1, 600_000))

	selected[0].PartitionCount = 3
	require.EqualValues(t, 600_000, awaited(1, 660_000)[0].GetReportedAtMs(), "broker 3 is stale, and has awaited other partitions")

	require.Error(t, CheckPins(&framev1.PinSet{AwaitedTopics: []*framev1.Pin{{TopicId: topic[:], Topic: "../x"}}}))
}

func TestDeletionsExpireByTime(t *testing.T) {
	topic := catalogtest.TopicID
	pinned := &framev1.PinSet{Partitions: []*framev1.Pin{{TopicId: topic[:], BackedUp: true}}}
	deleted := &framev1.PinSet{DeletedTopics: []*framev1.DeletedTopic{{TopicId: topic[:]}}}
	empty := &framev1.PinSet{}
	erased := DeletionExpiry{MinAge: 2 * day, IsComplete: true}
	stored := DeletionExpiry{MinAge: 2 * day, IsComplete: true, StoredTopics: map[TopicID]bool{topic: true}}

	t.Run("whatever else is deleted", func(t *testing.T) {
		f := catalogtest.New(t)
		storeReport(t, f, 1, 0, pinned, erased)
		storeReport(t, f, 1, day, deleted, erased)
		cleanup := &framev1.PinSet{}
		for i := range 12_000 {
			id := TopicID{0xff, byte(i >> 8), byte(i)}
			cleanup.DeletedTopics = append(cleanup.DeletedTopics, &framev1.DeletedTopic{TopicId: id[:]})
			cleanup.Partitions = append(cleanup.Partitions, &framev1.Pin{TopicId: id[:], BackedUp: i > 0})
		}
		storeReport(t, f, 1, 2*day, cleanup, erased)
		pins := storeReport(t, f, 1, 3*day-time.Minute, empty, erased)
		require.True(t, pins.IsDeleted(topic))
		require.NotNil(t, pins.Of(topic, 0))
		require.Nil(t, pins.Of(TopicID{0xff}, 0), "a topic without a backup needs no pin")

		storeReport(t, f, 1, 4*day, empty, erased)
		pins = storeReport(t, f, 1, 4*day, empty, erased)
		require.Empty(t, pins.sets[1].GetDeletedTopics())
		require.Empty(t, pins.sets[1].GetPartitions())
	})

	for name, expiry := range map[string]DeletionExpiry{"not while it is stored": stored, "not before all windows are inspected": {MinAge: 2 * day}} {
		t.Run(name, func(t *testing.T) {
			f := catalogtest.New(t)
			storeReport(t, f, 1, 0, pinned, expiry)
			storeReport(t, f, 1, 0, deleted, expiry)
			storeReport(t, f, 1, 300*day, empty, expiry)
			pins := storeReport(t, f, 1, 300*day, empty, expiry)
			require.True(t, pins.IsDeleted(topic))
			require.Nil(t, pins.Of(topic, 0))
			require.False(t, storeReport(t, f, 1, 300*day, empty, erased).IsDeleted(topic))
		})
	}

	t.Run("not while another broker stores it", func(t *testing.T) {
		f := catalogtest.New(t)
		storeReport(t, f, 1, 0, deleted, erased)
		storeReport(t, f, 2, 0, empty, stored)
		require.True(t, storeReport(t, f, 1, 9*day, empty, erased).IsDeleted(topic))
		require.False(t, storeReport(t, f, 2, 9*day, empty, erased).IsDeleted(topic))
	})

	t.Run("not while a broker that is down has its pin", func(t *testing.T) {
		f := catalogtest.New(t)
		storeReport(t, f, 2, 0, pinned, erased)
		storeReport(t, f, 1, 0, deleted, erased)
		require.True(t, storeReport(t, f, 1, 9*day, empty, erased).IsDeleted(topic))
		storeReport(t, f, 2, 0, empty, erased)
		storeReport(t, f, 2, 3*day, empty, erased)
		require.Empty(t, storeReport(t, f, 1, 9*day, empty, erased).sets[1].GetDeletedTopics())
	})
}
