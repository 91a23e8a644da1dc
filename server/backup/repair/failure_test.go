package repair

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
)

func (fx *fixture) startWith(failure *catalogtest.Failure) *Repairer {
	var buckets []backends.Bucket
	for _, s := range fx.stores {
		buckets = append(buckets, failure.Wrap(s))
	}
	return fx.startOn(buckets)
}

// Bucket a lacks two objects, or their last frames, in each of two windows. Repair must report what is still missing, and finish later.
func TestEachRequestOfARepairFails(t *testing.T) {
	requests := catalogtest.FailEachRequest(t, func(t *testing.T, failure *catalogtest.Failure) {
		fx := newFixture(t, 1, mem.Options{})
		for minute := range 2 {
			fx.put(minute, -1, 2, 2)
			fx.put(minute, 1, 2, 2)
		}
		repairer := fx.startWith(failure)
		failure.Begin()
		fx.run(repairer, 10*time.Minute, false, false, false)
		failure.End()
		isReported := repairer.Missing()["a"] > 0 || strings.Contains(fx.log.String(), "level=WARN")
		require.True(t, fx.missing(0) == 0 || isReported, "%d frames are missing", fx.missing(0))

		fx.run(repairer, 10*time.Minute, false, false, false)
		require.Zero(t, fx.missing(0))
		require.Zero(t, repairer.Missing()["a"])
	})
	require.Greater(t, requests, 20)
}

// Bucket a was emptied. It must be marked as complete only once it has every frame and marker, of which some are in only one other bucket.
func TestEachRequestOfARebuildFails(t *testing.T) {
	const pins = cluster + "/pins/1-0"
	requests := catalogtest.FailEachRequest(t, func(t *testing.T, failure *catalogtest.Failure) {
		fx := newFixture(t, 1, mem.Options{})
		repairer := fx.startWith(failure)
		repairer.Bootstrap(t.Context())
		for minute := range 2 {
			fx.put(minute, 2, 2, -1)
			fx.put(minute, 2, 1, 2)
		}
		require.NoError(t, backends.Write(t.Context(), fx.stores[1], pins, intactPins))
		fx.empty(0)
		rebuild := func(limit time.Duration) {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			go func() {
				for !fx.isComplete(0) && ctx.Err() == nil {
					time.Sleep(time.Second)
				}
				cancel()
			}()
			repairer.RunRebuilds(ctx)
			if strings.Contains(fx.log.String(), "bucket rebuild finished") { // The guide tells the operator to wait for this line.
				require.True(t, fx.isComplete(0))
			}
			if fx.isComplete(0) {
				require.Zero(t, fx.missing(0))
				require.Equal(t, intactPins, fx.read(0)[pins])
			}
		}
		failure.Begin()
		rebuild(3 * time.Minute)
		failure.End()
		rebuild(30 * time.Minute)
		require.True(t, fx.isComplete(0), fx.log.String())
	})
	require.Greater(t, requests, 20)
}
