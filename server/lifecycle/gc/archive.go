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

// archiveEvery has every 60th sweep look at the archive: what is there stays for days, and listings cost money.
const archiveEvery = 60

// Archive is a store for what stays for longer than the retention.
type Archive struct {
	backends.Zone
	// Store has the archive take all that the zones have of a minute, given its directory. When it returns nil, the zones' copies
	// may go.
	Store func(ctx context.Context, minute string) error
}

// archiving is what the archive has taken.
type archiving struct {
	busy sync.Mutex // held while it is filled

	mu sync.Mutex
	// stored are the minutes that the archive has and that a zone may still have. After a restart they are stored again, which
	// finds that nothing is missing.
	stored map[Window]bool
	// failed are those of which something is corrupt in all zones.
	failed  map[Window]failure
	waiting int
	err     error
}

// failure is why a minute was not archived. The next attempts come at longer and longer intervals, since each reads what it has.
type failure struct {
	err   error
	until time.Time
	pause time.Duration
}

const longestPause = time.Hour

func (a *archiving) has(m Window) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.stored[m]
}

// forget forgets minutes that no zone has any more.
func (a *archiving) forget(zones []look) {
	left := map[Window]bool{}
	for _, l := range zones {
		if l.err != nil {
			return
		}
		for _, m := range l.minutes {
			left[m] = true
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.stored, func(m Window, _ bool) bool { return !left[m] })
	maps.DeleteFunc(a.failed, func(m Window, _ failure) bool { return !left[m] })
}

// rests returns why a minute is not to be archived now, or nil.
func (a *archiving) rests(m Window) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if f := a.failed[m]; time.Now().Before(f.until) {
		return f.err
	}
	return nil
}

func (a *archiving) status() ArchiveStatus {
	a.mu.Lock()
	defer a.mu.Unlock()
	return ArchiveStatus{PendingWindows: a.waiting, Err: a.err}
}

func (a *archiving) note(m Window, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if errors.Is(err, backends.ErrChecksum) {
		pause := min(max(2*a.failed[m].pause, time.Minute), longestPause)
		a.failed[m] = failure{err, time.Now().Add(pause), pause}
	}
	if err != nil {
		return
	}
	delete(a.failed, m)
	a.stored[m] = true
	a.waiting--
}

// fill has the archive take what belongs there, the oldest first. If a minute fails, it goes on with the next.
func (s *Collector) fill(ctx context.Context, plan *Plan) error {
	a := &s.archive
	a.mu.Lock()
	a.waiting = len(plan.archive)
	a.mu.Unlock()
	began := time.Now()
	var failed error
	for _, v := range plan.Windows {
		if !plan.archive[v.Window] || time.Since(began) > sweepTimeout { // The next plan has what is left.
			continue
		}
		err := a.rests(v.Window)
		if err == nil {
			err = s.opts.Archive.Store(ctx, s.dir(v.Window))
			if ctx.Err() != nil {
				return ctx.Err()
			}
			a.note(v.Window, err)
		}
		if err != nil && failed == nil {
			failed = fmt.Errorf("%s: %w", s.dir(v.Window), err)
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if (failed == nil) != (a.err == nil) {
		if failed != nil {
			s.opts.Logger.Warn("archiving failed; data remains in the zonal buckets", "err", failed)
		} else {
			s.opts.Logger.Info("archiving resumed")
		}
	}
	a.err = failed
	return failed
}
