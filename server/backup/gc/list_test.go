package gc

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

func TestReadKind(t *testing.T) {
	const replicated, unreplicated, older = `{"kind":"replicated"}`, `{"kind":"single"}`, `{"host":"a"}`
	for name, tc := range map[string]struct {
		claims      [zoneCount]string
		unreachable bool // the last zone
		want        incarnation.Kind
	}{
		"replicated":           {claims: [...]string{replicated, replicated, replicated}, want: incarnation.Replicated},
		"missing in one":       {claims: [...]string{"", replicated, replicated}, want: incarnation.Replicated},
		"one unreachable":      {claims: [...]string{"", replicated, ""}, unreachable: true, want: incarnation.Replicated},
		"RF=1":                 {claims: [...]string{unreplicated, unreplicated, ""}, want: incarnation.Unreplicated},
		"leftover claim":       {claims: [...]string{replicated, unreplicated, unreplicated}, want: incarnation.Unreplicated},
		"claim without a kind": {claims: [...]string{older, older, older}, want: incarnation.Unreplicated},
		"no claim":             {want: incarnation.Unreplicated},
		"no reachable claim":   {unreachable: true},
		"unreadable claim":     {claims: [...]string{replicated, "damaged", ""}},
		"RF=1 and unreadable":  {claims: [...]string{"damaged", unreplicated, ""}, want: incarnation.Unreplicated},
	} {
		t.Run(name, func(t *testing.T) {
			f := catalogtest.New(t)
			for zone, claim := range tc.claims {
				if claim != "" {
					f.Put(zone, incarnation.ClaimName(cluster, broker, 1), []byte(claim))
				}
			}
			c := New(Options{ClusterID: cluster, BrokerID: broker, Zones: f.Zones()})
			listings := c.listBuckets(t.Context(), broker, zonesAndArchive)
			if tc.unreachable {
				listings[zoneCount-1] = listing{err: errDown}
			}
			require.Equal(t, tc.want, c.readKind(t.Context(), listings, broker, 1))
		})
	}
}

// A backend may list a new claim with length 0, so the daemon must not depend on reading its own claims.
func TestOwnKinds(t *testing.T) {
	fx := newFixture(t, false)
	fx.Put(0, incarnation.ClaimName(cluster, broker, fx.Incarnation), nil)
	fx.PutBatches(0, 0, 1, nil)
	opts := fx.options(unwrapped)
	opts.Incarnations[fx.Incarnation] = incarnation.Replicated
	plan, err := New(opts).Plan(t.Context())
	require.NoError(t, err)
	require.Len(t, plan.Windows, 1)
	require.Equal(t, incarnation.Replicated, plan.Windows[0].Kind)
}

// After an outage there may be more claims than one request deletes.
func TestManyClaims(t *testing.T) {
	f := catalogtest.New(t)
	var plan bucketPlan
	for n := range uint32(deleteBatchSize + 1) {
		plan.claims = append(plan.claims, incarnation.ClaimName(cluster, broker, n))
		f.Put(0, plan.claims[n], []byte("{}"))
	}
	require.NoError(t, newZone(f.Zones()[0], 1e9).execute(t.Context(), plan))
	require.Empty(t, names(t, f.Buckets[0], ""))
}

// Listing years of RF=1 windows may take longer than claimsTimeout.
func TestSlowWindowListing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := slowDirs{mem.New(mem.Options{})}
		c := New(Options{ClusterID: cluster, BrokerID: broker, Zones: []backends.Zone{{Bucket: slow}}})
		require.NoError(t, c.listBuckets(t.Context(), broker, zonesAndArchive)[0].err)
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
