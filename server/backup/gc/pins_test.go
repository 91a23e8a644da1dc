package gc

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/pins"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// A mistake must be reversible for a day, although the daemon restarts every hour with a wrong clock.
func TestDayOfGrace(t *testing.T) {
	const day = 24 * time.Hour
	for name, mistake := range map[string]*framev1.PinSet{
		"deleted topic":   {DeletedTopics: []*framev1.DeletedTopic{{TopicId: catalogtest.TopicID[:]}}},
		"deleted records": pinsFrom(0, 4, 4),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fx := newFixture(t, true)
				fx.putMinutes(2)
				opts := fx.options(unwrapped)
				opts.Retention = day
				fx.report.Pins = pinsFrom(0, 0, 0)
				runFor(t, New(opts), 2*time.Hour)
				require.Empty(t, names(t, fx.Buckets[0], "c/1"), "objects move to the archive after an hour")

				fx.report.Pins = mistake
				hours := 0
				for ; len(fx.offsets()[0]) == 4; hours++ {
					require.Less(t, hours, 27)
					require.LessOrEqual(t, len(names(t, fx.Buckets[0], "c/pins")), 28)
					opts.Clock = incarnation.NewClock(opts.Clock.Now().Add(365 * day))
					runFor(t, New(opts), time.Hour)
				}
				require.Greater(t, hours, 24)
			})
		})
	}
}

// Pins that change all the time are written more often. That must not speed up the clock of the grace.
func TestFrequentPinsDoNotShortenTheGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t, false)
		fx.putMinutes(2)
		opts := fx.options(unwrapped)
		start := time.Now()
		opts.Report = func() pins.Report {
			seconds := int64(time.Since(start) / time.Second)
			if seconds < 30*60 {
				return pins.Report{Pins: pinsFrom(0, 0, 0)}
			}
			return pins.Report{Pins: pinsFrom(0, 4, 4, seconds)} // Partition 2 has a short retention.
		}
		runFor(t, New(opts), 85*time.Minute)
		require.Len(t, fx.offsets()[0], 4)
	})
}

// A small deleted topic stays beside a large one for days, although the agent has long stopped reporting the deletion.
func TestDeletionIsListedUntilItIsUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t, true)
		small := catalog.TopicID{9}
		section := fx.Section(0, catalogtest.Batch(0, 0), 0, 1)
		section.Entry.TopicId = small[:]
		fx.PutFrame(nil, section, fx.Section(0, segmenttest.BatchOf(make([]byte, 256<<10), 0, 1, 0, 5), 0, 0))
		opts := fx.options(unwrapped)
		isListed := func() bool {
			stored, err := catalog.ReadPins(t.Context(), opts.Zonal, cluster)
			require.NoError(t, err)
			return stored.IsDeleted(small)
		}
		fx.report = pins.Report{Pins: pinsFrom(0, 0), LiveBrokers: []int32{broker}}
		fx.report.Pins.DeletedTopics = []*framev1.DeletedTopic{{TopicId: small[:]}}
		runFor(t, New(opts), time.Minute)

		fx.report.Pins = pinsFrom(0, 0)
		runFor(t, New(opts), 26*time.Hour)
		require.True(t, isListed())

		unreachable := faulty.NewPlan(1)
		unreachable.Outage(faulty.Faults{Fail: 1})
		withoutArchive := opts
		withoutArchive.Archive = &backends.Zone{Name: opts.Archive.Name, Bucket: faulty.Wrap(fx.archive, unreachable)}
		runFor(t, New(withoutArchive), 10*time.Minute)
		require.True(t, isListed(), "a daemon that cannot list the archive does not know which topics it has")

		fx.report.Pins = pinsFrom(0, 1)
		runFor(t, New(opts), 70*time.Minute)
		require.Empty(t, names(t, fx.archive, "c/1"))
		runFor(t, New(opts), 3*time.Minute)
		require.False(t, isListed())
	})
}

