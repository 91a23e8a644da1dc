package repair

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/walbridge/walbridge/backends"
)

const (
	// leasePeriod is the time that one lease object covers.
	leasePeriod = 30 * time.Second
	// leaseLead is how long before a period begins the holder reserves it.
	leaseLead = 10 * time.Second
	// leaseRenewInterval is the time between the holder's attempts to reserve a period.
	leaseRenewInterval = leaseLead / 2
)

// leaseBackoff returns for how long a daemon leaves the lease to the others after its rebuild has failed. It is random, so
// that several failing daemons cannot keep passing the lease to each other.
func leaseBackoff() time.Duration { return 2*leasePeriod + rand.N(2*leasePeriod) }

// lease selects the daemon that runs a rebuild. Time is divided into periods, and a period belongs to the daemon that
// creates its object. The holder reserves each period before it begins, so the others get one only after it has stopped.
//
// The lease only avoids duplicate copies. Concurrent rebuilds are safe, so a wrong clock or a failed renewal does no harm.
type lease struct {
	bucket backends.Bucket
	dir    string
}

// run calls work, unless the current period is taken. If work succeeds, run deletes the lease's objects.
func (l lease) run(ctx context.Context, work func() error) error {
	err := l.reserve(ctx, time.Now())
	if errors.Is(err, backends.ErrExists) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("acquire the rebuild lease: %w", err)
	}

	finished := make(chan struct{})
	var renewal sync.WaitGroup
	renewal.Go(func() { l.renew(ctx, finished) })
	err = work()
	close(finished)
	renewal.Wait()
	if err == nil {
		l.deleteObjects(ctx)
	}
	return err
}

// reserve creates the object of the period that contains t. It returns backends.ErrExists if the period is taken.
func (l lease) reserve(ctx context.Context, t time.Time) error {
	name := fmt.Sprintf("%s/%d", l.dir, t.Truncate(leasePeriod).Unix())
	return backends.Write(ctx, l.bucket, name, []byte("lease\n"))
}

// renew reserves the coming periods until finished is closed.
func (l lease) renew(ctx context.Context, finished <-chan struct{}) {
	for {
		_ = l.reserve(ctx, time.Now().Add(leaseLead)) // Usually an earlier call has reserved the period.
		select {
		case <-time.After(leaseRenewInterval):
		case <-finished:
			return
		}
	}
}

// deleteObjects deletes the objects of all holders. It ignores errors, because an object of a past period has no effect.
func (l lease) deleteObjects(ctx context.Context) {
	var names []string
	for o, err := range backends.ListBounded(ctx, l.bucket, l.dir) {
		if err == nil {
			names = append(names, o.Name)
		}
	}
	_, _ = l.bucket.Delete(ctx, names)
}
