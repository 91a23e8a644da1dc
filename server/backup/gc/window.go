package gc

import (
	"time"
	"unique"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/format/frame"
)

// windowFacts has the facts about one window of the backup. Snapshots share it, so it is never modified: the table replaces it with a copy.
type windowFacts struct {
	frame.Window
	// closesAt is the time from which the window's objects accept no more writes.
	closesAt time.Time
	// oldAt is the time from which GC may delete or rewrite the window, provided that it has closed.
	oldAt time.Time
	// content is what the last inspection has found.
	content content
	// dueSince is the time since which scheduled work on the window has been waiting, or zero.
	dueSince time.Time
	// failure is nil unless the last job on the window has failed.
	failure *failure
}

func (w *windowFacts) isClosed(now time.Time) bool { return !now.Before(w.closesAt) }
func (w *windowFacts) isOld(now time.Time) bool    { return w.isClosed(now) && !now.Before(w.oldAt) }

// failures counts the consecutive failed jobs on the window.
func (w *windowFacts) failures() int {
	if w.failure == nil {
		return 0
	}
	return w.failure.count
}

// failure describes the consecutive failed jobs on a window.
type failure struct {
	count int
	// at is the time of the last one.
	at time.Time
	// corruption is the last one's error, if that was caused by the stored bytes. Other errors are not kept for each window, because all
	// windows fail during an outage.
	corruption error
}

// content describes a window's objects, as the pins of one pass divide them.
type content struct {
	// readAt is the time of that pass. It is zero if the window must be inspected again, or for the first time.
	readAt time.Time
	// zonalBytes and archivedBytes are the sizes of the objects in each tier, without replicas.
	zonalBytes, archivedBytes int64
	// pinnedBytes and expiredBytes are the sizes of the record batches. A section counts as pinned until its last record has expired.
	pinnedBytes, expiredBytes int64
	// watched is a pinned section, if there is one. The window cannot expire before the pins release that section.
	watched sectionEnd
	// waste is what storing the expired bytes has cost since the last rewrite, in byte-seconds.
	waste float32

	// isEmpty reports whether the window has no objects.
	isEmpty bool
	// needsArchiving reports whether the window has objects in the zonal buckets, although there is an archive.
	needsArchiving bool
}

// wasteAt returns the waste at a time after readAt.
func (c content) wasteAt(t time.Time) float64 {
	return float64(c.waste) + float64(c.expiredBytes)*t.Sub(c.readAt).Seconds()
}

// classify divides a window's sections into those that the pins retain, and the expired ones.
//
// It watches the group of sections that contains the median pinned byte. On average, half of the pinned bytes have expired when that
// group does. So a window needs few inspections, although its partitions delete their segments at different times.
func classify(groups []*framev1.SectionGroup, pins *catalog.PinHistory) content {
	var c content
	var pinned []*framev1.SectionGroup
	for _, group := range groups {
		if pins.Retains(group.GetLastEntry()) {
			pinned = append(pinned, group)
			c.pinnedBytes += group.GetBytes()
		} else {
			c.expiredBytes += group.GetBytes()
		}
	}
	var bytes int64
	for _, group := range pinned {
		bytes += group.GetBytes()
		if bytes >= c.pinnedBytes/2 && !c.watched.isSet() {
			c.watched = endOf(group.GetLastEntry())
		}
	}
	return c
}

// sectionEnd has the fields of a section's entry that the pins apply to. It takes much less memory than the entry.
type sectionEnd struct {
	source     unique.Handle[sectionSource]
	lastOffset int64
}

// sectionSource has the fields that many windows share.
type sectionSource struct {
	partition    catalog.Partition
	leaderEpoch  int32
	isRestorable bool
}

func endOf(e *framev1.Entry) sectionEnd {
	return sectionEnd{unique.Make(sectionSource{catalog.PartitionOf(e), e.GetLeaderEpoch(), e.GetRestorable()}), e.GetLastOffset()}
}

func (s sectionEnd) isSet() bool { return s != sectionEnd{} }

// isRetained allocates nothing, because each pass calls it for every window.
func (s sectionEnd) isRetained(pins *catalog.PinHistory) bool {
	source := s.source.Value()
	return pins.Retains(source.entry(s.lastOffset))
}

func (s *sectionSource) entry(lastOffset int64) *framev1.Entry {
	return &framev1.Entry{
		TopicId: s.partition.TopicID[:], Topic: s.partition.Topic, Partition: s.partition.ID,
		LeaderEpoch: s.leaderEpoch, LastOffset: lastOffset, Restorable: s.isRestorable,
	}
}
