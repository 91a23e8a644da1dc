package gc

import (
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

const (
	// maxBackoff bounds the retries of a failed inspection, which may reread the whole window.
	maxBackoff = time.Hour
	// rewriteCost is the time for which storing a byte in S3 Express costs as much as rewriting it: $0.0032 per GB
	// written, divided by $0.11 per GB-month, is about a day. A window is compacted once storing its expired data has
	// cost as much as rewriting the rest.
	rewriteCost = 24 * time.Hour
	// handoverTime is how long a topic counts as stored after its windows. A broker that returns has that time to inspect them.
	handoverTime = 24 * time.Hour
)

// inspector schedules the inspections of the backup's windows. A week of backup has 10,080 windows and requests are billed, so a
// window is due only at these times:
//
//   - when it closes, once more a few minutes later, and when it becomes old;
//   - when the pins release its watched section, because it may then have expired;
//   - when a compaction pays;
//   - when it is old and its age has doubled, which finds late writes, and the expired sections beside the watched one.
//
// All of its state is a cache. After a restart, every window is due.
type inspector struct {
	busy sync.Mutex // held while inspecting; guards obsolete
	// obsolete has the objects that the last compaction has yet to delete. No compaction starts until they are gone, so
	// a bucket that rejects deletes cannot fill up with copies.
	obsolete *catalog.Window

	mu      sync.Mutex
	windows map[string]*trackedWindow // by directory
	// isListed reports whether windows has had a listing of all tiers and all collected brokers. listErr is the error of the
	// last listing of all tiers.
	isListed bool
	listErr  error
	// storedUntil has the time for each topic by which all windows that had its sections are due again.
	storedUntil map[catalog.TopicID]time.Time
}

// trackedWindow is a window of the backup that this daemon collects.
type trackedWindow struct {
	// Decision is from the last listing that had the window.
	Decision
	last inspection
	// dueAt is the time at which an inspection is or was due. It is zero until the window closes. A failure does not advance it.
	dueAt time.Time
	// retryAt is the end of the backoff after a failure, and backoff is its duration.
	retryAt time.Time
	backoff time.Duration
}

// lag returns how long the window has been due.
func (w *trackedWindow) lag(now time.Time) time.Duration {
	if w.dueAt.IsZero() {
		return 0
	}
	return max(now.Sub(w.dueAt), 0)
}

// inspection is what GC knows about a closed window.
type inspection struct {
	windowContent
	// readAt is the time at which the content was read, or zero if it is unknown.
	readAt time.Time
	// waste is the integral of the expired bytes from the last compaction until readAt, in byte-seconds.
	waste float64
	// zonalBytes and archivedBytes are the sizes of the window's objects in each tier, without replicas.
	zonalBytes, archivedBytes int64
	// isOld is the window's Decision.IsOld at the time of the inspection.
	isOld          bool
	needsArchiving bool
	// expired is set if the inspection has deleted the window.
	expired bool
	err     error
}

func (r *inspection) setContent(content windowContent) {
	r.waste += r.expiredBytes * time.Since(r.readAt).Seconds()
	r.readAt = time.Now()
	r.windowContent = content
}

// secondsUntilRewrite returns the time until the window must be archived or compacted, if it is old. The result is negative if
// that is overdue, and infinite if the window is in the right tier and nothing in it has expired.
func (r *inspection) secondsUntilRewrite(now time.Time) float64 {
	switch {
	case r.needsArchiving:
		return 0
	case r.expiredBytes == 0:
		return math.Inf(1)
	}
	remainingWaste := r.pinnedBytes*rewriteCost.Seconds() - r.waste
	return remainingWaste/r.expiredBytes - now.Sub(r.readAt).Seconds()
}

// isRewriteDue is false for a window that may have expired entirely.
func (r *inspection) isRewriteDue(now time.Time) bool {
	return r.watched != nil && r.secondsUntilRewrite(now) <= 0
}

// sectionEnd has the fields of a section's entry that the pins apply to. It takes much less memory than the entry.
type sectionEnd struct {
	topic                  catalog.TopicID
	partition, leaderEpoch int32
	lastOffset             int64
	isRestorable           bool
}

func endOf(e *framev1.Entry) *sectionEnd {
	return &sectionEnd{catalog.TopicID(e.GetTopicId()), e.GetPartition(), e.GetLeaderEpoch(), e.GetLastOffset(), e.GetRestorable()}
}

func (s *sectionEnd) isRetained(pins *catalog.PinHistory) bool {
	return pins.Retains(&framev1.Entry{
		TopicId: s.topic[:], Partition: s.partition, LeaderEpoch: s.leaderEpoch, LastOffset: s.lastOffset, Restorable: s.isRestorable,
	})
}

// get returns the last inspection of a window, or the zero value.
func (n *inspector) get(dir string) inspection {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.windows[dir] == nil {
		return inspection{}
	}
	return n.windows[dir].last
}

func (n *inspector) hasWindows() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.windows) > 0
}

