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
	"github.com/walbridge/walbridge/server/catalog"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
)

const (
	// deleteBatchSize is the limit of S3's DeleteObjects.
	deleteBatchSize   = 1000
	deleteConcurrency = 4
	// passTimeout bounds a pass in one bucket. The next pass continues the work.
	passTimeout = 10 * time.Minute
)

// zone is the GC state of one bucket.
type zone struct {
	backends.Zone
	busy    sync.Mutex // held during a pass
	maxRate rate.Limit
	limiter *rate.Limiter

	mu     sync.Mutex
	status ZoneStatus
}

func newZone(z backends.Zone, maxRate float64) *zone {
	return &zone{
		Zone: z, maxRate: rate.Limit(maxRate), limiter: rate.NewLimiter(rate.Limit(maxRate), deleteBatchSize),
		status: ZoneStatus{Name: z.Name},
	}
}

// collectBucket executes a bucket's plan. Throttling aborts the pass and halves the delete rate.
func (c *Collector) collectBucket(parent context.Context, z *zone, plan bucketPlan) error {
	if plan.err != nil {
		z.recordPass(parent, plan.err)
		return plan.err
	}
	ctx, cancel := context.WithTimeout(parent, passTimeout)
	defer cancel()
	before := z.Status().Deleted
	err := c.execute(ctx, z, plan)
	if parent.Err() == nil && ctx.Err() != nil && z.Status().Deleted > before {
		return nil // The pass timed out but made progress.
	}
	if errors.Is(err, backends.ErrThrottled) {
		z.limiter.SetLimit(max(z.limiter.Limit()/2, z.maxRate/64))
	} else if err == nil {
		z.limiter.SetLimit(min(z.limiter.Limit()*2, z.maxRate))
	}
	if err != nil {
		err = fmt.Errorf("zone %s: %w", z.Name, err)
	}
	z.recordPass(parent, err)
	return err
}

func (c *Collector) dir(w Window) string {
	return frame.WindowDir(c.opts.ClusterID, c.opts.BrokerID, w.Incarnation, w.Time)
}

// execute deletes the planned windows concurrently, then the claims. It continues after errors other than throttling.
func (c *Collector) execute(ctx context.Context, z *zone, plan bucketPlan) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var running errgroup.Group
	running.SetLimit(deleteConcurrency)
	for _, w := range plan.windows {
		running.Go(func() error {
			err := z.deleteWindow(ctx, c.dir(w))
			if errors.Is(err, backends.ErrThrottled) {
				stop(err)
			}
			return err
		})
	}
	err := running.Wait()
	if cause := context.Cause(ctx); err != nil && cause != nil {
		return cause
	}
	var claims []string
	for _, n := range plan.claims {
		claims = append(claims, incarnation.ClaimName(c.opts.ClusterID, c.opts.BrokerID, n))
	}
	return errors.Join(err, z.delete(ctx, claims))
}

// deleteWindow deletes the data objects and summaries in a directory. Foreign objects are kept.
func (z *zone) deleteWindow(ctx context.Context, dir string) error {
	w, err := catalog.ListWindow(ctx, z.Bucket, dir)
	if err != nil {
		return err
	}
	return z.delete(ctx, w.Names())
}

func (z *zone) delete(ctx context.Context, names []string) error {
	for batch := range slices.Chunk(names, deleteBatchSize) {
		if err := z.limiter.WaitN(ctx, len(batch)); err != nil {
			return err
		}
		deleted, err := z.Bucket.Delete(ctx, batch)
		if z.addDeleted(len(deleted)); err != nil {
			return err
		}
	}
	return nil
}
