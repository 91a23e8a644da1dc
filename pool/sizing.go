package pool

import (
	"math"
	"time"
)

const (
	// safetyFactor is the margin of the target depth for slow loads and for bursts of Gets.
	safetyFactor = 2

	// minTimeConstant keeps a single Get from looking like thousands per second if a load takes microseconds.
	minTimeConstant = 10 * time.Millisecond
	// peakTimeConstant is the time constant with which the peak rate of Gets decays. It keeps the queue ready for a
	// repeated burst. The extra depth is cheap, because an unused item is replaced only once per MaxItemAge.
	peakTimeConstant = 20 * time.Second
	// minDemand is the rate, in Gets per second, below which the queue counts as idle. An exponential decay never
	// reaches zero, so one old Get would otherwise keep an extra item in the queue forever.
	minDemand = 0.01

	// initialLoadTime is the assumed duration of a load, until a load has succeeded.
	initialLoadTime = 100 * time.Millisecond
	// loadTimeSamples is the approximate number of loads that the moving average of their duration covers.
	loadTimeSamples = 8
	// hungLoadFactor is the multiple of the mean duration after which a load counts as hung.
	hungLoadFactor = 4
	// minHungLoadTime keeps a scheduling delay from making a very fast load count as hung.
	minHungLoadTime = 10 * time.Millisecond
	// replacementLeadDivisor limits the early replacement of items to one extra load for this many loads.
	replacementLeadDivisor = 64

	// firstBackoff is the delay after one failed load. It doubles with each further failure.
	firstBackoff = 20 * time.Millisecond
	maxBackoff   = time.Second
)

// depth returns how many items should be ready or loading. While one item loads, getsPerSecond × loadTime items are taken
// (Little's law). The result is minDepth plus that number times safetyFactor, and at most maxDepth.
func depth(getsPerSecond float64, loadTime time.Duration, minDepth, maxDepth int) int {
	reserve := safetyFactor * getsPerSecond * loadTime.Seconds()
	// Compare as floats, because a large value does not fit an int.
	if reserve >= float64(maxDepth-minDepth) {
		return maxDepth
	}
	return minDepth + int(math.Ceil(reserve))
}

// targetDepth returns the depth for the current estimates. The caller holds mu.
func (q *LoadingQueue[T]) targetDepth(now time.Time) int {
	if q.opts.OnDemand && q.demand.lastGet.IsZero() {
		return 0
	}
	return depth(q.demand.rate(now), q.loadTime.mean(), q.opts.MinDepth, q.opts.MaxDepth)
}

// demand estimates the rate of Gets. It rises at once with a burst, and falls slowly. The zero value has seen no Get.
type demand struct {
	lastGet time.Time
	// recent is an exponentially weighted rate in Gets per second, as of lastGet.
	recent float64
	// timeConstant is the time constant of recent.
	timeConstant time.Duration
	// peak is the highest value of recent, after its own decay, as of lastGet.
	peak float64
}

// addGet counts a Get. It measures the rate over the duration of a load, because the ready items must last that long.
func (d *demand) addGet(now time.Time, loadTime time.Duration) {
	timeConstant := max(loadTime, minTimeConstant)
	recent := d.decay(d.recent, d.timeConstant, now) + 1/timeConstant.Seconds()
	peak := max(recent, d.decay(d.peak, peakTimeConstant, now))
	*d = demand{lastGet: now, recent: recent, timeConstant: timeConstant, peak: peak}
}

// rate returns the Gets per second for which the queue should be ready.
func (d *demand) rate(now time.Time) float64 {
	peak := d.decay(d.peak, peakTimeConstant, now)
	if peak < minDemand {
		return 0
	}
	return peak
}

// decay returns the present value of a rate that was measured at lastGet.
func (d *demand) decay(rate float64, timeConstant time.Duration, now time.Time) float64 {
	if d.lastGet.IsZero() {
		return 0
	}
	elapsed := now.Sub(d.lastGet)
	return rate * math.Exp(-elapsed.Seconds()/timeConstant.Seconds())
}

// loadTime estimates the duration of a load with a moving average. The zero value assumes initialLoadTime.
type loadTime struct {
	// average is zero until the first sample, and positive afterwards.
	average time.Duration
}

func (l *loadTime) observe(took time.Duration) {
	if l.average == 0 {
		l.average = max(took, time.Nanosecond)
		return
	}
	// One outlier must not inflate the queue. If the store has really become slow, a few loads raise the average anyway.
	sample := min(took, l.hungAfter())
	l.average += (sample - l.average) / loadTimeSamples
	l.average = max(l.average, time.Nanosecond)
}

func (l *loadTime) mean() time.Duration {
	if l.average == 0 {
		return initialLoadTime
	}
	return l.average
}

// hungAfter returns the duration after which a load counts as hung.
func (l *loadTime) hungAfter() time.Duration { return max(hungLoadFactor*l.mean(), minHungLoadTime) }

// replacementLead returns how long before an item's expiry the load of its replacement starts.
func (l *loadTime) replacementLead(maxItemAge time.Duration) time.Duration {
	return min(l.hungAfter(), maxItemAge/replacementLeadDivisor)
}
