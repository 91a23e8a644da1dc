// Package deleter deletes objects at a limited rate. The backup's GC and the relay's expiry share the limit of each bucket.
package deleter

import (
	"context"
	"slices"
	"sync/atomic"

	"golang.org/x/time/rate"

	"github.com/walbridge/walbridge/backends"
)

const (
	// MaxNames is the number of objects in one request, and the limit of S3's DeleteObjects.
	MaxNames = 1000
	// deletesPerSecond limits the deleted objects in each bucket. It is about ten times a busy broker's write rate.
	deletesPerSecond = 2000
	// maxSlowdown is the largest factor by which throttling reduces the delete rate.
	maxSlowdown = 64
)

// Deleter deletes the objects of one bucket. It is safe for concurrent use.
type Deleter struct {
	backends.Zone
	limiter           *rate.Limiter
	deleted, failures atomic.Uint64
}

// New returns a Deleter that starts at the full rate.
func New(z backends.Zone) *Deleter {
	return &Deleter{Zone: z, limiter: rate.NewLimiter(deletesPerSecond, MaxNames)}
}

// Delete deletes any number of objects, subject to the rate limit. It stops at the first error.
func (d *Deleter) Delete(ctx context.Context, names []string) error {
	for request := range slices.Chunk(names, MaxNames) {
		if err := d.limiter.WaitN(ctx, len(request)); err != nil {
			return err
		}
		deleted, err := d.Bucket.Delete(ctx, request)
		d.deleted.Add(uint64(len(deleted)))
		if err != nil {
			d.failures.Add(1)
			return err
		}
	}
	return nil
}

// SlowDown halves the rate.
func (d *Deleter) SlowDown() {
	d.limiter.SetLimit(max(d.limiter.Limit()/2, deletesPerSecond/maxSlowdown))
}

// SpeedUp doubles the rate, up to the full rate.
func (d *Deleter) SpeedUp() { d.limiter.SetLimit(min(d.limiter.Limit()*2, deletesPerSecond)) }

// Deleted returns the number of deleted objects.
func (d *Deleter) Deleted() uint64 { return d.deleted.Load() }

// Failures returns the number of failed requests.
func (d *Deleter) Failures() uint64 { return d.failures.Load() }
