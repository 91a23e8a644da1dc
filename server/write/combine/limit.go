package combine

import "time"

const (
	// minLimitBytes is the limit after a timeout. It fits one upload of the agent (BackupRun.REQUEST_BYTES).
	minLimitBytes = 1 << 20

	// A successful write raises the limit by its own size, divided by one of these. Writes that reach the limit thus raise it
	// by half in each round trip while they are fast. A slow write indicates that the link is full, but the bucket may also
	// just be distant. So it still raises the limit a little, and the limit never stays low for good.
	fastGrowthDivisor = 2
	slowGrowthDivisor = 64

	// calmFactor times [appender.Options.SlowAppend] without a slow write lift the limit, however little was written.
	calmFactor = 20
)

// writeLimit bounds the bytes that the writers of one queue have in flight, like TCP's congestion window (ADR 17). Concurrent
// writes share the link to the buckets, so on a slow link they all time out together, although each would succeed alone.
//
// It starts lifted, and then has no effect. A timeout lowers it to minLimitBytes, and successful writes raise it again.
// It is not safe for concurrent use.
type writeLimit struct {
	// slowWrite is [appender.Options.SlowAppend].
	slowWrite time.Duration
	writers   int64
	// maxBytes is the size at which the limit is lifted: a full frame for each writer.
	maxBytes int64

	bytes         int64
	inFlightBytes int64
	// lastSlowWrite is when a write has last ended that was slow or has timed out.
	lastSlowWrite time.Time
}

func newWriteLimit(writers int, groupBytes int64, slowWrite time.Duration) writeLimit {
	maxBytes := int64(writers) * groupBytes
	return writeLimit{slowWrite: slowWrite, writers: int64(writers), maxBytes: maxBytes, bytes: maxBytes}
}

func (l *writeLimit) isLifted() bool { return l.bytes == l.maxBytes }

// groupBytes returns the maximum size of a group with several requests. It is one writer's share of the limit, so that
// concurrent writes take about equally long.
func (l *writeLimit) groupBytes() int64 { return l.bytes / l.writers }

// admits reports whether a group may be written now. A group that exceeds the whole limit is written alone.
func (l *writeLimit) admits(bytes int64) bool {
	return l.isLifted() || l.inFlightBytes == 0 || l.inFlightBytes+bytes <= l.bytes
}

// recordTimeout lowers the limit.
func (l *writeLimit) recordTimeout(now time.Time) {
	l.bytes = min(minLimitBytes, l.maxBytes)
	l.lastSlowWrite = now
}

// recordSuccess raises the limit.
func (l *writeLimit) recordSuccess(bytes int64, took time.Duration, now time.Time) {
	growth := bytes / fastGrowthDivisor
	if took >= l.slowWrite {
		growth = bytes / slowGrowthDivisor
		l.lastSlowWrite = now
	}
	l.bytes = min(l.bytes+growth, l.maxBytes)
}

// liftIfCalm lifts the limit if no write has been slow for a while.
func (l *writeLimit) liftIfCalm(now time.Time) {
	if now.Sub(l.lastSlowWrite) > calmFactor*l.slowWrite {
		l.bytes = l.maxBytes
	}
}
