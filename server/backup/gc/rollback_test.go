package gc

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/pins"
)

// Broker 0's pins have released all records for a whole retention period. Only the report of broker 1 can protect them.
func TestRollback(t *testing.T) {
	deleted := &framev1.PinSet{DeletedTopics: []*framev1.DeletedTopic{{TopicId: catalogtest.TopicID[:]}}}
	justDeleted := &framev1.PinSet{Partitions: pinsFrom(0, 0, 0).Partitions, DeletedTopics: deleted.DeletedTopics}
	leader := pins.Report{Pins: pinsFrom(1, 0, 0)}
	always := func(r pins.Report) func(time.Duration) pins.Report {
		return func(time.Duration) pins.Report { return r }
	}
	for name, tc := range map[string]struct {
		stored *framev1.PinSet
		// isStoredAgain is set if broker 0 keeps reporting its pins.
		isStoredAgain bool
		report        func(uptime time.Duration) pins.Report
		isRetained    bool
		isRolledBack  bool
	}{
		"a deleted topic returns":  {stored: deleted, report: always(leader), isRetained: true, isRolledBack: true},
		"an earlier epoch returns": {stored: pinsFrom(2, 4, 4), report: always(leader), isRetained: true, isRolledBack: true},
		"an epoch is used again":   {stored: pinsFrom(1, 4, 4), report: always(leader), isRetained: true, isRolledBack: true},
		"the daemon starts before its broker": {stored: deleted, isRetained: true, isRolledBack: true, report: func(uptime time.Duration) pins.Report {
			if uptime < 10*time.Minute {
				return pins.Report{}
			}
			return leader
		}},
		"the leaders move away after the alarm": {stored: deleted, isRetained: true, isRolledBack: true, report: func(uptime time.Duration) pins.Report {
			if uptime < 10*time.Minute {
				return leader
			}
			return pins.Report{Pins: pinsFrom(0)}
		}},
		"a deletion": {stored: deleted, report: always(pins.Report{Pins: justDeleted})},
		"a leader change": {stored: pinsFrom(2, 4, 4), report: func(uptime time.Duration) pins.Report {
			if uptime < 2*time.Minute { // The broker's metadata is far behind.
				return leader
			}
			return pins.Report{Pins: pinsFrom(0)}
		}},
		"a stopped or fenced broker":           {stored: pinsFrom(2, 4, 4), report: always(pins.Report{Pins: leader.Pins, Age: time.Minute}), isRetained: true},
		"a broker that has missed its fencing": {stored: pinsFrom(2, 4, 4), isStoredAgain: true, report: always(leader), isRetained: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fx := newFixture(t, false)
				fx.putMinutes(2)
				time.Sleep(2 * time.Hour)
				put := func(sequence int) {
					for zone := range fx.Buckets {
						fx.Put(zone, fmt.Sprint("c/pins/0-", sequence), catalog.MarshalChecksummed(tc.stored))
					}
				}
				put(0)
				put(3600)
				opts := fx.options(unwrapped)
				start := time.Now()
				opts.Report = func() pins.Report { return tc.report(time.Since(start)) }
				c := New(opts)
				runInBackground(t, c)
				for minute := 1; minute <= 20; minute++ {
					time.Sleep(time.Minute + time.Millisecond)
					if !tc.isRolledBack {
						require.NoError(t, c.Status().WindowErr)
					}
					if tc.isStoredAgain {
						for _, pin := range tc.stored.GetPartitions() {
							pin.ReportedAtMs = time.Now().UnixMilli()
						}
						put(3600 + 60*minute)
					}
				}
				require.Equal(t, tc.isRetained, len(fx.offsets()[0]) == 4)
				require.Less(t, len(names(t, fx.Buckets[0], "c/pins")), 40, "the obsolete pins objects are still deleted")
				if tc.isRolledBack {
					require.ErrorIs(t, c.Status().WindowErr, pins.ErrRolledBack)
				}
			})
		})
	}
}
