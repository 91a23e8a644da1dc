package gc

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/faulty"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/format/frame"
)

// The lag counts from when the work became due, whatever the backoff is. It ends with the failure.
func TestLagGrowsWhileAWindowFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx, faults := newFixture(t, true), faulty.NewPlan(1)
		fx.archive = faulty.Wrap(fx.archive, faults)
		faults.Set(faulty.Faults{Fail: 1}, faulty.Append)
		fx.putMinutes(1)
		c := New(fx.options(unwrapped))
		runFor(t, c, 3*time.Hour)
		require.Error(t, c.Status().WindowErr)
		require.InDelta(t, 2*time.Hour, c.Status().Lag, float64(3*Interval))

		faults.Set(faulty.Faults{}, faulty.Append)
		runFor(t, c, time.Hour)
		require.NoError(t, c.Status().WindowErr)
		require.Zero(t, c.Status().Lag)
	})
}

// All windows fail during an outage, so their errors must not take memory.
func TestOnlyCorruptionIsKeptForEachWindow(t *testing.T) {
	windows := newTable(newPolicy(Options{}, 24*time.Hour))
	id := frame.Window{Start: at("12:00")}
	windows.windows[id] = archivedWindow(id)
	windows.recordFailure(id, errDown, at("14:00"))
	require.Equal(t, &failure{count: 1, at: at("14:00")}, windows.windows[id].failure)
	windows.recordFailure(id, errUnknownContent, at("14:01"))
	require.Equal(t, &failure{count: 2, at: at("14:01"), corruption: errUnknownContent}, windows.windows[id].failure)
}

// A deletion that is forgotten before the old window's next inspection leaves the topic's records in the buckets forever.
func TestTopicIsStoredUntilItsLastWindowIsDue(t *testing.T) {
	const day = 24 * time.Hour
	now := at("12:00")
	windows := newTable(newPolicy(Options{Retention: day}, day))
	for _, age := range []time.Duration{30 * day, 2 * time.Hour} {
		id := frame.Window{Start: now.Add(-age)}
		windows.windows[id] = archivedWindow(id)
		found := outcome{window: windows.windows[id], content: content{readAt: now}, topics: []catalog.TopicID{catalogtest.TopicID}}
		windows.record(check, []outcome{found}, &pass{now: now})
	}
	require.Len(t, windows.storedTopics(now.Add(30*day), 0), 1)
	require.Len(t, windows.storedTopics(now.Add(32*day), 2*day), 1, "the inspection is overdue")
	require.Empty(t, windows.storedTopics(now.Add(32*day), 0))
}

// An idle daemon keeps replacing its pre-warmed objects, so young windows keep vanishing. That is no merge, and must not make the pins
// list a deleted topic forever.
func TestIdleBrokerForgetsADeletedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newMergeFixture(t)
		opts := fx.options(unwrapped)
		opts.MaxOpenTime = 2 * time.Minute
		deleted := &framev1.PinSet{DeletedTopics: []*framev1.DeletedTopic{{TopicId: secretID[:]}}}
		require.NoError(t, fx.storePins(opts.Zonal, deleted, 0))
		runInBackground(t, New(opts))

		for range 27 * 60 {
			id := frame.ObjectID{Broker: broker, Incarnation: catalogtest.Incarnation, ULID: ulid.MustNew(ulid.Timestamp(fx.clock.Now()), nil)}
			fx.Put(0, id.Name(cluster), nil)
			time.Sleep(time.Minute + time.Millisecond)
			_, err := fx.Buckets[0].Delete(t.Context(), []string{id.Name(cluster)})
			require.NoError(t, err)
		}
		stored, err := catalog.ReadPins(t.Context(), opts.Zonal, cluster)
		require.NoError(t, err)
		require.False(t, stored.IsDeleted(secretID))
	})
}
