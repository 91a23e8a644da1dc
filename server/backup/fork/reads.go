package fork

import (
	"time"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

const (
	// quietTime is the age at which a running cluster would have replaced its newest mark, because it stores pins every minute.
	quietTime = 75 * time.Second
	// A waiting daemon reads the pins at intervals of a tenth of the time that it has waited, within these bounds.
	minReadInterval = 2 * time.Second
	maxReadInterval = time.Minute
)

// reads follows a starting daemon's reads of the pins, to find out whether an original of its cluster is running.
type reads struct {
	// newestMs is the append time of the newest stored mark, and quietAt is when that mark is old enough.
	newestMs int64
	quietAt  time.Time
	// isQuiet reports whether the last read was after quietAt, and after the start of the broker.
	isQuiet bool
	// first is the time of the first read after the start of the broker, and next is when the next read is due.
	first, next time.Time
}

// record takes the marks that were just read.
func (r *reads) record(stored map[int32]*framev1.Mark, hasBrokerStarted bool) {
	now := time.Now()
	for _, mark := range stored {
		if appendTimeMs := mark.GetAppendTimeMs(); appendTimeMs > r.newestMs {
			age := max(now.Sub(time.UnixMilli(appendTimeMs)), 0) // The controller's clock may be ahead.
			r.newestMs, r.quietAt = appendTimeMs, now.Add(quietTime-age)
		}
	}
	r.isQuiet = hasBrokerStarted && !now.Before(r.quietAt)
	if !hasBrokerStarted {
		return
	}
	if r.first.IsZero() {
		r.first = now
	}
	r.next = now.Add(min(max(now.Sub(r.first)/10, minReadInterval), maxReadInterval))
	if !r.isQuiet && r.quietAt.Before(r.next) {
		r.next = r.quietAt
	}
}
