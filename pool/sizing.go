package pool

import (
	"math"
	"time"
)

// safetyFactor is the margin for slow loads and bursts of Gets.
const (
	safetyFactor = 2
	// shortestWindow keeps a single Get from looking like thousands per second if a load takes microseconds.
	shortestWindow = 10 * time.Millisecond
	// peakWindow is the decay time of the peak rate, which keeps the queue ready for a repeated burst. That is cheap:
	// unused items are replaced only once per MaxItemAge.
	peakWindow = 20 * time.Second
	// firstLatency is the assumed duration of a load before the first one.
	firstLatency = 100 * time.Millisecond
)

// depth returns how many items should be ready or loading: minDepth, plus the Gets during one load (rate * latency)
// times safetyFactor, at most maxDepth.
func depth(rate float64, latency time.Duration, minDepth, maxDepth int) int {
	during := safetyFactor * rate * latency.Seconds()
	// Compare as floats: a large value does not fit an int.
	if during >= float64(maxDepth-minDepth) {
		return maxDepth
	}
	return minDepth + int(math.Ceil(during))
}

func (q *LoadingQueue[T]) target(now time.Time) int {
	if q.opts.OnDemand && q.drain.at.IsZero() {
		return 0
	}
	return depth(q.drain.rate(now), q.latency.mean(), q.opts.MinDepth, q.opts.MaxDepth)
}

// drain estimates the rate of Gets: the recent rate, or the decayed last peak if that is higher.
type drain struct {
	recent, peak float64
	at           time.Time
	// window is the period for the recent rate.
	window time.Duration
}

// add counts a Get. The window is the duration of a load, which the ready items must cover.
func (d *drain) add(now time.Time, window time.Duration) {
	recent, peak := d.decayed(now)
	window = max(window, shortestWindow)
	recent += 1 / window.Seconds()
	*d = drain{recent: recent, peak: max(recent, peak), at: now, window: window}
}

func (d *drain) rate(now time.Time) float64 {
	_, peak := d.decayed(now)
	if peak < 0.01 {
		return 0 // Otherwise one old Get would keep an extra item in an idle queue.
	}
	return peak
}

func (d *drain) decayed(now time.Time) (recent, peak float64) {
	if d.window == 0 {
		return 0, 0
	}
	past := now.Sub(d.at).Seconds()
	return d.recent * math.Exp(-past/d.window.Seconds()), d.peak * math.Exp(-past/peakWindow.Seconds())
}

// latency estimates the duration of a load: a moving average of the last few. The zero value is firstLatency.
type latency struct{ value time.Duration }

func (l *latency) add(took time.Duration) {
	if l.value == 0 {
		l.value = max(took, 1)
		return
	}
	// One outlier must not inflate the queue; if the store has really become slow, a few loads are enough to show it.
	l.value = max(l.value+(min(took, l.hungAfter())-l.value)/8, 1)
}

func (l *latency) mean() time.Duration {
	if l.value == 0 {
		return firstLatency
	}
	return l.value
}

// hungAfter is the time after which a load is considered hung.
func (l *latency) hungAfter() time.Duration { return max(4*l.mean(), 10*time.Millisecond) }

// ahead is how long before its expiry an item is replaced. The limit keeps the cost below 1 extra item in 64.
func (l *latency) ahead(maxAge time.Duration) time.Duration { return min(l.hungAfter(), maxAge/64) }

// backoff returns the delay for a number of consecutive failures; jitter is in [0, 1).
func backoff(failures int, jitter float64) time.Duration {
	const first, longest = 20 * time.Millisecond, time.Second
	d := longest
	if failures < 7 {
		d = min(first<<(failures-1), longest)
	}
	return d/2 + time.Duration(jitter*float64(d/2))
}
