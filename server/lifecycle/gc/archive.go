package gc

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/walbridge/walbridge/backends"
)

// archiveEvery is the number of GC passes per archive listing. Archived data lives for days, and listings are billed.
const archiveEvery = 60

// Archive is the bucket for data that is pinned beyond the retention period.
type Archive struct {
	backends.Zone
	// Store archives a window, given its directory. If it returns nil, the zonal replicas may be deleted.
	Store func(ctx context.Context, window string) error
}

type archiveState struct {
	busy sync.Mutex // held while archiving

	mu sync.Mutex
	// archived holds archived windows that may still exist in a zonal bucket. It is not persisted, since Store is
	// idempotent.
	archived map[Window]bool
	// failed holds windows with data that is corrupt in all buckets.
	failed  map[Window]failure
	pending int
	err     error
}

// failure tracks the exponential backoff of a window. Every attempt rereads the window, so retries are expensive.
type failure struct {
	err     error
	retryAt time.Time
	backoff time.Duration
}

const maxArchiveBackoff = time.Hour

func (a *archiveState) isArchived(w Window) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.archived[w]
}

// prune drops windows that no longer exist in any zonal bucket. It requires complete listings.
func (a *archiveState) prune(zones []listing) {
	remaining := map[Window]bool{}
	for _, l := range zones {
		if l.err != nil {
			return
		}
		for _, w := range l.windows {
			remaining[w] = true
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.archived, func(w Window, _ bool) bool { return !remaining[w] })
	maps.DeleteFunc(a.failed, func(w Window, _ failure) bool { return !remaining[w] })
}

// backoffError returns the window's last error while it is backing off, and nil otherwise.
func (a *archiveState) backoffError(w Window) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if f := a.failed[w]; time.Now().Before(f.retryAt) {
		return f.err
	}
	return nil
}

func (a *archiveState) status() ArchiveStatus {
	a.mu.Lock()
	defer a.mu.Unlock()
	return ArchiveStatus{PendingWindows: a.pending, Err: a.err}
}

func (a *archiveState) recordResult(w Window, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if errors.Is(err, backends.ErrChecksum) {
		backoff := min(max(2*a.failed[w].backoff, time.Minute), maxArchiveBackoff)
		a.failed[w] = failure{err, time.Now().Add(backoff), backoff}
	}
	if err != nil {
		return
	}
	delete(a.failed, w)
	a.archived[w] = true
	a.pending--
}

// archiveWindows archives the planned windows, oldest first. It continues after failures and returns the first.
func (c *Collector) archiveWindows(ctx context.Context, plan *Plan) error {
	a := &c.archive
	a.mu.Lock()
	a.pending = len(plan.archive)
	a.mu.Unlock()
	startTime := time.Now()
	var firstErr error
	for _, d := range plan.Windows {
		if !plan.archive[d.Window] || time.Since(startTime) > passTimeout { // The next pass continues.
			continue
		}
		err := a.backoffError(d.Window)
		if err == nil {
			err = c.opts.Archive.Store(ctx, c.dir(d.Window))
			if ctx.Err() != nil {
				return ctx.Err()
			}
			a.recordResult(d.Window, err)
		}
		if err != nil && firstErr == nil {
			firstErr = fmt.Errorf("%s: %w", c.dir(d.Window), err)
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if (firstErr == nil) != (a.err == nil) {
		if firstErr != nil {
			c.opts.Logger.Warn("archiving failed; data remains in the zonal buckets", "err", firstErr)
		} else {
			c.opts.Logger.Info("archiving resumed")
		}
	}
	a.err = firstErr
	return firstErr
}
