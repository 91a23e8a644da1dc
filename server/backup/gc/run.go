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
	"github.com/walbridge/walbridge/server/backup/compact"
)

const (
	// kindBudget is the time for which a pass starts jobs of one kind, so that no kind can starve another.
	kindBudget = Interval
	// jobTimeout bounds one job.
	jobTimeout = compact.Timeout
	// checkConcurrency limits the checks that run concurrently. After a restart, every old window needs one. Jobs of the other kinds
	// run one at a time, because a copy takes much memory.
	checkConcurrency = 8
)

// outcome is the result of a job for one of its windows.
type outcome struct {
	window *windowFacts
	// err is set if the job has failed for this window. The fields after it are then unset.
	err error
	// isGone reports whether the job has deleted or merged the window.
	isGone bool
	// hasVanished reports whether the window's data objects were already gone, although the table did not know that.
	hasVanished bool
	// content describes a window that remains, and topics lists the topics that it has.
	content content
	topics  []catalog.TopicID
}

// runJobs runs as many of the sorted jobs as the time budgets allow, and records their outcomes.
func (c *Collector) runJobs(ctx context.Context, p *pass, jobs []job) {
	r := runner{opts: c.opts, buckets: c.buckets, pass: p}
	for len(jobs) > 0 {
		count := 1
		for count < len(jobs) && jobs[count].kind == jobs[0].kind {
			count++
		}
		outcomes := r.runForBudget(ctx, jobs[:count])
		if ctx.Err() != nil {
			return
		}
		c.table.record(jobs[0].kind, outcomes, p)
		jobs = jobs[count:]
	}
}

// runner runs the jobs of one pass.
type runner struct {
	opts    Options
	buckets buckets
	pass    *pass
}

// runForBudget runs jobs of one kind until kindBudget has passed. The next pass picks the others again.
func (r runner) runForBudget(ctx context.Context, jobs []job) []outcome {
	var running errgroup.Group
	running.SetLimit(1)
	if jobs[0].kind == check {
		running.SetLimit(checkConcurrency)
	}
	outcomes := make([][]outcome, len(jobs))
	deadline := time.Now().Add(kindBudget)
	hasTime := func() bool { return ctx.Err() == nil && !time.Now().After(deadline) }
	for i, j := range jobs {
		if !hasTime() {
			break
		}
		running.Go(func() error {
			if hasTime() { // Go may have waited for another job.
				outcomes[i] = r.run(ctx, j)
			}
			return nil
		})
	}
	_ = running.Wait() // The outcomes have the errors.
	return slices.Concat(outcomes...)
}

// run runs a job. It reads the job's windows, copies their pinned records if the job requires that, and deletes exactly the objects that
// it has read. Any other object in the same directory is unknown, and stays.
func (r runner) run(ctx context.Context, j job) (outcomes []outcome) {
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	if j.kind != summarize && j.kind != check {
		// A bucket that rejects deletes must not fill up with copies. Archiving depends only on the deletes of the zonal buckets.
		isFromArchive := r.opts.Archive != nil && !j.windows[0].content.needsArchiving
		if err := r.buckets.tier(isFromArchive).deleteLeftovers(ctx); err != nil {
			return r.allFailed(j.windows, fmt.Errorf("the objects that an earlier rewrite has replaced cannot be deleted: %w", err))
		}
	}

	var sources []*inspection
	for _, w := range j.windows {
		in, err := r.inspect(ctx, w)
		switch {
		case err != nil:
			outcomes = append(outcomes, r.failed(w, err))
		case j.kind != summarize && !in.content.isEmpty && in.content.pinnedBytes == 0:
			outcomes = append(outcomes, r.deleteExpired(ctx, in))
		case j.mustCopy(in.content):
			in.summary = nil // A merge would hold 60 of them.
			sources = append(sources, in)
		default:
			outcomes = append(outcomes, r.keep(ctx, in))
		}
	}
	if len(sources) == 0 {
		return outcomes
	}

	target := sources[0].window.Window
	if j.kind == merge {
		target, _ = target.Parent()
	}
	err := r.move(ctx, sources, target.Dir(r.opts.ClusterID))
	for _, in := range sources {
		switch {
		case err != nil:
			outcomes = append(outcomes, r.failed(in.window, err))
		case j.kind == merge:
			outcomes = append(outcomes, outcome{window: in.window, isGone: true})
		default:
			outcomes = append(outcomes, r.keepRewritten(ctx, in.window))
		}
	}
	return outcomes
}

// mustCopy reports whether a job copies a window, whose content may have changed since the job was picked.
func (j job) mustCopy(c content) bool {
	switch j.kind {
	case rewrite:
		return c.expiredBytes > 0 || c.needsArchiving
	case merge:
		return !c.isEmpty && !c.needsArchiving
	}
	return false
}

func (r runner) failed(w *windowFacts, err error) outcome {
	return outcome{window: w, err: fmt.Errorf("%s: %w", w.Dir(r.opts.ClusterID), err)}
}

func (r runner) allFailed(windows []*windowFacts, err error) (outcomes []outcome) {
	for _, w := range windows {
		outcomes = append(outcomes, r.failed(w, err))
	}
	return outcomes
}

// pins returns the pins of the pass. If those are not usable, it returns pins that retain every record.
func (r runner) pins() *catalog.PinHistory {
	if r.pass.pins.Usable == nil {
		return &catalog.PinHistory{}
	}
	return r.pass.pins.Usable
}

// inspection is the listing of a window in both tiers, and the summary of exactly those objects.
type inspection struct {
	window  *windowFacts
	listed  *catalog.WindowListing
	summary *catalog.Summary
	// sections counts the sections in the summary.
	sections int64
	content  content
}

