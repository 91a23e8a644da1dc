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
	"github.com/walbridge/walbridge/server/backup/catalog"
)

const (
	// inspectTimeout bounds the time that Run spends on old windows before it returns to the newest ones.
	inspectTimeout = 3 * Interval
	// recheckDivisor determines when a pinned window is inspected again: after its age divided by recheckDivisor. That
	// bounds the excess retention, while old windows cost few listings.
	recheckDivisor = 8
	// maxRecheck is the longest time between two inspections of a window.
	maxRecheck = 24 * time.Hour
	// maxBackoff bounds the retries of a failed inspection, which may reread the whole window.
	maxBackoff = time.Hour
	// rewriteCost is the time for which storing a byte in S3 Express costs as much as rewriting it: $0.0032 per GB
	// written, divided by $0.11 per GB-month, is about a day. A window is compacted once storing its expired data has
	// cost as much as rewriting the rest.
	rewriteCost = 24 * time.Hour
)

// windowScope selects the closed windows that a pass inspects.
type windowScope int

const (
	// dueWindows are the windows whose next inspection is due, as many as inspectTimeout allows.
	dueWindows windowScope = iota
	// allWindows is for the operator's pass, which also erases the expired sections that are not worth a compaction.
	allWindows
)

// inspection is the result of the last inspection of a closed window. It is only a cache.
type inspection struct {
	// at is the time of the inspection.
	at time.Time
	// next is the time at which the next inspection is due.
	next time.Time
	// isOld is the window's Decision.IsOld at the time of the inspection.
	isOld bool
	// zonalBytes and archivedBytes are the sizes of the window's objects in each tier, without replicas.
	zonalBytes, archivedBytes int64
	// waste is the integral of the expired bytes over time since the last compaction, in byte-seconds.
	waste float64
	// expired is set if the inspection has deleted the window.
	expired bool
	// reason becomes the window's Decision.Reason.
	reason string
	err    error
	// backoff is the delay before a failed inspection is retried. It is zero after a success.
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

func (n *inspector) set(dir string, result inspection) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.windows[dir] = result
}

// inspectWindows inspects the windows in scope, newest first, and updates their decisions in the plan. It continues
// after a failure and returns the first error. The caller must hold c.inspector.busy.
func (c *Collector) inspectWindows(ctx context.Context, plan *Plan, scope windowScope) error {
	var firstErr error
	startTime := time.Now()
	for i, d := range slices.Backward(plan.Windows) {
		if d.IsRelayed() || !d.Closed {
			continue
		}
		last := c.inspector.get(d.Dir)
		if scope == dueWindows {
			if !last.isDue(d) {
				continue
			}
			if time.Since(startTime) > inspectTimeout {
				break // The next pass continues.
			}
		}
		result, err := c.inspect(ctx, plan, d, last, scope)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		result.complete(d, last, err)
		if firstErr == nil {
			firstErr = result.err
		}
		plan.Windows[i].apply(result)
		c.inspector.set(d.Dir, result)
	}
	return firstErr
}

// isDue reports whether the window must be inspected again now.
func (r *inspection) isDue(d Decision) bool {
	hasJustBecomeOld := d.IsOld && !r.isOld
	return hasJustBecomeOld || !time.Now().Before(r.next)
}

// complete records the time and the error of an inspection, and schedules the next inspection.
func (r *inspection) complete(d Decision, last inspection, err error) {
	r.at = time.Now()
	r.isOld = d.IsOld
	var delay time.Duration
	switch {
	case err != nil:
		r.err = fmt.Errorf("%s: %w", d.Dir, err)
		r.reason = err.Error()
		doubled := max(2*last.backoff, Interval)
		r.backoff = min(doubled, maxBackoff)
		delay = r.backoff
	case d.IsOld:
		delay = min(d.Age/recheckDivisor, maxRecheck)
	default:
		delay = min(d.Age, maxRecheck)
	}
	r.next = r.at.Add(delay)
}

// apply completes the decision for an old window with the result of an inspection.
func (d *Decision) apply(result inspection) {
	if d.IsOld && !d.Expired && result.isOld {
		d.Expired = result.expired
		d.Reason = result.reason
	}
}

// inspect measures a window of the backup, and then deletes it, compacts it or stores its summary. The
// result is valid even with an error.
func (c *Collector) inspect(ctx context.Context, plan *Plan, d Decision, last inspection, scope windowScope) (inspection, error) {
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	result := inspection{zonalBytes: last.zonalBytes, archivedBytes: last.archivedBytes, waste: last.waste}
	w, err := c.measure(ctx, d, &result)
	if err != nil {
		return result, err
	}
	summary, err := c.summarizeExactly(ctx, w.Window)
	if err != nil {
		return result, err
	}
	content := classifyContent(summary, plan.pins)
	result.reason = content.reason
	if !d.IsOld {
		return result, c.storeSummary(ctx, plan, w, summary)
	}

	if content.pinnedBytes == 0 {
		if err := c.deleteObjects(ctx, plan, w.Window); err != nil {
			return result, err
		}
		return inspection{expired: true, reason: "retention expired and not pinned"}, nil
	}

	elapsed := Interval
	if last.isOld {
		elapsed = time.Since(last.at)
	}
	result.waste += content.expiredBytes * elapsed.Seconds()
	needsArchiving := c.opts.Archive != nil && !w.isArchived
	isWorthRewriting := result.waste >= content.pinnedBytes*rewriteCost.Seconds() // Both are in byte-seconds.
	isErasing := scope == allWindows && content.expiredBytes > 0
	if needsArchiving || isWorthRewriting || isErasing {
		if err := c.compact(ctx, plan, w.Window); err != nil {
			return result, err
		}
		result.waste = 0
		w, err = c.measure(ctx, d, &result)
		if err != nil {
			return result, err
		}
		summary, err = w.Summarize(ctx, c.opts.Store)
		if err != nil {
			return result, err
		}
	}
	return result, c.storeSummary(ctx, plan, w, summary)
}

