package gc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/wal/catalog"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

const (
	// inspectTimeout bounds the time that Run spends on old windows before it returns to the newest ones.
	inspectTimeout = 3 * Interval
	// A pinned window is inspected again after this fraction of its age, which bounds the excess retention, but at
	// least once per maxRecheck. Each inspection lists the window.
	recheckDivisor, maxRecheck = 8, 24 * time.Hour
	// maxBackoff bounds the retries of a failed inspection, which may reread the whole window.
	maxBackoff = time.Hour
	// rewriteCost is how long storing a byte in S3 Express costs as much as rewriting it: $0.0032 per GB written and
	// $0.11 per GB-month. A window is compacted once its expired data has cost as much as rewriting the rest.
	rewriteCost = 24 * time.Hour
)

// inspection is the result of the last inspection of a closed window. It is only a cache.
type inspection struct {
	at, next      time.Time
	pastRetention bool
	// The sizes of the window's objects in bytes, without replicas.
	zonalBytes, archivedBytes int64
	// waste is the integral of the expired bytes over time, in byte-seconds.
	waste   float64
	expired bool
	reason  string
	err     error
	backoff time.Duration
}

// inspector holds the state of the work on single windows: measuring, summarizing, expiring and compacting.
type inspector struct {
	busy sync.Mutex // held while inspecting; guards obsolete
	// obsolete has the objects that the last compaction has yet to delete. No compaction starts until they are gone, so
	// a bucket that rejects deletes cannot fill up with copies.
	obsolete *catalog.Window

	mu      sync.Mutex
	windows map[string]inspection // by directory
}

func (n *inspector) get(dir string) inspection {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.windows[dir]
}

// inspectWindows inspects the closed windows that are due, or all of them, newest first. It continues after failures
// and returns the first.
func (c *Collector) inspectWindows(ctx context.Context, plan *Plan, all bool) (firstErr error) {
	startTime := time.Now()
	for i, d := range slices.Backward(plan.Windows) {
		last := c.inspector.get(d.Dir)
		isDue := all || !time.Now().Before(last.next) || d.PastRetention && !last.pastRetention
		isUnmeasured := d.Kind == incarnation.Replicated && last.zonalBytes == 0
		if !isDue || !d.Closed || d.Expired || d.Kind != incarnation.Unreplicated && !isUnmeasured {
			continue
		}
		if !all && time.Since(startTime) > inspectTimeout {
			break // The next pass continues.
		}
		result, err := c.inspect(ctx, plan, d, last)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		result.at, result.pastRetention = time.Now(), d.PastRetention
		result.next = result.at.Add(min(d.Age, maxRecheck))
		if err != nil {
			result.err = fmt.Errorf("%s: %w", d.Dir, err)
			result.backoff = min(max(2*last.backoff, Interval), maxBackoff)
			result.next, result.reason = result.at.Add(result.backoff), err.Error()
			if firstErr == nil {
				firstErr = result.err
			}
		} else if d.PastRetention {
			result.next = result.at.Add(min(d.Age/recheckDivisor, maxRecheck))
		}
		plan.Windows[i].apply(result)
		c.inspector.mu.Lock()
		c.inspector.windows[d.Dir] = result
		c.inspector.mu.Unlock()
	}
	return firstErr
}

// apply completes the decision for a pinned window.
func (d *Decision) apply(result inspection) {
	if d.PastRetention && !d.Expired && result.pastRetention {
		d.Expired, d.Reason = result.expired, result.reason
	}
}

