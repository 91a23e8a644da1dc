package combine

import "time"

const (
	// minWindowBytes is the window after a timeout. It fits one upload of the agent (BackupRun.REQUEST_BYTES).
	minWindowBytes = 1 << 20

	// A successful write opens the window by its own size, divided by one of these. Writes that fill the window thus open it
	// by half in each round trip while they are fast. A slow write indicates that the link is full, but the bucket may also
	// just be distant. So it still opens the window a little, and no window stays closed for good.
	fastGrowthDivisor = 2
	slowGrowthDivisor = 64

	// calmFactor times [appender.Options.SlowAppend] without a slow write open the window fully, however little was written.
	calmFactor = 20
)

// window limits the bytes that the writers of one queue have in flight, like TCP's congestion window (ADR 17). Concurrent
// writes share the link to the buckets, so on a slow link they all time out together, although each would succeed alone.
//
// It starts fully open, and then limits nothing. A timeout closes it to minWindowBytes, and successful writes open it again.
// It is not safe for concurrent use.
type window struct {
	// slowWrite is [appender.Options.SlowAppend].
	slowWrite time.Duration
	writers   int64
	// maxBytes is the size at which the window is fully open: a full frame for each writer.
	maxBytes int64

	bytes         int64
	inFlightBytes int64
	// lastSlowWrite is when a write has last ended that was slow or has timed out.
	lastSlowWrite time.Time
}

func newWindow(writers int, batchBytes int64, slowWrite time.Duration) window {
	maxBytes := int64(writers) * batchBytes
	return window{slowWrite: slowWrite, writers: int64(writers), maxBytes: maxBytes, bytes: maxBytes}
}

func (w *window) isFullyOpen() bool { return w.bytes == w.maxBytes }

// batchBytes returns the maximum size of a batch with several requests. It is one writer's share of the window, so that
// concurrent writes take about equally long.
func (w *window) batchBytes() int64 { return w.bytes / w.writers }

// admits reports whether a batch may be written now. A batch that exceeds the whole window is written alone.
func (w *window) admits(bytes int64) bool {
	return w.isFullyOpen() || w.inFlightBytes == 0 || w.inFlightBytes+bytes <= w.bytes
}

// recordTimeout closes the window.
func (w *window) recordTimeout(now time.Time) {
	w.bytes = min(minWindowBytes, w.maxBytes)
	w.lastSlowWrite = now
}

// recordSuccess opens the window further.
func (w *window) recordSuccess(bytes int64, took time.Duration, now time.Time) {
	growth := bytes / fastGrowthDivisor
	if took >= w.slowWrite {
		growth = bytes / slowGrowthDivisor
		w.lastSlowWrite = now
	}
	w.bytes = min(w.bytes+growth, w.maxBytes)
}

// openIfCalm opens the window fully if no write has been slow for a while.
func (w *window) openIfCalm(now time.Time) {
	if now.Sub(w.lastSlowWrite) > calmFactor*w.slowWrite {
		w.bytes = w.maxBytes
	}
}
