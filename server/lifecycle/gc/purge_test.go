package gc

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/server/incarnation"
)

// A partial purge must keep the claims. Without them, GC would treat the remaining data as RF=1 and retain it.
func TestPurge(t *testing.T) {
	now := time.Now()
	start := uint32(now.Add(-5*time.Hour).Sub(incarnation.Time(0)) / time.Second)
	for _, test := range []struct {
		before      time.Time
		wantWindows int
		wantClaims  []uint32
	}{
		{now.Add(-2 * time.Hour), 1, []uint32{start, start + 1}},
		{now.Add(time.Hour), 0, []uint32{start + 1}},
	} {
		zone := &checkedBucket{Bucket: mem.New(mem.Options{})}
		zone.put(t, incarnation.ClaimName(cluster, broker, start), `{"kind":"replicated"}`)
		zone.put(t, incarnation.ClaimName(cluster, broker, start+1), `{"kind":"single"}`)
		for _, age := range []time.Duration{4 * time.Hour, time.Hour} {
			zone.put(t, objectName(start, now.Add(-age)), "frame")
		}
		opts := Options{ClusterID: cluster, BrokerID: broker, Zones: []backends.Zone{{Name: "a", Bucket: zone.Bucket}}}
		found, err := PlanPurge(t.Context(), opts, test.before)
		require.NoError(t, err)
		require.NoError(t, found.Delete(t.Context()))
		remaining := New(opts).listBuckets(t.Context(), true)[0]
		var claims []uint32
		for n := range remaining.claims {
			claims = append(claims, n)
		}
		slices.Sort(claims)
		if remaining.err != nil || len(remaining.windows) != test.wantWindows || !slices.Equal(claims, test.wantClaims) {
			t.Errorf("before %v: %d windows and claims %v remain (%v), want %d and %v",
				test.before, len(remaining.windows), claims,
				remaining.err, test.wantWindows, test.wantClaims)
		}
	}
}
