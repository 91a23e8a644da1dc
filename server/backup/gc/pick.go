package gc

import (
	"cmp"
	"slices"
	"time"

	"github.com/walbridge/walbridge/internal/backoff"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/format/frame"
)

// kind determines what a job may do. Every job inspects its windows. A pass runs the kinds in this order, each with its own time budget.
type kind int

const (
	// summarize only stores the summary of a window that is not old yet.
	summarize kind = iota
	// check deletes an old window if all of its records have expired.
	check
	// rewrite is like check, but also replaces the window with a copy of its pinned records. The copy is in the archive, if there is one.
	rewrite
	// merge is like rewrite, but copies several windows into their common parent.
	merge
)

// job is a piece of work that the picker has chosen.
type job struct {
	kind kind
	// reason explains the job to an operator.
	reason string
	// windows has one window, except for a merge.
	windows []*windowFacts
}

// picker chooses the jobs of one pass. Its methods are pure functions.
type picker struct {
	policy
	now time.Time
	// pins is nil if the pass has no usable pins.
	pins *catalog.PinHistory
}

// pick returns the jobs that are due, in the order in which they run.
func (p picker) pick(windows []*windowFacts) []job {
	var jobs []job
	for _, w := range windows {
		j, isDue := p.scheduledJob(w)
		if isDue && !p.isBackingOff(w) {
			j.windows = []*windowFacts{w}
			jobs = append(jobs, j)
		}
	}
	slices.SortFunc(jobs, compareJobs)
	return combineMerges(jobs)
}

// scheduledJob returns the kind and the reason of the work that is due on a window. A week of backup has 10,080 windows and requests
// are billed, so the rules inspect a window as rarely as possible.
func (p picker) scheduledJob(w *windowFacts) (_ job, isDue bool) {
	c := w.content
	switch {
	case !w.isClosed(p.now):
		return job{}, false
	case !w.isOld(p.now):
		return job{kind: summarize, reason: "readers need its summary"}, !p.now.Before(p.nextInspection(w))
	case c.readAt.IsZero() || !w.isOld(c.readAt):
		return job{kind: check, reason: "it has not been compared with the retention pins yet"}, true
	case p.pins != nil && c.watched.isSet() && !c.watched.isRetained(p.pins):
		return job{kind: check, reason: "the retention pins have released some of its records"}, true
	case c.needsArchiving:
		return job{kind: rewrite, reason: "it is old enough for the archive"}, true
	case p.isMergeDue(w):
		return job{kind: merge, reason: "it is small enough to be merged"}, true
	case p.doesRewritePay(c):
		return job{kind: rewrite, reason: "its expired records have cost as much as a rewrite of the others"}, true
	}
	// This finds late writes, and expired sections other than the watched one.
	return job{kind: check, reason: "its age has doubled since its last inspection"}, !p.now.Before(p.nextInspection(w))
}

// nextInspection returns the time at which a window is inspected again, even if nothing is known to have changed.
func (p policy) nextInspection(w *windowFacts) time.Time {
	readAt := w.content.readAt
	if readAt.IsZero() {
		return readAt
	}
	age := max(readAt.Sub(w.End()), Interval)
	if !w.isOld(readAt) {
		return readAt.Add(4 * age) // Repair may change a young window, and readers then need a new summary.
	}
	return readAt.Add(max(age, p.retention))
}

// doesRewritePay reports whether storing a window's expired bytes has cost as much as rewriting its pinned bytes.
func (p picker) doesRewritePay(c content) bool {
	return p.pins != nil && c.expiredBytes > 0 && c.wasteAt(p.now) >= float64(c.pinnedBytes)*p.rewriteCost.Seconds()
}

// isMergeDue reports whether an archived window moves into its parent now. That requires usable pins: after a rollback of the cluster,
// a merge could mix the records of two histories.
func (p picker) isMergeDue(w *windowFacts) bool {
	parent, hasParent := w.Parent()
	isSmall := !w.content.isEmpty && w.content.archivedBytes < p.mergeBelowBytes
	if !p.hasArchive || p.pins == nil || !hasParent || !isSmall {
		return false
	}
	interval := p.mergeInterval[parent.Period]
	// The records of a merged window usually expire together, so merging can prolong a record's retention by one period. Waiting for
	// one period after the parent's end keeps that extra time below the record's age.
	isOldEnough := !p.now.Before(w.Start.Truncate(interval).Add(2 * interval))
	// Merges wait for the next full hour or day, so that windows which become small at different times still move together.
	hasIntervalBegun := w.content.readAt.Before(p.now.Truncate(interval))
	return isOldEnough && hasIntervalBegun
}

// isBackingOff reports whether a window waits after a failure. The wait doubles with each failure.
func (p picker) isBackingOff(w *windowFacts) bool {
	if w.failure == nil {
		return false
	}
	delay := backoff.Exponential{Initial: Interval, Max: p.maxBackoff}.Delay(w.failure.count)
	return p.now.Before(w.failure.at.Add(delay))
}

// compareJobs orders jobs of one window each.
func compareJobs(a, b job) int {
	if a.kind != b.kind {
		return cmp.Compare(a.kind, b.kind)
	}
	x, y := a.windows[0], b.windows[0]
	if x.failures() != y.failures() { // Otherwise a few windows whose jobs time out would use up every budget.
		return cmp.Compare(x.failures(), y.failures())
	}
	oldestFirst := cmp.Or(x.Start.Compare(y.Start), x.Compare(y.Window))
	// Recovery needs the newest summaries, and archiving saves more than any other rewrite.
	if a.kind == summarize || a.kind == rewrite {
		return -oldestFirst
	}
	return oldestFirst
}

// combineMerges combines the merges into the same parent. A window whose last job has found corruption moves alone, so that one
// corrupt window cannot hold back its siblings.
func combineMerges(jobs []job) []job {
	combined := jobs[:0]
	indexOfParent := map[frame.Window]int{}
	for _, j := range jobs {
		w := j.windows[0]
		mayBeCorrupt := w.failure != nil && w.failure.corruption != nil
		if j.kind == merge && !mayBeCorrupt {
			parent, _ := w.Parent()
			if i, exists := indexOfParent[parent]; exists {
				combined[i].windows = append(combined[i].windows, w)
				continue
			}
			indexOfParent[parent] = len(combined)
		}
		combined = append(combined, j)
	}
	return combined
}
