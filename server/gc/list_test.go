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

// After an outage there may be more claims than one request deletes.
func TestManyClaims(t *testing.T) {
	f := catalogtest.New(t)
	var plan bucketPlan
	for n := range uint32(deleteBatchSize + 1) {
		plan.objects = append(plan.objects, incarnation.ClaimName(cluster, broker, n))
		f.Put(0, plan.objects[n], []byte("{}"))
	}
	require.NoError(t, newZone(f.Zones()[0], 1e9).execute(t.Context(), plan))
	require.Empty(t, names(t, f.Buckets[0], ""))
}

// Listing years of windows may take longer than claimsTimeout.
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