// The small topic is in the archive of a decommissioned broker. Its deletion must stay listed while the restarted daemon, which will
// collect that broker, has not listed that archive.
func TestDeletionOutlastsAnIncompleteAdoption(t *testing.T) {
	for name, disturb := range map[string]func(opts *Options, report pins.Report){
		"the archive is not adopted yet": func(*Options, pins.Report) {},
		"the first pass has no report": func(opts *Options, report pins.Report) {
			restarted := time.Now()
			opts.Report = func() pins.Report {
				if time.Since(restarted) < 5*time.Second {
					return pins.Report{}
				}
				return report
			}
		},
		"the broker has stopped": func(opts *Options, report pins.Report) {
			report.Age = time.Hour
			opts.Report = func() pins.Report { return report }
		},
		"the brokers cannot be listed": func(opts *Options, _ pins.Report) { opts.Store = unlistableBrokers{opts.Store} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fx := newFixture(t, true)
				fx.Broker = broker + 1
				small := catalog.TopicID{9}
				section := fx.Section(0, catalogtest.Batch(0, 0), 0, 1)
				section.Entry.TopicId = small[:]
				fx.PutFrame(nil, section, fx.Section(0, segmenttest.BatchOf(make([]byte, 256<<10), 0, 1, 0, 5), 0, 0))
				opts := fx.options(unwrapped)
				fx.report = pins.Report{Pins: pinsFrom(0, 0), LiveBrokers: []int32{broker}}
				fx.report.Pins.DeletedTopics = []*framev1.DeletedTopic{{TopicId: small[:]}}
				runFor(t, New(opts), time.Minute)
				fx.report.Pins = pinsFrom(0, 0)
				runFor(t, New(opts), 70*time.Minute)
				require.Empty(t, names(t, fx.Buckets[0], "c/2"), "the window is archived")
				require.NoError(t, fx.storePins(opts.Zonal, fx.report.Pins, 26*time.Hour)) // A day has passed.

				disturb(&opts, fx.report)
				runFor(t, New(opts), 130*time.Minute)
				stored, err := catalog.ReadPins(t.Context(), opts.Zonal, cluster)
				require.NoError(t, err)
				require.True(t, stored.IsDeleted(small), "GC would retain the topic forever")
			})
		})
	}
}

type unlistableBrokers struct{ catalog.Store }

func (s unlistableBrokers) Dirs(ctx context.Context, dir string) ([]string, error) {
	if dir == cluster {
		return nil, errDown
	}
	return s.Store.Dirs(ctx, dir)
}

// A broker that was restarted with empty topic lists must end its backup's pins. A cluster without a backup needs none.
func TestPinsOfADisabledBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t, false)
		opts := fx.options(unwrapped)
		disabled := pins.Report{Pins: pinsFrom(0, 7), IsBackupDisabled: true}
		fx.report = disabled
		runFor(t, New(opts), 5*time.Minute)
		require.Empty(t, names(t, fx.Buckets[0], "c/pins"))

		fx.report = pins.Report{Pins: pinsFrom(0, 0)}
		runFor(t, New(opts), time.Minute)
		fx.report = disabled
		runFor(t, New(opts), 5*time.Second)
		stored, err := catalog.ReadPins(t.Context(), opts.Zonal, cluster)
		require.NoError(t, err)
		require.EqualValues(t, 7, stored.Of(catalogtest.TopicID, 0).GetFirstRequiredOffset())
	})
}

// The archive hangs, and so do the passes.
func TestPinsWaitForNoPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t, true)
		hanging := faulty.NewPlan(1)
		hanging.Outage(faulty.Faults{Hang: 1})
		fx.archive = faulty.Wrap(fx.archive, hanging)
		var reported atomic.Pointer[framev1.PinSet]
		opts := fx.options(unwrapped)
		opts.Report = func() pins.Report { return pins.Report{Pins: reported.Load()} }
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { New(opts).Run(ctx) })
		defer func() {
			cancel()
			running.Wait()
		}()

		// delayOf returns how long the report of a pin takes to be stored.
		delayOf := func(pin *framev1.Pin) time.Duration {
			start := time.Now()
			pin.TopicId = catalogtest.TopicID[:]
			reported.Store(&framev1.PinSet{Partitions: []*framev1.Pin{pin}, ReportedAtMs: start.UnixMilli()})
			for {
				time.Sleep(time.Second)
				stored, err := catalog.ReadPins(ctx, opts.Zonal, cluster)
				require.NoError(t, err)
				if stored.ReportedAt(broker).Equal(start) {
					return time.Since(start)
				}
				require.Less(t, time.Since(start), 2*Interval)
			}
		}
		const promptly = 5 * time.Second
		require.LessOrEqual(t, delayOf(&framev1.Pin{}), promptly)
		require.LessOrEqual(t, delayOf(&framev1.Pin{BackedUp: true}), promptly)
		require.LessOrEqual(t, delayOf(&framev1.Pin{LeaderEpoch: 1}), promptly)
		require.LessOrEqual(t, delayOf(&framev1.Pin{LeaderEpoch: 1, LogStartOffset: 5}), promptly)
		onlyHighWatermark := &framev1.Pin{LeaderEpoch: 1, LogStartOffset: 5, HighWatermark: 9}
		require.InDelta(t, Interval, delayOf(onlyHighWatermark), float64(promptly))
		onlyTime := &framev1.Pin{LeaderEpoch: 1, LogStartOffset: 5, HighWatermark: 9}
		require.InDelta(t, Interval, delayOf(onlyTime), float64(promptly))
	})
}