// inspect measures a window. If it is an RF=1 window, inspect also deletes it, compacts it or stores its summary.
func (c *Collector) inspect(ctx context.Context, plan *Plan, d Decision, last inspection) (inspection, error) {
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	result := inspection{zonalBytes: last.zonalBytes, archivedBytes: last.archivedBytes, waste: last.waste}
	w, isArchived, err := c.measure(ctx, d, &result)
	if err != nil || d.Kind != incarnation.Unreplicated {
		return result, err
	}
	summary, err := w.Summarize(ctx, c.opts.Store)
	switch {
	case err != nil:
		return result, err
	case len(summary.Problems) > 0:
		return result, fmt.Errorf("the content is unknown: %s", summary.Problems[0].Error)
	case !summary.IsExact:
		return result, errors.New("the objects changed while they were read")
	}
	var pinnedBytes, expiredBytes float64
	for _, g := range summary.Groups {
		if e := g.GetLastEntry(); plan.pins.Retains(e) {
			pinnedBytes += float64(g.GetBytes())
			result.reason = fmt.Sprintf("may be the only copy of %s at offset %d", catalog.PartitionOf(e), e.GetLastOffset())
		} else {
			expiredBytes += float64(g.GetBytes())
		}
	}
	if d.PastRetention {
		if pinnedBytes == 0 {
			if err := c.deleteObjects(ctx, plan, w); err != nil {
				return result, err
			}
			return inspection{expired: true, reason: "retention expired and not pinned"}, nil
		}
		elapsed := Interval
		if last.pastRetention {
			elapsed = time.Since(last.at)
		}
		result.waste += expiredBytes * elapsed.Seconds()
		if c.opts.Archive != nil && !isArchived || result.waste >= pinnedBytes*rewriteCost.Seconds() {
			if err := c.compact(ctx, plan, w); err != nil {
				return result, err
			}
			result.waste = 0
			if w, isArchived, err = c.measure(ctx, d, &result); err != nil {
				return result, err
			}
			if summary, err = w.Summarize(ctx, c.opts.Store); err != nil {
				return result, err
			}
		}
	}
	return result, c.storeSummary(ctx, plan, w, summary, isArchived)
}

// measure lists a window and records its size. isArchived reports whether all objects are in the archive.
func (c *Collector) measure(
	ctx context.Context, d Decision, result *inspection,
) (w *catalog.Window, isArchived bool, err error) {
	archived := &catalog.Window{}
	if w, err = catalog.ListWindow(ctx, c.opts.Store, d.Dir); err == nil && c.opts.Archive != nil {
		archived, err = catalog.ListWindow(ctx, c.opts.Archive.Bucket, d.Dir)
	}
	if err != nil {
		return nil, false, err
	}
	result.zonalBytes, result.archivedBytes = w.Bytes()-archived.Bytes(), archived.Bytes()
	return w, c.opts.Archive != nil && len(archived.Objects) == len(w.Objects), nil
}

// storeSummary replaces the window's summaries unless the current one is stored. Any one replica suffices.
func (c *Collector) storeSummary(
	ctx context.Context, plan *Plan, w *catalog.Window, summary *catalog.Summary, isArchived bool,
) error {
	if summary.IsStored || !summary.IsExact || len(w.Objects) == 0 {
		return nil
	}
	// Failures are counted. They must not prevent a summary with another name.
	_ = c.deleteObjects(ctx, plan, &catalog.Window{Dir: w.Dir, Summaries: w.Summaries})
	var errs []error
	content := catalog.Seal(&framev1.WindowSummary{Groups: summary.Groups})
	for i, z := range c.zones {
		if isArchive := i == len(c.opts.Zones); isArchive == isArchived && plan.zones[i].err == nil {
			errs = append(errs, backends.Write(ctx, z.Bucket, w.SummaryName(), content))
		}
	}
	if slices.Contains(errs, nil) {
		return nil
	}
	return errors.Join(errs...)
}

// compact replaces the window's objects with a copy of their pinned sections.
func (c *Collector) compact(ctx context.Context, plan *Plan, w *catalog.Window) error {
	for _, z := range plan.zones {
		if z.err != nil {
			return fmt.Errorf("compaction requires all buckets: %w", z.err)
		}
	}
	n := &c.inspector
	if n.obsolete != nil {
		if err := c.deleteObjects(ctx, plan, n.obsolete); err != nil {
			return err
		}
		isStale := n.obsolete.Dir == w.Dir
		if n.obsolete = nil; isStale {
			return nil
		}
	}
	created, err := c.opts.Compactor.Compact(ctx, w, plan.pins.Retains)
	if n.obsolete = w; err != nil {
		n.obsolete = &catalog.Window{Dir: w.Dir}
		for _, name := range created {
			n.obsolete.Objects = append(n.obsolete.Objects, backends.Object{Name: name})
		}
	}
	deleteErr := c.deleteObjects(ctx, plan, n.obsolete)
	if deleteErr == nil {
		n.obsolete = nil
	}
	return errors.Join(err, deleteErr)
}

// deleteObjects deletes exactly the objects in w from the reachable buckets. Any others have not been inspected.
func (c *Collector) deleteObjects(ctx context.Context, plan *Plan, w *catalog.Window) error {
	listed := map[string]bool{}
	for _, name := range w.Names() {
		listed[name] = true
	}
	return c.forEachZone(func(i int, z *zone) error {
		if len(listed) == 0 || plan.zones[i].err != nil {
			return nil //nolint:nilerr // The plan reports an unreachable bucket.
		}
		return z.deleteWindow(ctx, w.Dir, func(name string) bool { return !listed[name] })
	})
}