// track adds or updates the listed windows, and drops those of the brokers that this daemon no longer collects.
func (n *inspector) track(listed []Decision, isCollected func(broker int32) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.windows, func(_ string, w *trackedWindow) bool { return !isCollected(w.Broker) })
	for _, d := range listed {
		if d.IsRelayed() {
			continue
		}
		if n.windows[d.Dir] == nil {
			n.windows[d.Dir] = &trackedWindow{}
		}
		n.windows[d.Dir].Decision = d
	}
}

// completeListing records the result of a listing of all tiers. If that has succeeded, it drops the windows that no longer exist.
// Without the agent's report, the listing lacks the brokers that this daemon must adopt.
func (n *inspector) completeListing(listed []Decision, hasReport bool, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listErr = err
	if err != nil {
		return
	}
	n.isListed = hasReport
	exists := make(map[string]bool, len(listed))
	for _, d := range listed {
		exists[d.Dir] = true
	}
	maps.DeleteFunc(n.windows, func(dir string, _ *trackedWindow) bool { return !exists[dir] })
}

// markDue makes the windows due that have closed, have become old, or may have expired.
func (n *inspector) markDue(pins *catalog.PinHistory) {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	for _, w := range n.windows {
		isReleased := w.IsOld && w.last.watched != nil && !w.last.watched.isRetained(pins)
		if isReleased {
			w.last.watched = nil
		}
		hasClosed := w.Closed && w.dueAt.IsZero()
		hasBecomeOld := w.IsOld && !w.last.isOld
		if isReleased || hasClosed || hasBecomeOld {
			w.dueAt = now.Add(-w.lag(now))
		}
	}
}

// queues has the windows that are due, by the kind of their work.
type queues struct {
	// young windows need a summary. The newest comes first.
	young []Decision
	// checks are the old windows that may have expired. The oldest comes first.
	checks []Decision
	// rewrites need archiving or compaction, which can take a minute each. The newest comes first, so archiving has priority.
	rewrites []Decision
}

func (n *inspector) dueWindows() queues {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	var due queues
	for _, w := range n.windows {
		if !w.Closed || w.dueAt.After(now) || w.retryAt.After(now) {
			continue
		}
		switch {
		case !w.IsOld:
			due.young = append(due.young, w.Decision)
		case w.last.isRewriteDue(now):
			due.rewrites = append(due.rewrites, w.Decision)
		default:
			due.checks = append(due.checks, w.Decision)
		}
	}
	oldestFirst := func(a, b Decision) int { return a.Time.Compare(b.Time) }
	newestFirst := func(a, b Decision) int { return b.Time.Compare(a.Time) }
	slices.SortFunc(due.young, newestFirst)
	slices.SortFunc(due.checks, oldestFirst)
	slices.SortFunc(due.rewrites, newestFirst)
	return due
}

// record stores the result of an inspection, and schedules the next inspection. groups are the sections that the window still has.
func (n *inspector) record(dir string, result inspection, groups []*framev1.SectionGroup, retention time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	w := n.windows[dir]
	if w == nil || result.expired {
		delete(n.windows, dir)
		return
	}
	now := time.Now()
	w.last = result
	if result.err != nil {
		doubled := max(2*w.backoff, Interval)
		w.backoff = min(doubled, maxBackoff)
		w.retryAt = now.Add(w.backoff)
		w.dueAt = now.Add(-w.lag(now))
		return
	}
	w.backoff = 0
	w.retryAt = time.Time{}
	w.dueAt = now.Add(result.nextDelay(w.Age, retention))
	for _, group := range groups {
		topic := catalog.TopicID(group.GetLastEntry().GetTopicId())
		if w.dueAt.After(n.storedUntil[topic]) {
			n.storedUntil[topic] = w.dueAt
		}
	}
}

// nextDelay returns the time until the next inspection of a window, unless the pins release its watched section earlier.
func (r *inspection) nextDelay(age, retention time.Duration) time.Duration {
	if !r.isOld {
		return 4 * age // Repair may change the window, and readers then need a new summary.
	}
	untilDoubled := max(age, retention).Seconds()
	untilRewrite := max(r.secondsUntilRewrite(time.Now()), 0)
	return time.Duration(math.Ceil(min(untilDoubled, untilRewrite))) * time.Second
}

// deletionExpiry returns the topics that the windows may have, so that the pins list their deletions. It forgets a topic once
// all windows that had the topic have been inspected again, and none of them has it any more.
func (n *inspector) deletionExpiry(retention time.Duration) catalog.DeletionExpiry {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	expiry := catalog.DeletionExpiry{Retention: retention, StoredTopics: map[catalog.TopicID]bool{}, IsComplete: n.isListed}
	var lag time.Duration
	for _, w := range n.windows {
		lag = max(lag, w.lag(now))
		// A younger window can only have topics whose deletion is recent.
		if w.last.readAt.IsZero() && (w.IsOld || w.Age > minWindowAge) {
			expiry.IsComplete = false
		}
	}
	for topic, until := range n.storedUntil {
		if now.Sub(until) > lag+handoverTime {
			delete(n.storedUntil, topic)
		} else {
			expiry.StoredTopics[topic] = true
		}
	}
	return expiry
}