// summarizeExactly returns a window's summary, or an error unless it describes exactly the listed objects.
func (c *Collector) summarizeExactly(ctx context.Context, w *catalog.Window) (*catalog.Summary, error) {
	summary, err := w.Summarize(ctx, c.opts.Store)
	switch {
	case err != nil:
		return nil, err
	case len(summary.Problems) > 0:
		return nil, fmt.Errorf("the content is unknown: %s", summary.Problems[0].Error)
	case !summary.IsExact:
		return nil, errors.New("the objects changed while they were read")
	}
	return summary, nil
}

// windowContent divides the sections of a window into those that the retention pins keep, and the others.
type windowContent struct {
	pinnedBytes, expiredBytes float64
	// reason names one of the pinned sections. It is empty if there is none.
	reason string
}

func classifyContent(summary *catalog.Summary, pins *catalog.PinHistory) windowContent {
	var content windowContent
	for _, group := range summary.Groups {
		entry := group.GetLastEntry()
		if !pins.Retains(entry) {
			content.expiredBytes += float64(group.GetBytes())
			continue
		}
		content.pinnedBytes += float64(group.GetBytes())
		partition := catalog.PartitionOf(entry)
		if pins.Latest.Retains(entry) {
			content.reason = fmt.Sprintf("pinned: the log of %s may still have offset %d", partition, entry.GetLastOffset())
		} else if content.reason == "" {
			content.reason = fmt.Sprintf("within retention: Kafka has recently deleted offset %d of %s", entry.GetLastOffset(), partition)
		}
	}
	return content
}

// measuredWindow is the listing of a window in both tiers.
type measuredWindow struct {
	*catalog.Window
	// isArchived reports whether all of the window's objects are in the archive.
	isArchived bool
}

// measure lists a window and records its size in result.
func (c *Collector) measure(ctx context.Context, d Decision, result *inspection) (measuredWindow, error) {
	all, err := catalog.ListWindow(ctx, c.opts.Store, d.Dir)
	if err != nil {
		return measuredWindow{}, err
	}
	hasArchive := c.opts.Archive != nil
	archived := &catalog.Window{}
	if hasArchive {
		archived, err = catalog.ListWindow(ctx, c.opts.Archive.Bucket, d.Dir)
		if err != nil {
			return measuredWindow{}, err
		}
	}
	result.zonalBytes = all.Bytes() - archived.Bytes()
	result.archivedBytes = archived.Bytes()
	return measuredWindow{Window: all, isArchived: hasArchive && len(archived.Objects) == len(all.Objects)}, nil
}

// storeSummary replaces the window's summaries, unless the current summary is already stored. It writes to the tier that
// holds the data, and succeeds if any bucket accepts the write.
func (c *Collector) storeSummary(ctx context.Context, plan *Plan, w measuredWindow, summary *catalog.Summary) error {
	if summary.IsStored || !summary.IsExact || len(w.Objects) == 0 {
		return nil
	}
	// A failed delete is counted in the zone's status. It must not prevent the write of a summary with another name.
	_ = c.deleteObjects(ctx, plan, &catalog.Window{Dir: w.Dir, Summaries: w.Summaries})
	var errs []error
	content := catalog.MarshalChecksummed(&framev1.WindowSummary{Groups: summary.Groups})
	for i, z := range c.zones {
		isInWindowsTier := c.isArchive(i) == w.isArchived
		if isInWindowsTier && plan.zones[i].err == nil {
			errs = append(errs, backends.Write(ctx, z.Bucket, w.SummaryName(), content))
		}
	}
	if slices.Contains(errs, nil) {
		return nil
	}
	return errors.Join(errs...)
}

// compact replaces the window's objects with a copy of their pinned sections. It first finishes the deletes of the
// previous compaction. If those were in the same window, the listing w is stale, and compact does nothing else.
func (c *Collector) compact(ctx context.Context, plan *Plan, w *catalog.Window) error {
	for _, z := range plan.zones {
		if z.err != nil {
			return fmt.Errorf("compaction requires all buckets: %w", z.err)
		}
	}
	if c.inspector.obsolete != nil {
		isListingStale := c.inspector.obsolete.Dir == w.Dir
		if err := c.deleteObsolete(ctx, plan); err != nil {
			return err
		}
		if isListingStale {
			return nil
		}
	}

	created, compactErr := c.opts.Compactor.Compact(ctx, w, plan.pins.Retains)
	if compactErr == nil {
		c.inspector.obsolete = w
	} else {
		incompleteCopy := &catalog.Window{Dir: w.Dir}
		for _, name := range created {
			incompleteCopy.Objects = append(incompleteCopy.Objects, backends.Object{Name: name})
		}
		c.inspector.obsolete = incompleteCopy
	}
	deleteErr := c.deleteObsolete(ctx, plan)
	return errors.Join(compactErr, deleteErr)
}

// deleteObsolete deletes the objects in c.inspector.obsolete, and clears that field if it succeeds.
func (c *Collector) deleteObsolete(ctx context.Context, plan *Plan) error {
	if err := c.deleteObjects(ctx, plan, c.inspector.obsolete); err != nil {
		return err
	}
	c.inspector.obsolete = nil
	return nil
}

// deleteObjects deletes exactly the objects in w from the reachable buckets. Other objects in the same directory have
// not been inspected, and so must be kept.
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
