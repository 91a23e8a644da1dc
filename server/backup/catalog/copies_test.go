package catalog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
)

// copyWith returns the pin of a complete copy in leader epoch 1, broker epoch 1 and with a high watermark of 10, after some changes.
func copyWith(number int64, changes ...func(*framev1.Pin)) *framev1.Pin {
	pin := catalogtest.CopyPin(number, 1, 10)
	for _, change := range changes {
		change(pin)
	}
	return pin
}

func ownWith(change func(*framev1.Pin)) *framev1.Pin {
	pin := catalogtest.CopiedPin(1, 10)
	change(pin)
	return pin
}

func setOf(pins ...*framev1.Pin) *framev1.PinSet { return &framev1.PinSet{Partitions: pins} }

// Each case has the first copy in broker 1's pins, and then a report of broker 2.
func TestWhatReleasesACopy(t *testing.T) {
	incomplete := func(pin *framev1.Pin) { pin.Copy.CompletedAtMs = 0 }
	skipping := func(pin *framev1.Pin) { pin.Skipped = []*framev1.SkippedRange{{FirstOffset: 3, LastOffset: 3}} }
	elected := func(pin *framev1.Pin) { pin.LeaderEpoch = 2 }
	startingAt := func(offset int64, changes ...func(*framev1.Pin)) *framev1.Pin {
		return ownWith(func(pin *framev1.Pin) {
			pin.LogStartOffset = offset
			for _, change := range changes {
				change(pin)
			}
		})
	}
	empty := func(pin *framev1.Pin) { pin.HighWatermark = 0 }
	deletion := &framev1.PinSet{DeletedTopics: []*framev1.DeletedTopic{{TopicId: catalogtest.TopicID[:]}}}
	for name, test := range map[string]struct {
		first      *framev1.Pin
		report     *framev1.PinSet
		missQuorum bool
		isReleased bool
	}{
		"a later copy":                  {first: copyWith(1), report: setOf(copyWith(2)), isReleased: true},
		"a later leader's copy":         {first: copyWith(2), report: setOf(copyWith(1, elected)), isReleased: true},
		"a later process's copy":        {first: copyWith(2), report: setOf(copyWith(1, func(p *framev1.Pin) { p.Copy.BrokerEpoch = 2 })), isReleased: true},
		"not an earlier process's copy": {first: copyWith(1, func(p *framev1.Pin) { p.Copy.BrokerEpoch = 2 }), report: setOf(copyWith(2))},
		"not a former leader's copy":    {first: copyWith(1, elected), report: setOf(copyWith(2))},
		"not an incomplete copy":        {first: copyWith(1), report: setOf(copyWith(2, incomplete))},
		"none by an incomplete copy":    {first: copyWith(1, incomplete), report: setOf(copyWith(2, incomplete))},
		"not a pin without a quorum":    {first: copyWith(1), report: setOf(copyWith(2)), missQuorum: true},
		"not a lower high watermark":    {first: copyWith(1), report: setOf(copyWith(2, elected, func(p *framev1.Pin) { p.HighWatermark = 9 }))},
		"not another partition's copy":  {first: copyWith(1), report: setOf(copyWith(2, func(p *framev1.Pin) { p.Partition = 1 }))},
		"not another topic's copy":      {first: copyWith(1), report: setOf(copyWith(2, func(p *framev1.Pin) { p.Copy.SourceTopicId = make([]byte, 16) }))},
		"not a copy with a gap":         {first: copyWith(1), report: setOf(copyWith(2, skipping))},
		"one with a gap, by the same":   {first: copyWith(1, skipping), report: setOf(copyWith(2, skipping)), isReleased: true},
		"an abandoned one, by any":      {first: copyWith(1, incomplete), report: setOf(copyWith(2, skipping)), isReleased: true},

		"the topic's deletion":                 {first: copyWith(1), report: deletion, isReleased: true},
		"a later log start at its end":         {first: copyWith(1), report: setOf(startingAt(10, elected)), isReleased: true},
		"not a log start within it":            {first: copyWith(1), report: setOf(startingAt(9, elected))},
		"not a log start without a quorum":     {first: copyWith(1), report: setOf(startingAt(10, elected)), missQuorum: true},
		"not the log start of the same report": {first: copyWith(1), report: setOf(startingAt(10))},
		"not a log start that has not moved":   {first: copyWith(1, empty), report: setOf(startingAt(0, elected))},
	} {
		t.Run(name, func(t *testing.T) {
			f := catalogtest.New(t)
			pins := storeReport(t, f, 1, 0, setOf(test.first), DeletionExpiry{})
			update := pins.Update(2, test.report, 0, DeletionExpiry{})
			f.Put(0, update.Name, update.Content)
			if !test.missQuorum {
				f.Put(1, update.Name, update.Content)
				f.Put(2, update.Name, update.Content)
			}
			pins = storeReport(t, f, 3, 0, setOf(), DeletionExpiry{})

			require.Equal(t, test.isReleased, pins.IsDeleted(TopicID(test.first.GetTopicId())))
			tail := f.SectionOfCopy(test.first, catalogtest.Batch(0, 10), 10, 11) // It is newer than the pin.
			require.Equal(t, !test.isReleased, pins.Retains(tail.Entry))
		})
	}
}

func TestAnEndedCopyFollowsTheLogStart(t *testing.T) {
	f := catalogtest.New(t)
	ended := copyWith(1)
	pins := storeReport(t, f, 1, 0, setOf(ended, ownWith(func(pin *framev1.Pin) { pin.LogStartOffset = 4 })), DeletionExpiry{})
	require.False(t, pins.Retains(f.SectionOfCopy(ended, catalogtest.Batch(0, 2), 2, 3).Entry))
	require.True(t, pins.Retains(f.SectionOfCopy(ended, catalogtest.Batch(0, 4), 4, 5).Entry))
}

func TestAReleasedCopyLeavesThePins(t *testing.T) {
	f := catalogtest.New(t)
	expiry := DeletionExpiry{MinAge: 2 * day, IsComplete: true}
	crashed := copyWith(1, func(pin *framev1.Pin) { pin.Copy.CompletedAtMs = 0 })
	running := setOf(catalogtest.CopiedPin(1, 10), copyWith(2))
	storeReport(t, f, 1, 0, setOf(crashed), expiry)
	var pins *Pins
	for _, uptime := range []time.Duration{0, 0, 3 * day, 3 * day} {
		pins = storeReport(t, f, 1, uptime, running, expiry)
	}
	require.Len(t, pins.sets[1].GetPartitions(), 2)
	require.Empty(t, pins.sets[1].GetDeletedTopics())
}

func TestLaterLeadersInheritTheLackOfACopy(t *testing.T) {
	f := catalogtest.New(t)
	start := catalogtest.Window
	report := func(broker int32, at, since time.Time) *framev1.Pin {
		pin := catalogtest.CopiedPin(broker, 10)
		pin.ReportedAtMs, pin.LacksCopySinceMs = at.UnixMilli(), new(max(since.UnixMilli(), 0))
		return storeReport(t, f, broker, 0, setOf(pin), DeletionExpiry{}).Of(catalogtest.TopicID, 0)
	}
	require.False(t, IsCopyOverdue(report(1, start.Add(59*time.Minute), start)))
	require.True(t, IsCopyOverdue(report(2, start.Add(time.Hour), start.Add(time.Hour))))
	require.False(t, IsCopyOverdue(report(2, start.Add(2*time.Hour), time.Time{})))
	require.False(t, IsCopyOverdue(report(3, start.Add(3*time.Hour), start.Add(3*time.Hour))))
}
