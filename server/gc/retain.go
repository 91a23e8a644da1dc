package gc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

const (
	// queueTimeout bounds the time that a pass spends on each of its queues, so that no queue can starve another.
	queueTimeout = 3 * Interval
	// checkConcurrency limits the old windows that are checked concurrently. After a restart, all of them are due.
	checkConcurrency = 8
)

// rewritePolicy determines whether an inspection may delete, compact or archive a window.
type rewritePolicy int

const (
	// summarizeOnly is for a window that was not old when the pass read the pins, even if it is old by now.
	summarizeOnly rewritePolicy = iota
	neverRewrite
	rewriteIfDue
	// eraseExpired also erases the expired sections that are not worth a compaction.
	eraseExpired
)

// inspectDueWindows inspects as many of the due windows as time allows. The caller must hold c.inspector.busy.
func (c *Collector) inspectDueWindows(ctx context.Context, plan *Plan) {
	due := c.inspector.dueWindows(plan.erasure)
	c.inspectQueue(ctx, plan, due.young, summarizeOnly, 1)
	c.inspectQueue(ctx, plan, due.checks, neverRewrite, checkConcurrency)
	if plan.erasure != nil { // The operator is waiting, so the rewrites that the checks have found begin at once.
		for _, id := range due.checks {
			w, _ := c.inspector.get(id)
			if w.isErasing && w.last.isUnerased() {
				due.rewrites = append(due.rewrites, id)
			}
		}
	}
	c.inspectQueue(ctx, plan, due.rewrites, rewriteIfDue, 1)
}

func (c *Collector) inspectQueue(ctx context.Context, plan *Plan, queue []windowID, policy rewritePolicy, concurrency int) {
	var running errgroup.Group
	running.SetLimit(concurrency)
	startTime := time.Now()
	for _, id := range queue {
		if ctx.Err() != nil || time.Since(startTime) > queueTimeout {
			break // The next pass continues.
		}
		running.Go(func() error {
			c.inspectAndRecord(ctx, plan, id, policy)
			return nil
		})
	}
	_ = running.Wait() // The inspector has recorded the errors.
}

// inspectAndRecord inspects a window, and schedules its next inspection.
func (c *Collector) inspectAndRecord(ctx context.Context, plan *Plan, id windowID, policy rewritePolicy) {
	w, isTracked := c.inspector.get(id)
	if !isTracked || !w.isClosed { // A later plan has changed the window since it was queued.
		return
	}
	if policy == rewriteIfDue && w.isErasing && plan.erasure != nil {
		policy = eraseExpired
	}
	dir := id.dir(c.opts.ClusterID)
	result := inspectionResult{inspection: w.last, erasure: plan.erasure}
	result.isOld = w.isOld && policy != summarizeOnly
	groups, err := c.inspect(ctx, plan, dir, policy, &result.inspection)
	result.groups = groups
	if err != nil {
		result.err = fmt.Errorf("%s: %w", dir, err)
	}
	if ctx.Err() == nil {
		c.inspector.record(id, result, c.opts.Retention)
	}
}

// inspect measures a window of the backup, and then deletes it, compacts it or stores its summary. It updates result even if it
// fails, and returns the sections that the window still has.
func (c *Collector) inspect(
	ctx context.Context, plan *Plan, dir string, policy rewritePolicy, result *inspection,
) ([]*framev1.SectionGroup, error) {
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	w, err := c.read(ctx, plan, dir, result)
	if err != nil {
		return nil, err
	}
	if result.isOld && result.pinnedBytes == 0 {
		if err := c.deleteObjects(ctx, plan, w.Window); err != nil {
			return nil, err
		}
		result.expired = true
		return nil, nil
	}

	isDue := policy != neverRewrite && result.isRewriteDue(c.inspector.now())
	isErasing := policy == eraseExpired && result.expiredBytes > 0
	if result.isOld && (isDue || isErasing) {
		if err := c.compact(ctx, plan, w.Window); err != nil {
			return nil, err
		}
		w, err = c.read(ctx, plan, dir, result)
		if err != nil {
			return nil, err
		}
		result.waste = 0
	}
	return w.summary.Groups, c.storeSummary(ctx, plan, w)
}

