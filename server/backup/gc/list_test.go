package gc

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/write/deleter"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// After an outage there may be more claims than one request deletes.
func TestManyClaims(t *testing.T) {
	f := catalogtest.New(t)
	var claims []string
	for n := range uint32(deleter.MaxNames + 1) {
		claims = append(claims, incarnation.ClaimName(cluster, broker, n))
		f.Put(0, claims[n], []byte("{}"))
	}
	require.NoError(t, newBuckets(Options{Zones: f.Zones()})[0].Delete(t.Context(), claims))
	require.Empty(t, names(t, f.Buckets[0], ""))
}

// Without the running daemon's claim, the next daemon could take the same incarnation, and neither would notice the other.
func TestOnlyEarlierClaimsAreDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t, false)
		earlier := incarnation.ClaimName(cluster, broker, catalogtest.Incarnation-1)
		own := incarnation.ClaimName(cluster, broker, catalogtest.Incarnation)
		unfinished := incarnation.ClaimName(cluster, broker, catalogtest.Incarnation+1)
		for zone := range fx.Buckets {
			fx.Put(zone, earlier, []byte("{}"))
			fx.Put(zone, own, []byte("{}"))
		}
		fx.Put(0, unfinished, []byte("{}"))

		require.NoError(t, runPasses(t, New(fx.options(unwrapped)), 0, 1))

		require.ElementsMatch(t, []string{own, unfinished}, names(t, fx.Buckets[0], ""))
	})
}

// Listing years of windows may take longer than claimsTimeout.
func TestSlowWindowListing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := slowDirs{mem.New(mem.Options{})}
		c := New(Options{ClusterID: cluster, BrokerID: broker, Zones: []backends.Zone{{Bucket: slow}}, Quorum: 1, Incarnation: 1})
		require.True(t, c.lister.list(t.Context(), time.Now(), nil).hasAllTiers)
	})
}

type slowDirs struct{ *mem.Bucket }

func (c slowDirs) Dirs(ctx context.Context, dir string) ([]string, error) {
	select {
	case <-time.After(2 * time.Minute):
		return c.Bucket.Dirs(ctx, dir)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestCheckNotSuperseded(t *testing.T) {
	type claims = map[uint32]int64
	for name, tc := range map[string]struct {
		claims      []claims
		unreachable int
		want        string
	}{
		"newest incarnation":     {claims: []claims{{1: 1, 7: 1}, {7: 1, 8: 1}, {8: 1}}},
		"one bucket unreachable": {claims: []claims{{8: 1}, {8: 1}}, unreachable: 1},
		"failed claim":           {claims: []claims{{8: 1, 9: 1}, {8: 1}, {8: 1}}},
		"two failed claims":      {claims: []claims{{8: 1, 9: 1}, {8: 1, 10: 1}, {8: 1}}},
		"newer incarnation":      {claims: []claims{{8: 1, 9: 1}, {8: 1}, {9: 1}}, want: "incarnation 9, running 8"},
		"possibly superseded":    {claims: []claims{{8: 1, 9: 1}, {8: 1}}, unreachable: 1, want: "incarnation 9, running 8"},
	} {
		t.Run(name, func(t *testing.T) {
			err := checkNoNewerDaemon(tc.claims, tc.unreachable, 8, 2)
			if tc.want == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, tc.want)
			}
		})
	}
}

func TestHaltsWithoutAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx, faults := newFixture(t, false), faulty.NewPlan(1)
		faults.Outage(faulty.Faults{Fail: 1})
		fx.Buckets[0], fx.Buckets[1] = faulty.Wrap(fx.Buckets[0], faults), faulty.Wrap(fx.Buckets[1], faults)
		require.ErrorContains(t, runPasses(t, New(fx.options(unwrapped)), 0, 1), "too few reachable buckets")
	})
}

// The archive is listed once an hour, but a failure must not last that long.
func TestFailedListingOfTheArchiveIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx, faults := newFixture(t, true), faulty.NewPlan(1)
		fx.archive = faulty.Wrap(fx.archive, faults)
		c := New(fx.options(unwrapped))
		faults.Set(faulty.Faults{Fail: 1})
		require.Error(t, runPasses(t, c, 0, 1))
		faults.Set(faulty.Faults{})
		require.NoError(t, runPasses(t, c, Interval, 1))
	})
}

// A window that begins during a slow listing must not count as closed any sooner.
func TestWindowThatBeginsDuringAListing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t, false)
		opts := fx.options(func(b backends.Bucket) backends.Bucket { return slowDirs{b.(*mem.Bucket)} })
		time.AfterFunc(90*time.Second, func() {
			fx.Opened = fx.clock.Now()
			fx.PutBatches(0, 0, 1, nil)
		})
		c := New(opts)
		require.NoError(t, runPasses(t, c, 0, 1))
		w := c.snapshot.Load().windows[0]
		require.Equal(t, w.End(), w.closesAt)
	})
}
