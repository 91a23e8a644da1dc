package gc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

const (
	// deleteBatchSize is the limit of S3's DeleteObjects.
	deleteBatchSize = 1000
	// deleteConcurrency limits the windows that are deleted concurrently in one bucket.
	deleteConcurrency = 4
	// passTimeout bounds a pass in one bucket. The next pass continues the work.
	passTimeout = 10 * time.Minute
	// maxSlowdown is the largest factor by which throttling reduces the delete rate.
	maxSlowdown = 64
)

// zone is the GC state of one bucket.
type zone struct {
	backends.Zone
	busy    sync.Mutex // held during a pass
	maxRate rate.Limit
	// limiter counts deleted objects. Its rate is below maxRate after the bucket has throttled requests.
	limiter *rate.Limiter

	mu     sync.Mutex
	status ZoneStatus
}

func newZone(z backends.Zone, maxRate float64) *zone {
	return &zone{
		Zone:    z,
		maxRate: rate.Limit(maxRate),
		limiter: rate.NewLimiter(rate.Limit(maxRate), deleteBatchSize),
		status:  ZoneStatus{Name: z.Name},
	}
}

// collect executes a bucket's plan and records the result. Throttling aborts the pass and halves the delete rate. A
// successful pass doubles the rate again.
func (z *zone) collect(parent context.Context, plan bucketPlan) error {
	if plan.err != nil {
		z.recordPass(parent, plan.err)
		return plan.err
	}
	ctx, cancel := context.WithTimeout(parent, passTimeout)
	defer cancel()
	deletedBefore := z.Status().Deleted
	err := z.execute(ctx, plan)
	hasTimedOut := parent.Err() == nil && ctx.Err() != nil
	if hasTimedOut && z.Status().Deleted > deletedBefore {
		return nil // The pass timed out but made progress.
	}
	if errors.Is(err, backends.ErrThrottled) {
		z.limiter.SetLimit(max(z.limiter.Limit()/2, z.maxRate/maxSlowdown))
	} else if err == nil {
		z.limiter.SetLimit(min(z.limiter.Limit()*2, z.maxRate))
	}
	z.recordPass(parent, err)
	return err
}

// forEachZone calls f concurrently for every bucket, and joins the errors.
func (c *Collector) forEachZone(f func(i int, z *zone) error) error {
	errs := make([]error, len(c.zones))
	var wg sync.WaitGroup
	for i, z := range c.zones {
		wg.Go(func() {
			if err := f(i, z); err != nil {
				errs[i] = fmt.Errorf("zone %s: %w", z.Name, err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// execute deletes the planned windows concurrently, and then the single objects. It continues after errors
// other than throttling.
func (z *zone) execute(ctx context.Context, plan bucketPlan) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var running errgroup.Group
	running.SetLimit(deleteConcurrency)
	for _, dir := range plan.windows {
		running.Go(func() error {
			err := z.deleteWindow(ctx, dir, keepNothing)
			if errors.Is(err, backends.ErrThrottled) {
				stop(err)
			}
			return err
		})
	}
	err := running.Wait()
	cause := context.Cause(ctx)
	if err != nil && cause != nil {
		return cause // err may be only the cancellation that the throttling of another window has caused.
	}
	objectsErr := z.delete(ctx, plan.objects)
	return errors.Join(err, objectsErr)
}

func keepNothing(string) bool { return false }

// deleteWindow deletes the data objects and summaries in a directory, except those that keep accepts.
func (z *zone) deleteWindow(ctx context.Context, dir string, keep func(name string) bool) error {
	var names []string
	for o, err := range z.Bucket.List(ctx, dir) {
		if err != nil {
			return err
		}
		if catalog.IsWindowObject(o.Name) && !keep(o.Name) {
			names = append(names, o.Name)
		}
		if len(names) == deleteBatchSize {
			if err := z.delete(ctx, names); err != nil {
				return err
			}
			names = nil
		}
	}
	return z.delete(ctx, names)
}

// delete deletes objects in batches, subject to the rate limit. It stops at the first error.
func (z *zone) delete(ctx context.Context, names []string) error {
	for batch := range slices.Chunk(names, deleteBatchSize) {
		if err := z.limiter.WaitN(ctx, len(batch)); err != nil {
			return err
		}
		deleted, err := z.Bucket.Delete(ctx, batch)
		z.recordDelete(len(deleted), err)
		if err != nil {
			return err
		}
	}
	return nil
}
