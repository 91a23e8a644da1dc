package gc

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/format/frame"
)

// table has the windows of the backup that this daemon collects. It is only a cache of the buckets.
type table struct {
	policy
	windows map[frame.Window]*windowFacts
	// isFull reports whether the last listing of all tiers had windows that did not fit.
	isFull bool
	// lastErr is the error of the last job that has failed.
	lastErr error
	// storedUntil has, for each topic, the latest time at which a window with its records is inspected again.
	storedUntil map[catalog.TopicID]time.Time
}

func newTable(p policy) table {
	return table{policy: p, windows: map[frame.Window]*windowFacts{}, storedUntil: map[catalog.TopicID]time.Time{}}
}

// all returns the windows in no particular order.
func (t *table) all() []*windowFacts {
	return slices.AppendSeq(make([]*windowFacts, 0, len(t.windows)), maps.Values(t.windows))
}

// update replaces a window with a changed copy.
func (t *table) update(id frame.Window, change func(*windowFacts)) {
	next := *t.windows[id]
	change(&next)
	t.windows[id] = &next
}

// applyListing updates the table's set of windows. now must follow the listing, or a new window would seem to be from the future.
func (t *table) applyListing(l listing, now time.Time) {
	t.removeOtherDaemonsWindows(l)
	if l.hasAllTiers {
		t.removeUnlistedWindows(l, now)
	}
	t.addListedWindows(l, now)
}

func (t *table) removeOtherDaemonsWindows(l listing) {
	for id := range t.windows {
		if !l.collects(id.Broker) {
			delete(t.windows, id)
		}
	}
}

// removeUnlistedWindows removes a window only after an inspection has found it empty. Another daemon may have merged the window, and
// that inspection makes this daemon look at the parent.
//
// Only old windows are merged. A young one vanishes when the pool discards its empty objects.
func (t *table) removeUnlistedWindows(l listing, now time.Time) {
	for id, w := range t.windows {
		if l.has(id) {
			continue
		}
		if w.content.isEmpty || !w.isOld(now) {
			delete(t.windows, id)
		} else {
			t.markUninspected(id)
		}
	}
}

func (t *table) addListedWindows(l listing, now time.Time) {
	if l.hasAllTiers {
		t.isFull = false
	}
	for _, broker := range l.brokers { // The daemon's own broker is first, so the others get only the remaining memory.
		for _, id := range broker.zonal {
			w := t.windows[id]
			if w == nil {
				t.add(t.zonalWindow(id, broker.owner, now), broker)
			} else if w.content.isEmpty { // The inspection may have skipped a bucket that has just become reachable again.
				t.update(id, func(w *windowFacts) { w.content.readAt = time.Time{} })
			}
		}
		for _, id := range broker.archived {
			if t.windows[id] == nil {
				t.add(archivedWindow(id), broker)
			}
		}
	}
}

// add adds a window, unless it is an adopted broker's and the table is full.
func (t *table) add(w *windowFacts, broker brokerListing) {
	if broker.isAdopted() && len(t.windows) >= t.maxWindows {
		t.isFull = true
		return
	}
	t.windows[w.Window] = w
}

// markUninspected makes a window count as never inspected.
func (t *table) markUninspected(id frame.Window) {
	t.update(id, func(w *windowFacts) {
		w.content = content{}
		w.failure = nil
	})
}

// markDue records since when each window's scheduled work has been waiting.
func (t *table) markDue(p picker) {
	for id, w := range t.windows {
		_, isDue := p.scheduledJob(w)
		if isDue && w.dueSince.IsZero() {
			t.update(id, func(w *windowFacts) { w.dueSince = p.now })
		}
		if !isDue && !w.dueSince.IsZero() {
			t.update(id, func(w *windowFacts) { w.dueSince = time.Time{} })
		}
	}
}

// record stores the outcomes of the jobs of one kind.
func (t *table) record(k kind, outcomes []outcome, p *pass) {
	// changedParents has the windows into which this daemon or another one may have merged records.
	var changedParents []frame.Window
	for _, o := range outcomes {
		id := o.window.Window
		parent, hasParent := id.Parent()
		mayBeMerged := k == merge || (o.hasVanished && o.window.isOld(p.now))
		if t.hasArchive && hasParent && mayBeMerged {
			changedParents = append(changedParents, parent)
		}
		switch {
		case o.err != nil:
			t.recordFailure(id, o.err, p.now)
		case o.isGone:
			delete(t.windows, id)
		default:
			t.recordContent(o)
		}
	}
	// This comes last, because a job may have inspected a parent before the records arrived.
	for _, parent := range changedParents {
		if t.windows[parent] == nil {
			t.windows[parent] = archivedWindow(parent)
		}
		t.markUninspected(parent)
	}
}

func (t *table) recordFailure(id frame.Window, err error, now time.Time) {
	t.lastErr = err
	f := &failure{count: t.windows[id].failures() + 1, at: now}
	if errors.Is(err, backends.ErrChecksum) || errors.Is(err, errUnknownContent) {
		f.corruption = err
	}
	t.update(id, func(w *windowFacts) { w.failure = f })
}

func (t *table) recordContent(o outcome) {
	id := o.window.Window
	t.update(id, func(w *windowFacts) {
		w.content = o.content
		w.failure = nil
		w.dueSince = time.Time{}
	})
	nextInspection := t.nextInspection(t.windows[id])
	for _, topic := range o.topics {
		t.storedUntil[topic] = later(t.storedUntil[topic], nextInspection)
	}
}

// storedTopics returns the topics that the windows may have, so that the pins keep listing their deletions. It forgets a topic once
// all windows that had the topic have been inspected again, and none of them has it any more. lag is as in Status.
func (t *table) storedTopics(now time.Time, lag time.Duration) map[catalog.TopicID]bool {
	topics := map[catalog.TopicID]bool{}
	for topic, until := range t.storedUntil {
		if now.Sub(until) > lag+t.handoverTime {
			delete(t.storedUntil, topic)
		} else {
			topics[topic] = true
		}
	}
	return topics
}