func (in *inspection) hasVanished() bool {
	return len(in.listed.Objects) == 0 && !in.window.content.isEmpty
}

// errChanged is temporary. It occurs while repair copies an object of the window, or another daemon rewrites it. It also occurs when a
// read misses an object that only the slowest bucket has.
var errChanged = errors.New("the objects changed while they were read")

// errUnknownContent indicates an object that is corrupt, or needs a newer reader.
var errUnknownContent = errors.New("the content is unknown")

// inspect lists and summarizes a window, and compares it with the pins.
func (r runner) inspect(ctx context.Context, w *windowFacts) (*inspection, error) {
	listed, err := catalog.ListWindow(ctx, r.opts.Store, w.Dir(r.opts.ClusterID))
	if err != nil {
		return nil, err
	}
	summary, err := listed.Summarize(ctx, r.opts.Store)
	switch {
	case err != nil:
		return nil, err
	case len(summary.Problems) > 0:
		return nil, fmt.Errorf("%w: %s", errUnknownContent, summary.Problems[0].Error)
	case !summary.IsExact:
		return nil, errChanged
	}

	c := classify(summary.Groups, r.pins())
	c.readAt = r.pass.now
	c.waste = float32(w.content.wasteAt(r.pass.now))
	c.isEmpty = len(listed.Objects) == 0 && len(listed.Summaries) == 0
	for _, object := range listed.Objects {
		if object.IsArchived {
			c.archivedBytes += object.Size
		} else {
			c.zonalBytes += object.Size
			c.needsArchiving = r.opts.Archive != nil
		}
	}
	return &inspection{window: w, listed: listed, summary: summary, sections: summary.Sections(), content: c}, nil
}

// deleteExpired deletes a window in which nothing is pinned.
func (r runner) deleteExpired(ctx context.Context, in *inspection) outcome {
	if err := r.delete(ctx, slices.Concat(in.listed.Objects, in.listed.Summaries), (*bucket).Delete); err != nil {
		return r.failed(in.window, err)
	}
	return outcome{window: in.window, isGone: true, hasVanished: in.hasVanished()}
}

// move copies the pinned records of windows into the window dir, and then deletes their objects. If the copy fails, move deletes the
// copy instead.
func (r runner) move(ctx context.Context, sources []*inspection, dir string) error {
	if err := r.pass.listing.bucketErr(); err != nil {
		return fmt.Errorf("a rewrite requires all buckets: %w", err)
	}
	var data compact.Sources
	var summaries []backends.Object
	for _, in := range sources {
		data.Objects = append(data.Objects, in.listed.Objects...)
		data.Sections += in.sections
		summaries = append(summaries, in.listed.Summaries...)
	}
	created, err := r.opts.Compactor.Compact(ctx, data, dir, r.pins().Retains)
	if err == nil {
		return r.delete(ctx, slices.Concat(data.Objects, summaries), (*bucket).deleteOrRemember)
	}
	var incompleteCopy []backends.Object
	for _, name := range created {
		incompleteCopy = append(incompleteCopy, backends.Object{Name: name, IsArchived: r.opts.Archive != nil})
	}
	return errors.Join(err, r.delete(ctx, incompleteCopy, (*bucket).deleteOrRemember))
}

// delete deletes objects from the buckets of their tiers. It skips a bucket that the pass could not list. That bucket's next listing
// has the window again.
func (r runner) delete(ctx context.Context, objects []backends.Object, remove func(*bucket, context.Context, []string) error) error {
	return r.buckets.join(r.buckets.forEach(func(b *bucket) error {
		var names []string
		for _, o := range objects {
			if o.IsArchived == b.isArchive && r.pass.listing.errs[b] == nil {
				names = append(names, o.Name)
			}
		}
		return remove(b, ctx, names)
	}))
}

// keepRewritten returns the outcome for a window that a job has rewritten in place.
func (r runner) keepRewritten(ctx context.Context, w *windowFacts) outcome {
	in, err := r.inspect(ctx, w)
	if err != nil {
		return r.failed(w, err)
	}
	in.content.waste = 0
	return r.keep(ctx, in)
}

// keep stores the summary of a window that remains, and returns its outcome.
func (r runner) keep(ctx context.Context, in *inspection) outcome {
	if err := r.storeSummary(ctx, in); err != nil {
		return r.failed(in.window, err)
	}
	return outcome{window: in.window, hasVanished: in.hasVanished(), content: in.content, topics: topicsOf(in.summary.Groups)}
}

func topicsOf(groups []*framev1.SectionGroup) (topics []catalog.TopicID) {
	for _, group := range groups {
		topics = append(topics, catalog.TopicID(group.GetLastEntry().GetTopicId()))
	}
	return slices.Clip(slices.Compact(topics))
}

// storeSummary replaces the window's summaries, unless the current summary is already stored. It writes to the tier that
// holds the data, and succeeds if any bucket accepts the write.
func (r runner) storeSummary(ctx context.Context, in *inspection) error {
	if in.summary.IsStored || len(in.listed.Objects) == 0 {
		return nil
	}
	// A failed delete is counted in the bucket's status. It must not prevent the write of a summary with another name.
	_ = r.delete(ctx, in.listed.Summaries, (*bucket).Delete)
	encoded := in.summary.Marshal()
	if encoded == nil {
		return nil // Readers scan the objects instead.
	}
	var errs []error
	isArchived := r.opts.Archive != nil && !in.content.needsArchiving
	for _, b := range r.buckets.tier(isArchived) {
		if r.pass.listing.errs[b] == nil {
			errs = append(errs, backends.Write(backends.WithAtomicWrite(ctx), b.Bucket, in.listed.SummaryName(), encoded))
		}
	}
	if slices.Contains(errs, nil) {
		return nil
	}
	return errors.Join(errs...)
}
