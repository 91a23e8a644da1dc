package repair

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/time/rate"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/backends/quorum"
)

// isComplete reads only the bucket's ID and marker, because a running rebuild may delete a failed copy at any time.
func (fx *fixture) isComplete(zone int) bool {
	id := make([]byte, quorum.IDLength)
	if err := fx.stores[zone].ReadAt(fx.t.Context(), quorum.IDName(cluster), id, 0); err != nil {
		return false
	}
	err := fx.stores[zone].ReadAt(fx.t.Context(), quorum.CompleteMarker(cluster, string(id)), make([]byte, 1), 0)
	return err == nil || errors.Is(err, backends.ErrRange) // An empty marker counts too.
}

func (fx *fixture) empty(zone int) {
	_, err := fx.stores[zone].Delete(fx.t.Context(), slices.Collect(maps.Keys(fx.read(zone))))
	require.NoError(fx.t, err)
}

func TestBootstrapRequiresAllBucketsAndNoData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t, 1, mem.Options{})
		fx.plans[2].Outage(faulty.Faults{Fail: 1})
		fx.start().Bootstrap(t.Context())
		require.False(t, fx.isComplete(0), "the unreachable bucket may have data")
		fx.plans[2].Recover()
		require.NoError(t, backends.Write(t.Context(), fx.stores[0], cluster+"/9/0000000000/relayed", []byte("x")))
		fx.start().Bootstrap(t.Context())
		require.True(t, fx.isComplete(0) && fx.isComplete(1) && fx.isComplete(2))

		fx.put(0, 1, -1, 1)
		fx.empty(0)
		fx.start().Bootstrap(t.Context())
		require.False(t, fx.isComplete(0))
	})
}

// No plan is submitted, as for a dead broker or an open window.
func TestEmptiedBucketIsRebuilt(t *testing.T) {
	for _, appends := range []int{1, 100} {
		synctest.Test(t, func(t *testing.T) {
			fx := newFixture(t, 1, mem.Options{Appends: appends})
			repairer := fx.start()
			repairer.Bootstrap(t.Context())
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			go repairer.RunRebuilds(ctx)
			frames, markers := min(appends, 3), []string{"/pins/1-0", "/9/epochs/1-notice", "/erasures/marker", "/groups/19700101T0000/1-5-0"}
			fx.put(0, frames, frames, -1)
			fx.put(1, frames, -1, frames)
			for _, name := range markers {
				require.NoError(t, backends.Write(ctx, fx.stores[1], cluster+name, intactPins))
			}

			fx.empty(0)
			for _, op := range []faulty.Op{faulty.Read, faulty.List} {
				fx.plans[1].Set(faulty.Faults{Fail: 1}, op)
				time.Sleep(10*time.Minute + time.Second)
				require.False(t, fx.isComplete(0), "a source fails to %s", op)
				fx.plans[1].Set(faulty.Faults{}, op)
			}

			fx.empty(0)
			time.Sleep(checkInterval)
			fx.put(1, -1, frames, -1) // Zone a confirmed this write before it was emptied.
			time.Sleep(3 * time.Minute)
			synctest.Wait()
			require.True(t, fx.isComplete(0), fx.log.String())
			require.Contains(t, fx.log.String(), "bucket rebuild finished")
			require.Zero(t, fx.missing(0))
			for _, name := range markers {
				require.Contains(t, fx.read(0), cluster+name)
			}
		})
	}
}

func TestAnotherDaemonContinuesARebuild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t, 1, mem.Options{Appends: 1, CreateOnAppend: true})
		fx.start().Bootstrap(t.Context())
		const windows = 10
		for minute := range windows {
			fx.put(minute, 1, 1, 1)
		}
		fx.empty(0)
		// startDaemon returns the limiter of the daemon's listings. It lets a rebuild copy one window per minute.
		startDaemon := func(ctx context.Context) *rate.Limiter {
			repairer := fx.start()
			repairer.logger = slog.New(slog.DiscardHandler)
			repairer.listLimiter = rate.NewLimiter(rate.Every(time.Minute), 1)
			go repairer.RunRebuilds(ctx)
			return repairer.listLimiter
		}
		isRebuilding := func(listings *rate.Limiter) bool { return listings.Tokens() < 1 }

		firstCtx, killFirst := context.WithCancel(t.Context())
		defer killFirst()
		first := startDaemon(firstCtx)
		time.Sleep(time.Second)
		second := startDaemon(t.Context())
		time.Sleep(windows / 2 * time.Minute)
		require.True(t, isRebuilding(first))
		require.False(t, isRebuilding(second), "only one daemon copies")

		killFirst()
		time.Sleep(time.Minute)
		require.True(t, isRebuilding(second))
		require.False(t, fx.isComplete(0))

		time.Sleep(windows * time.Minute)
		require.True(t, fx.isComplete(0))
		require.Zero(t, fx.missing(0))
		for name := range fx.read(0) {
			require.NotContains(t, name, "/lease/")
		}
	})
}

func TestFailingDaemonGivesUpTheRebuild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t, 1, mem.Options{Appends: 1, CreateOnAppend: true})
		healthy := fx.start()
		healthy.Bootstrap(t.Context())
		fx.put(0, 1, 1, 1)
		fx.empty(0)
		fx.plans[1] = faulty.NewPlan(1)
		fx.plans[1].Set(faulty.Faults{Fail: 1}, faulty.List)
		failing := fx.start()
		failing.logger = slog.New(slog.DiscardHandler)

		go failing.RunRebuilds(t.Context())
		time.Sleep(time.Second) // The failing daemon comes first in every period.
		go healthy.RunRebuilds(t.Context())
		time.Sleep(2 * time.Minute)
		require.True(t, fx.isComplete(0))
	})
}

// busyBucket refuses to create one object, as if another writer were creating it.
type busyBucket struct {
	backends.Bucket
	name  string
	until time.Time
}

func (b busyBucket) Create(ctx context.Context, name string) (backends.Writer, error) {
	if name == b.name && time.Now().Before(b.until) {
		return nil, backends.ErrExists
	}
	return b.Bucket.Create(ctx, name)
}

// The other writer may fail, so the bucket is not complete before the rebuild has seen the object.
func TestRebuildWaitsForAConcurrentCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t, 1, mem.Options{})
		fx.start().Bootstrap(t.Context())
		first := fx.put(0, 1, 1, -1)
		fx.put(1, 1, 1, -1)
		fx.empty(0)
		busy := busyBucket{Bucket: fx.stores[0], name: first, until: time.Now().Add(time.Hour)}
		repairer := fx.startOn([]backends.Bucket{busy, fx.stores[1], fx.stores[2]})
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go repairer.RunRebuilds(ctx)

		time.Sleep(30*time.Minute + time.Second)
		require.False(t, fx.isComplete(0))
		require.Equal(t, 1, fx.missing(0), "the rebuild continues with the other window")

		time.Sleep(time.Hour)
		require.True(t, fx.isComplete(0))
		require.Zero(t, fx.missing(0))
	})
}
