package gc

import (
	"slices"
	"testing"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/server/incarnation"
)

// If only the old data of a broker is deleted, the claims stay: without them, the daemon would take what is left for the only
// copy of something, and keep it.
func TestOldDataOfABroker(t *testing.T) {
	now := time.Now()
	start := uint32(now.Add(-5*time.Hour).Sub(incarnation.Time(0)) / time.Second)
	for _, test := range []struct {
		before      time.Time
		wantMinutes int
		wantClaims  []uint32
	}{
		{now.Add(-2 * time.Hour), 1, []uint32{start, start + 1}},
		{now.Add(time.Hour), 0, []uint32{start + 1}},
	} {
		zone := &store{Bucket: mem.New(mem.Options{})}
		zone.put(t, incarnation.ClaimName(cluster, broker, start), `{"kind":"replicated"}`)
		zone.put(t, incarnation.ClaimName(cluster, broker, start+1), `{"kind":"single"}`)
		for _, age := range []time.Duration{4 * time.Hour, time.Hour} {
			zone.put(t, objectName(start, now.Add(-age)), "frame")
		}
		opts := Options{ClusterID: cluster, BrokerID: broker, Zones: []backends.Zone{{Name: "a", Bucket: zone.Bucket}}}
		found, err := PlanPurge(t.Context(), opts, test.before)
		if err != nil {
			t.Fatal(err)
		}
		if err := found.Delete(t.Context()); err != nil {
			t.Fatal(err)
		}
		left := New(opts).look(t.Context(), true)[0]
		var claims []uint32
		for n := range left.claims {
			claims = append(claims, n)
		}
		slices.Sort(claims)
		if left.err != nil || len(left.minutes) != test.wantMinutes || !slices.Equal(claims, test.wantClaims) {
			t.Errorf("before %v: %d minutes and the claims %v are left (%v), want %d and %v", test.before, len(left.minutes), claims,
				left.err, test.wantMinutes, test.wantClaims)
		}
	}
}
