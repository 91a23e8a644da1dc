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
	"github.com/walbridge/walbridge/server/backup/groupstore"
	"github.com/walbridge/walbridge/server/backup/groupstore/groupstoretest"
	"github.com/walbridge/walbridge/server/backup/pins"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// The buckets have a snapshot of each of the last 48 hours, and the retention is a day.
func TestSnapshotsOfGroupsExpire(t *testing.T) {
	const day = 24 * time.Hour
	// A history has the ages of a broker's pins objects, the oldest first.
	type history []time.Duration
	steady := history{day, 0}
	for name, tc := range map[string]struct {
		histories map[int32]history
		live      []int32
		// isUnconfirmed is set if the agent has not reported.
		isUnconfirmed bool
		wantHours     int
	}{
		"a topic that was deleted 23 hours ago keeps its groups": {histories: map[int32]history{1: steady}, live: []int32{1}, wantHours: 26},

		"no earlier pins":          {histories: map[int32]history{1: {23 * time.Hour, 0}}, live: []int32{1}, wantHours: 48},
		"unconfirmed pins":         {histories: map[int32]history{1: steady}, isUnconfirmed: true, wantHours: 48},
		"a lower broker is live":   {histories: map[int32]history{1: steady}, live: []int32{0, 1}, wantHours: 48},
		"a new broker":             {histories: map[int32]history{1: steady, 2: {0}}, live: []int32{1, 2, 3}, wantHours: 26},
		"a daemon has stopped":     {histories: map[int32]history{1: steady, 2: {34 * time.Hour, 10 * time.Hour}}, live: []int32{1, 2}, wantHours: 36},
		"a new daemon has stopped": {histories: map[int32]history{1: steady, 2: {30 * time.Hour}}, live: []int32{1, 2}, wantHours: 32},
		"a retired broker":         {histories: map[int32]history{1: steady, 2: {10 * day, 9 * day}}, live: []int32{1}, wantHours: 26},
		"a clock is far ahead":     {histories: map[int32]history{1: {-9 * day, -10 * day}, 2: steady}, live: []int32{1, 2}, wantHours: 26},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fx, now := newFixture(t, false), time.Now()
				for zone, bucket := range fx.Buckets {
					for age := range 48 {
						groupstoretest.Put(t, bucket, cluster, groupstoretest.Snapshot{Broker: 7, At: now.Add(-time.Duration(age) * time.Hour)})
					}
					for id, ages := range tc.histories {
						for _, age := range ages {
							set := &framev1.PinSet{ReportedAtMs: now.Add(-age).UnixMilli()}
							fx.Put(zone, fmt.Sprintf("c/pins/%d-%d", id, (ages[0]-age)/time.Second), catalog.MarshalChecksummed(set))
						}
					}
				}
				if !tc.isUnconfirmed {
					fx.report = pins.Report{Pins: &framev1.PinSet{}, LiveBrokers: tc.live}
				}
				opts := fx.options(unwrapped)
				opts.Retention = day
				require.NoError(t, runPasses(t, New(opts), 0, 2))
				for _, bucket := range fx.Buckets {
					require.Len(t, names(t, bucket, groupstore.Dir(cluster)), tc.wantHours)
					require.Len(t, names(t, bucket, groupstore.HourDir(cluster, now.Add(-24*time.Hour))), 1)
				}
			})
		})
	}
}

func TestSupersededDaemonWritesNoGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t, false)
		c := New(fx.options(unwrapped))
		require.NoError(t, c.WriteGroups(t.Context(), 1, 0, nil))
		for zone := range fx.Buckets {
			fx.Put(zone, incarnation.ClaimName(cluster, broker, catalogtest.Incarnation+1), []byte("{}"))
		}
		require.ErrorIs(t, runPasses(t, c, 0, 1), ErrNewerDaemon)
		require.ErrorIs(t, c.WriteGroups(t.Context(), 2, 0, nil), ErrNewerDaemon)
		require.Len(t, names(t, fx.Buckets[0], groupstore.Dir(cluster)), 1)
	})
}