// summarizedWindow is the listing of a window in both tiers, and the summary of exactly those objects.
type summarizedWindow struct {
	*catalog.Window
	summary *catalog.Summary
	// isArchived reports whether all of the window's objects are in the archive.
	isArchived bool
}

// read lists and summarizes a window, and records its size and content in result.
func (c *Collector) read(ctx context.Context, plan *Plan, dir string, result *inspection) (summarizedWindow, error) {
	all, err := catalog.ListWindow(ctx, c.opts.Store, dir)
	if err != nil {
		return summarizedWindow{}, err
	}
	hasArchive := c.opts.Archive != nil
	archived := &catalog.Window{}
	if hasArchive {
		archived, err = catalog.ListWindow(ctx, c.opts.Archive.Bucket, dir)
		if err != nil {
			return summarizedWindow{}, err
		}
	}
	result.zonalBytes = all.Bytes() - archived.Bytes()
	result.archivedBytes = archived.Bytes()

	summary, err := c.summarizeExactly(ctx, all)
	if err != nil {
		return summarizedWindow{}, err
	}
	isArchived := hasArchive && len(archived.Objects) == len(all.Objects)
	result.needsArchiving = hasArchive && !isArchived
	result.setContent(classifyContent(summary, plan.pins), c.inspector.now())
	return summarizedWindow{Window: all, summary: summary, isArchived: isArchived}, nil
}

// errChanged is temporary. It occurs while repair copies an object of the window, or another daemon compacts it.
var errChanged = errors.New("the objects changed while they were read")

// summarizeExactly returns a window's summary, or an error unless it describes exactly the listed objects.
func (c *Collector) summarizeExactly(ctx context.Context, w *catalog.Window) (*catalog.Summary, error) {
	summary, err := w.Summarize(ctx, c.opts.Store)
	switch {
	case err != nil:
		return nil, err
	case len(summary.Problems) > 0:
		return nil, fmt.Errorf("the content is unknown: %s", summary.Problems[0].Error)
	case !summary.IsExact:
		return nil, errChanged
	}
	return summary, nil
}

// windowContent divides the sections of a window into those that the retention pins keep, and the others.
type windowContent struct {
	pinnedBytes, expiredBytes float32
	// watched is a pinned section, and is not set if there is none. The window cannot expire before the pins release that section.
	watched sectionEnd
}

// classifyContent watches the group that has the middle one of the pinned bytes. On average, half of those bytes have expired when
// that group does. So a window needs few inspections, although its partitions delete their segments at different times.
func classifyContent(summary *catalog.Summary, pins *catalog.PinHistory) windowContent {
	var content windowContent
	var pinned []*framev1.SectionGroup
	for _, group := range summary.Groups {
		if pins.Retains(group.GetLastEntry()) {
			pinned = append(pinned, group)
			content.pinnedBytes += float32(group.GetBytes())
		} else {
			content.expiredBytes += float32(group.GetBytes())
		}
	}
	var bytes float32
	for _, group := range pinned {
		bytes += float32(group.GetBytes())
		if bytes >= content.pinnedBytes/2 {
			content.watched = endOf(group.GetLastEntry())
			break
		}
	}
	return content
}

// explainPin returns the reason why the pins retain a section.
func explainPin(e *framev1.Entry, pins *catalog.PinHistory) string {
	if pins.Latest.Retains(e) {
		return fmt.Sprintf("pinned: the log of %s may still have offset %d", catalog.PartitionOf(e), e.GetLastOffset())
	}
	return fmt.Sprintf("within retention: Kafka has recently deleted offset %d of %s", e.GetLastOffset(), catalog.PartitionOf(e))
}

// storeSummary replaces the window's summaries, unless the current summary is already stored. It writes to the tier that
// holds the data, and succeeds if any bucket accepts the write.
func (c *Collector) storeSummary(ctx context.Context, plan *Plan, w summarizedWindow) error {
	if w.summary.IsStored || len(w.Objects) == 0 {
		return nil
	}
	// A failed delete is counted in the zone's status. It must not prevent the write of a summary with another name.
	_ = c.deleteObjects(ctx, plan, &catalog.Window{Dir: w.Dir, Summaries: w.Summaries})
	var errs []error
	content := catalog.MarshalChecksummed(&framev1.WindowSummary{Groups: w.summary.Groups})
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
