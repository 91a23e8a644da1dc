package gc

import (
	"time"

	"github.com/walbridge/walbridge/server/format/frame"
)

// policy has the periods and limits of GC's schedule.
type policy struct {
	// retention and maxOpenTime are as in Options.
	retention, maxOpenTime time.Duration
	hasArchive             bool

	// minAge is how long after a window's last possible write GC may archive or delete it. It is also how long a broker must
	// be down before another daemon adopts its archive.
	minAge time.Duration
	// archiveListingInterval is the time between two listings of the archive. Archived data lives for days, and listings are billed.
	archiveListingInterval time.Duration
	// maxBackoff bounds the wait after a failed job, which may have read whole windows.
	maxBackoff time.Duration
	// rewriteCost is the time for which storing a byte in S3 Express costs as much as rewriting it: $0.0032 per GB written, divided by
	// $0.11 per GB-month, is about a day.
	rewriteCost time.Duration
	// handoverTime is how long other daemons get to learn of a deleted topic: from the pins, or by inspecting their windows.
	handoverTime time.Duration

	// mergeBelowBytes is the size below which a window is merged into its parent. So each window that stays is worth its requests and
	// its memory.
	mergeBelowBytes int64
	// mergeInterval has the time between two merges into the windows of each period.
	mergeInterval map[frame.Period]time.Duration
	maxWindows    int
}

// newPolicy returns the policy for a day of the given length, which only tests shorten.
func newPolicy(opts Options, day time.Duration) policy {
	hour := day / 24
	hourly := max(hour, 3*Interval)
	return policy{
		retention:              opts.Retention,
		maxOpenTime:            opts.MaxOpenTime,
		hasArchive:             opts.Archive != nil,
		minAge:                 min(opts.Retention, hour),
		archiveListingInterval: hourly,
		maxBackoff:             hour,
		rewriteCost:            day,
		handoverTime:           day,
		mergeBelowBytes:        32 << 20,
		mergeInterval:          map[frame.Period]time.Duration{frame.Hour: hourly, frame.Day: day},
		maxWindows:             MaxWindows,
	}
}

// owner describes this daemon's responsibility for a broker's windows.
type owner struct {
	// since is the daemon's start, or the time at which it has adopted the broker.
	since time.Time
	// incarnation is that of the broker's running daemon, or 0 for an adopted broker.
	incarnation uint32
}

// predatesWriterOf reports whether a newer daemon has written a window, which this one must then leave alone.
func (o owner) predatesWriterOf(id frame.Window) bool {
	return o.incarnation != 0 && id.Incarnation > o.incarnation
}

// never is later than any time of a daemon's clock.
var never = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

// zonalWindow returns the facts about a window that the zonal buckets list for the first time. It trusts the clocks of earlier
// daemons, because the age alone makes no record expire.
func (p policy) zonalWindow(id frame.Window, o owner, now time.Time) *windowFacts {
	if o.predatesWriterOf(id) {
		return &windowFacts{Window: id, closesAt: never, oldAt: never}
	}
	end := id.End()
	isFromTheFuture := id.Start.After(now)
	if isFromTheFuture { // Its daemon's clock was ahead. The window exists, so it really ends within a minute.
		end = now.Add(time.Minute)
	}
	// An object that was opened at the end of the window accepts writes for another maxOpenTime.
	lastWrite := end.Add(p.maxOpenTime)
	w := &windowFacts{Window: id, closesAt: lastWrite, oldAt: lastWrite.Add(p.minAge)}
	if id.Incarnation != o.incarnation { // If the other daemon's clock was behind, its objects may still be open.
		w.closesAt = later(lastWrite, o.since.Add(p.maxOpenTime))
	}
	return w
}

// archivedWindow returns the facts about a window that only the archive has. Its records were old when they were archived, whatever
// this daemon's clock and uptime are.
func archivedWindow(id frame.Window) *windowFacts { return &windowFacts{Window: id} }

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
