package catalog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
)

// replacing returns the own pin of a leader whose last whole copy ends at an offset.
func replacing(leaderEpoch int32, copiedBelow int64) *framev1.Pin {
	pin := catalogtest.CopiedPin(leaderEpoch, 10)
	pin.CopiedBelow = copiedBelow
	return pin
}

func ownEntry(leaderEpoch int32, last int64) *framev1.Entry {
	return &framev1.Entry{TopicId: catalogtest.TopicID[:], Topic: catalogtest.Topic, LeaderEpoch: leaderEpoch, LastOffset: last, Restorable: true}
}

// Each case has a first report of broker 1, and may have a second one of a broker.
func TestWhatReleasesOwnSections(t *testing.T) {
	copied := ownEntry(1, 5)
	copied.TopicId = copyWith(1).GetTopicId()
	for name, test := range map[string]struct {
		first, second *framev1.PinSet
		broker        int32
		missQuorum    bool
		entry         *framev1.Entry
		isReleased    bool
	}{
		"the leader's copy":              {first: setOf(replacing(1, 6)), entry: ownEntry(1, 5), isReleased: true},
		"a later leader's copy":          {first: setOf(replacing(2, 6)), entry: ownEntry(1, 5), isReleased: true},
		"not a section across its end":   {first: setOf(replacing(1, 6)), entry: ownEntry(1, 6)},
		"not a later leader's section":   {first: setOf(replacing(1, 6)), entry: ownEntry(2, 5)},
		"not the section of a copy":      {first: setOf(replacing(1, 6), copyWith(1)), entry: copied},
		"not the pin of a copy":          {first: setOf(replacing(1, 0), copyWith(1)), entry: ownEntry(1, 5)},
		"not a section without offsets":  {first: setOf(replacing(1, 6)), entry: &framev1.Entry{TopicId: catalogtest.TopicID[:]}},
		"not a pin without a quorum":     {first: setOf(replacing(1, 0)), second: setOf(replacing(1, 6)), broker: 1, missQuorum: true, entry: ownEntry(1, 5)},
		"not a former leader's copy":     {first: setOf(replacing(1, 6)), second: setOf(replacing(2, 0)), broker: 2, entry: ownEntry(1, 5)},
		"not a copy that ends lower now": {first: setOf(replacing(1, 6)), second: setOf(replacing(1, 4)), broker: 1, entry: ownEntry(1, 5)},
	} {
		t.Run(name, func(t *testing.T) {
			f := catalogtest.New(t)
			pins := storeReport(t, f, 1, 0, test.first, DeletionExpiry{})
			if test.second != nil {
				update := pins.Update(test.broker, test.second, 0, DeletionExpiry{})
				for zone := range f.Buckets {
					if zone == 0 || !test.missQuorum {
						f.Put(zone, update.Name, update.Content)
					}
				}
			}
			pins = storeReport(t, f, 3, 0, setOf(), DeletionExpiry{})
			require.Equal(t, !test.isReleased, pins.Retains(test.entry))
		})
	}
}

func TestReplacedOwnSectionsStayForADay(t *testing.T) {
	f := catalogtest.New(t)
	isRetainedAfter := func(uptime time.Duration, copiedBelow int64) bool {
		storeReport(t, f, 1, uptime, setOf(replacing(1, copiedBelow)), DeletionExpiry{})
		history, err := ReadPinHistory(t.Context(), f.Quorum(), catalogtest.Cluster, day)
		require.NoError(t, err)
		return history.Retains(ownEntry(1, 5))
	}
	require.True(t, isRetainedAfter(0, 0))
	require.True(t, isRetainedAfter(day, 6))
	require.True(t, isRetainedAfter(2*day-time.Minute, 6))
	require.False(t, isRetainedAfter(2*day, 6))
	require.True(t, isRetainedAfter(2*day+time.Minute, 0), "the agent has found a loss in its copy")
}

func TestLaterLeadersInheritTheChangeToCompact(t *testing.T) {
	f := catalogtest.New(t)
	report := func(broker int32, atMs int64, policy string) int64 {
		pin := catalogtest.CopiedPin(broker, 10)
		pin.ReportedAtMs, pin.Settings = atMs, &framev1.TopicSettings{Defaults: map[string]string{"cleanup.policy": policy}}
		return storeReport(t, f, broker, 0, setOf(pin), DeletionExpiry{}).Of(catalogtest.TopicID, 0).GetCompactedAtMs()
	}
	require.Zero(t, report(1, 1, "compact"))
	require.Zero(t, report(1, 2, "delete"))
	require.EqualValues(t, 3, report(2, 3, "compact,delete"))
	require.EqualValues(t, 3, report(3, 4, "compact"))
	require.EqualValues(t, 3, report(3, 5, "delete"))
}
