package quorum

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/internal/retry"
	"github.com/walbridge/walbridge/backends/mem"
)

// limitedBucket throttles the reads beyond a rate. A read takes 20 ms.
type limitedBucket struct {
	backends.Bucket
	limiter *rate.Limiter
	// retries makes it repeat throttled reads, as the backends of S3 and Azure do.
	retries, isZonal bool
	throttled        atomic.Int64
}

func newLimitedBucket(perSecond int) *limitedBucket {
	return &limitedBucket{Bucket: mem.New(mem.Options{}), limiter: rate.NewLimiter(rate.Limit(perSecond), perSecond/10)}
}

func (b *limitedBucket) Caps() backends.Caps { return backends.Caps{Appends: 1, Zonal: b.isZonal} }

func (b *limitedBucket) ReadAt(ctx context.Context, _ string, _ []byte, _ int64) error {
	if !b.retries {
		ctx = backends.WithoutRetries(ctx)
	}
	return retry.Do(ctx, func(context.Context) (retry.Class, error) {
		isAllowed := b.limiter.Allow()
		time.Sleep(20 * ms)
		if isAllowed {
			return retry.Permanent, nil
		}
		b.throttled.Add(1)
		return retry.Throttled, backends.ErrThrottled
	})
}

const pacedReads = 5000

func newPaced(t *testing.T, buckets ...*limitedBucket) *Bucket {
	var zones []backends.Zone
	for i, b := range buckets {
		zones = append(zones, backends.Zone{Name: fmt.Sprint(i), Bucket: b})
	}
	b, err := New(zones, Options{MaxReads: 384, ReadTimeout: 10 * time.Second, HedgeDelay: time.Second, Patience: time.Minute})
	require.NoError(t, err)
	return b
}

// readsPerSecond starts more reads at once than MaxOps allows, and requires all of them to succeed.
func readsPerSecond(t *testing.T, b *Bucket) float64 {
	start := time.Now()
	var reads errgroup.Group
	reads.SetLimit(2000)
	for range pacedReads {
		reads.Go(func() error { return b.ReadAt(t.Context(), "x", make([]byte, 1), 0) })
	}
	require.NoError(t, reads.Wait())
	return pacedReads / time.Since(start).Seconds()
}

func TestPacedReadsStayBelowTheRateOfARegionalBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bucket := newLimitedBucket(5000)
		require.InEpsilon(t, RegionalReadsPerSecond, readsPerSecond(t, newPaced(t, bucket)), 0.05)
		require.Zero(t, bucket.throttled.Load())
	})
}

func TestPacedReadsSlowDownWhileTheyAreThrottled(t *testing.T) {
	for _, retries := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			bucket := newLimitedBucket(200)
			bucket.retries = retries
			paced := newPaced(t, bucket)
			readsPerSecond(t, paced) // The first reads start at full speed.
			bucket.throttled.Store(0)
			require.Greater(t, readsPerSecond(t, paced), 150.0)
			require.Less(t, bucket.throttled.Load(), int64(pacedReads/5), "retries: %v", retries)

			bucket.limiter.SetLimit(rate.Inf)
			readsPerSecond(t, paced)
			require.Greater(t, readsPerSecond(t, paced), 4000.0, "the rate recovers")
		})
	}
}

// The shards of a replay know nothing of each other, and all start at full speed.
func TestManyPacedReadersShareABucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const readers, readsEach, perSecond = 90, 400, 5000
		bucket, start := newLimitedBucket(perSecond), time.Now()
		var reads errgroup.Group
		for range readers {
			paced := newPaced(t, bucket)
			for range readsEach {
				reads.Go(func() error { return paced.ReadAt(t.Context(), "x", make([]byte, 1), 0) })
			}
		}
		require.NoError(t, reads.Wait())
		require.Greater(t, readers*readsEach/time.Since(start).Seconds(), perSecond/2.0)
	})
}

func TestOneThrottlingZoneDoesNotSlowDownTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		buckets := []*limitedBucket{newLimitedBucket(0), newLimitedBucket(200_000), newLimitedBucket(200_000)}
		for _, b := range buckets {
			b.isZonal = true
		}
		require.Greater(t, readsPerSecond(t, newPaced(t, buckets...)), 8000.0, "384 reads of two round trips allow 9,600")
	})
}

func TestPacedReadEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPacer(1)
		require.NoError(t, p.acquire(t.Context(), false))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var waiting errgroup.Group
		for range 2 {
			waiting.Go(func() error { return p.acquire(ctx, false) })
		}
		require.ErrorIs(t, waiting.Wait(), context.DeadlineExceeded)
		p.release(time.Now(), false)
		require.NoError(t, p.acquire(t.Context(), false))
	})
}
