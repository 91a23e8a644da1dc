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
	// namesPerCall is what S3 deletes with one request.
	namesPerCall = 1000
	// calls is how many deletes run at once.
	calls = 4
	// sweepTimeout ends a sweep of one zone. The next one goes on with what is left.
	sweepTimeout = 10 * time.Minute
)

// zone deletes in one store.
type zone struct {
	backends.Zone
	busy  sync.Mutex // held while it is swept
	most  rate.Limit
	limit *rate.Limiter

	mu     sync.Mutex
	status ZoneStatus
}

func newZone(z backends.Zone, most float64) *zone {
	return &zone{
		Zone: z, most: rate.Limit(most), limit: rate.NewLimiter(rate.Limit(most), namesPerCall), status: ZoneStatus{Name: z.Name},
	}
}

// sweep deletes what is due. If the store throttles, it ends, and the next one asks for half as much.
func (s *Collector) sweep(parent context.Context, z *zone, d due) error {
	if d.err != nil {
		z.swept(parent, d.err)
		return d.err
	}
	ctx, cancel := context.WithTimeout(parent, sweepTimeout)
	defer cancel()
	before := z.Status().Deleted
	err := s.delete(ctx, z, d)
	if parent.Err() == nil && ctx.Err() != nil && z.Status().Deleted > before {
		return nil // There is more to do than fits into one sweep.
	}
	if errors.Is(err, backends.ErrThrottled) {
		z.limit.SetLimit(max(z.limit.Limit()/2, z.most/64))
	} else if err == nil {
		z.limit.SetLimit(min(z.limit.Limit()*2, z.most))
	}
	if err != nil {
		err = fmt.Errorf("zone %s: %w", z.Name, err)
	}
	z.swept(parent, err)
	return err
}

func (s *Collector) dir(m Window) string {
	return frame.WindowDir(s.opts.ClusterID, s.opts.BrokerID, m.Incarnation, m.Time)
}

// delete deletes what is due, several minutes at a time. It goes on with others if one fails, unless the store throttles.
func (s *Collector) delete(ctx context.Context, z *zone, d due) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var running errgroup.Group
	running.SetLimit(calls)
	for _, m := range d.minutes {
		running.Go(func() error {
			err := z.empty(ctx, s.dir(m))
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
	for some := range slices.Chunk(d.claims, namesPerCall) {
		var claims []string
		for _, n := range some {
			claims = append(claims, incarnation.ClaimName(s.opts.ClusterID, s.opts.BrokerID, n))
		}
		err = errors.Join(err, z.remove(ctx, claims))
	}
	return err
}

// empty deletes the objects of a directory, and leaves alone what no daemon made.
func (z *zone) empty(ctx context.Context, dir string) error {
	names := make([]string, 0, namesPerCall)
	for o, err := range catalog.Objects(ctx, z.Bucket, dir) {
		if err != nil {
			return err
		}
		names = append(names, o.Name)
		if len(names) == namesPerCall {
			if err := z.remove(ctx, names); err != nil {
				return err
			}
			names = names[:0]
		}
	}
	return z.remove(ctx, names)
}

// remove deletes objects, namesPerCall at most.
func (z *zone) remove(ctx context.Context, names []string) error {
	if len(names) == 0 {
		return nil
	}
	if err := z.limit.WaitN(ctx, len(names)); err != nil {
		return err
	}
	deleted, err := z.Bucket.Delete(ctx, names)
	z.deleted(len(deleted))
	return err
}
