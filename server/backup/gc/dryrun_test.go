package gc

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
)

// The dry run reads the last snapshot, so not even its cancellation can change GC's state.
func TestDryRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx, faults := newFixture(t, false), faulty.NewPlan(1)
		fx.putMinutes(1)
		fx.putOtherPins(catalog.MarshalChecksummed(pinsFrom(0, 2, 0)), 0, 1, 2)
		fx.report.Pins = pinsFrom(0)
		c := New(fx.options(func(b backends.Bucket) backends.Bucket { return faulty.Wrap(b, faults) }))
		require.NoError(t, runPasses(t, c, 2*time.Hour, 1))

		faults.Set(faulty.Faults{Fail: 1})
		before := c.snapshot.Load()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		totals, decisions, err := c.DryRun(ctx)
		require.NoError(t, err)
		require.Same(t, before, c.snapshot.Load())

		small, large := len(segmenttest.Batch(0, 1, 0, 5)), len(segmenttest.BatchOf(make([]byte, 256<<10), 0, 1, 0, 5))
		require.Equal(t, Totals{Windows: 1, BytesToDelete: 2 * int64(small), BytesToRewrite: 2 * int64(large)}, totals)
		id := frame.Window{Broker: broker, Incarnation: catalogtest.Incarnation, Start: catalogtest.Window}
		require.Equal(t, []Decision{{Window: id, Reason: "pinned: the log of orders-1 may still have offset 1"}}, slices.Collect(decisions))
	})
}
