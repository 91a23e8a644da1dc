package quorum

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
)

// newSealTest returns a strict view of three complete zones. Only zone a has the object d/only-a.
func newSealTest(t *testing.T, o mem.Options) (*Bucket, []*faulty.Plan) {
	var stores []backends.Bucket
	var plans []*faulty.Plan
	id := strings.Repeat("1", IDLength)
	for range 3 {
		plan := faulty.NewPlan(1)
		store := faulty.Wrap(mem.New(o), plan)
		backendtest.Put(t, store, IDName("k"), id)
		backendtest.Put(t, store, CompleteMarker("k", id), "\n")
		stores, plans = append(stores, store), append(plans, plan)
	}
	backendtest.Put(t, stores[a], "d/only-a", "x")
	q := newTest(t, Options{}, stores...)
	t.Cleanup(func() { require.NoError(t, q.Close()) })
	return q.Strict("k"), plans
}

func TestSealExcludesHangingZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, plans := newSealTest(t, mem.Options{Seals: true})
		plans[a].Set(faulty.Faults{Hang: 1}, faulty.Seal)
		start := time.Now()
		require.NoError(t, q.Seal(t.Context(), "d"))
		require.Less(t, time.Since(start), 5*time.Second)

		plans[a].Set(faulty.Faults{}, faulty.Seal)
		require.ErrorIs(t, q.ReadAt(t.Context(), "d/only-a", make([]byte, 1), 0), backends.ErrNotFound)
		plans[b].Set(faulty.Faults{Fail: 1})
		for name, read := range strictReads {
			_, err := read(t, q)
			require.ErrorContains(t, err, errUnsealed.Error(), name)
		}
	})
}

func TestSealNeedsCompleteReadQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, plans := newSealTest(t, mem.Options{Seals: true})
		plans[a].Set(faulty.Faults{Fail: 1}, faulty.Seal)
		plans[b].Set(faulty.Faults{Fail: 1}, faulty.Seal)
		require.Error(t, q.Seal(t.Context(), "d"))

		plans[b].Set(faulty.Faults{}, faulty.Seal)
		_, err := q.zones[b].bucket.Delete(t.Context(), []string{IDName("k")})
		require.NoError(t, err)
		require.ErrorContains(t, q.Seal(t.Context(), "d"), "was emptied")
	})
}

// Otherwise a short outage of an S3 bucket would exclude it from a whole restore.
func TestSealOfZonesThatCannotSeal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, plans := newSealTest(t, mem.Options{})
		plans[a].Set(faulty.Faults{Fail: 1}, faulty.Seal)
		require.NoError(t, q.Seal(t.Context(), "d"))
		backendtest.WantPrefix(t, q, "d/only-a", "x")
	})
}
