package catalog

import (
	"testing"

	"github.com/stretchr/testify/require"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
)

func TestTopicInheritsFromTheBrokerOfItsPin(t *testing.T) {
	f := catalogtest.New(t)
	topic, older := catalogtest.TopicID, TopicID{7}
	stored := &framev1.TopicSettings{
		Overrides: map[string]string{"segment.ms": "5"}, OmittedKeys: []string{"flush.ms"}, Defaults: map[string]string{"retention.ms": "9"},
	}
	storeReport(t, f, 1, 0, &framev1.PinSet{Partitions: []*framev1.Pin{{TopicId: older[:], Settings: stored}}}, DeletionExpiry{})
	storeReport(t, f, 2, 0, &framev1.PinSet{
		Partitions:    []*framev1.Pin{{TopicId: topic[:], Settings: stored}},
		TopicDefaults: map[string]string{"min.insync.replicas": "2", "segment.ms": "1", "flush.ms": "1", "retention.ms": "1"},
	}, DeletionExpiry{})
	pins := storeReport(t, f, 3, 0, &framev1.PinSet{TopicDefaults: map[string]string{"min.insync.replicas": "3"}}, DeletionExpiry{})

	settings, hasAllDefaults := pins.SettingsOf(topic)
	require.True(t, hasAllDefaults)
	require.Equal(t, map[string]string{"min.insync.replicas": "2", "retention.ms": "9"}, settings.GetDefaults())
	settings, hasAllDefaults = pins.SettingsOf(older)
	require.False(t, hasAllDefaults)
	require.Equal(t, stored.GetDefaults(), settings.GetDefaults())
	settings, _ = pins.SettingsOf(TopicID{8})
	require.Nil(t, settings)
}

func TestDeselectedTopicKeepsItsSettings(t *testing.T) {
	f := catalogtest.New(t)
	topic := catalogtest.TopicID
	expiry := DeletionExpiry{MinAge: 2 * day, IsComplete: true}
	report := func(pin *framev1.Pin) *framev1.PinSet {
		pin.TopicId, pin.PartitionCount = topic[:], 2
		return &framev1.PinSet{Partitions: []*framev1.Pin{pin}}
	}
	replicas := func(pins *Pins) int32 { return pins.Of(topic, 0).GetSettings().GetReplicationFactor() }
	storeReport(t, f, 1, 0, report(&framev1.Pin{BackedUp: true, Settings: &framev1.TopicSettings{ReplicationFactor: 3}}), expiry)

	deselected := report(&framev1.Pin{})
	require.EqualValues(t, 3, replicas(storeReport(t, f, 1, day, deselected, expiry)))
	require.Nil(t, deselected.GetPartitions()[0].GetSettings(), "the report is shared")
	storeReport(t, f, 1, day, report(&framev1.Pin{Partition: 1}), expiry)
	require.EqualValues(t, 3, replicas(storeReport(t, f, 2, day, report(&framev1.Pin{LeaderEpoch: 1}), expiry)), "a later leader")

	deleted := &framev1.PinSet{DeletedTopics: []*framev1.DeletedTopic{{TopicId: topic[:]}}}
	storeReport(t, f, 1, 5*day, deleted, expiry)
	pins := storeReport(t, f, 2, 5*day, deleted, expiry)
	require.EqualValues(t, 3, replicas(pins), "its records stay for a day")
	require.NotNil(t, pins.Of(topic, 1))

	storeReport(t, f, 2, 8*day, &framev1.PinSet{}, expiry)
	pins = storeReport(t, f, 1, 8*day, &framev1.PinSet{}, expiry)
	require.Nil(t, pins.Of(topic, 0))
	require.Nil(t, pins.Of(topic, 1))
}

func TestSettingsHaveTheTimeOfTheSelection(t *testing.T) {
	f := catalogtest.New(t)
	for i, step := range []struct {
		isSelected bool
		wantMs     int64
	}{{true, 1}, {true, 1}, {false, 3}, {false, 3}, {true, 5}} {
		pin := &framev1.Pin{TopicId: catalogtest.TopicID[:], LeaderEpoch: int32(i), ReportedAtMs: int64(i + 1), Selected: step.isSelected}
		if step.isSelected {
			pin.Settings = &framev1.TopicSettings{}
		}
		pins := storeReport(t, f, int32(i%2), 0, &framev1.PinSet{Partitions: []*framev1.Pin{pin}}, DeletionExpiry{})
		require.Equal(t, step.wantMs, pins.Of(catalogtest.TopicID, 0).GetSettings().GetSelectionChangedAtMs(), i)
	}
}
