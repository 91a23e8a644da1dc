package costmodel

import (
	"math"
	"time"
)

const (
	// minRateCostRatio defines [Policy.MinRate]. At that rate, the relay costs this share of sending the records inline.
	minRateCostRatio = 0.6
	// followerTime is the part of [Latency.Round] that is not the bucket read. It covers the follower's append and the network.
	followerTime = 3 * time.Millisecond
)

// MinRate returns the lowest produce rate, in bytes per second, at which the relay saves 40 % of the cross-AZ cost. It
// uses the load's partitions, followers and batch sizes, and ignores the load's own rate. The result is +Inf if no rate
// saves that much.
//
// A higher rate puts more bytes into each request, and so saves a larger share. MinRate can therefore use a binary search.
func (p Policy) MinRate(load Load) float64 {
	const (
		lowestRate  = 1.0  // byte per second
		highestRate = 10e9 // bytes per second
		// The search ends when its bounds are within this factor of each other.
		precision = 1.001
	)
	if !p.savesEnoughAt(highestRate, load) {
		return math.Inf(1)
	}
	tooLow := lowestRate
	highEnough := highestRate
	for highEnough > precision*tooLow {
		// The geometric mean suits a range of ten orders of magnitude.
		middle := math.Sqrt(tooLow * highEnough)
		if p.savesEnoughAt(middle, load) {
			highEnough = middle
		} else {
			tooLow = middle
		}
	}
	return highEnough
}

// savesEnoughAt reports whether the cheapest plan for the load at the given rate costs less than minRateCostRatio.
func (p Policy) savesEnoughAt(rate float64, load Load) bool {
	load.Rate = rate
	// The cheapest plan has the longest interval, which is the target. [Policy.Plan] normally reaches that interval from two
	// fifths of the target, and grows the objects by the same factor of 5/2.
	objectSize := float64(p.ObjectSize(load.Followers)) * 5 / 2
	plan := p.cheaperLayout(load, func(objectLayout layout) Plan {
		return p.predict(load, p.Target, objectSize, objectLayout)
	})
	return p.costsLessThan(plan.Second, minRateCostRatio)
}

// Medians returns a bucket's median latencies for requests of a size in bytes.
type Medians func(bytes int) (write, read time.Duration)

// Forecast predicts what a daemon would do with a steady load, on a bucket with the given latencies. It returns the daemon's plan,
// and the median latency that the relay would add. Both are zero if the daemon would send the records inline.
func (p Policy) Forecast(load Load, medians Medians) (Plan, time.Duration) {
	// The plan depends on the latency, which depends on the size of the requests, which depends on the plan. To start, assume
	// a full object. At a low rate, assume what arrives in the longest interval instead.
	assumedSize := min(float64(p.ObjectSize(load.Followers)), load.Rate*p.Target.Seconds())
	plan := p.Plan(p.latencyOf(medians, assumedSize, assumedSize), load)
	if p.Saved(plan.Second) <= 0 {
		return Plan{}, 0
	}

	if !p.IsWorthStoring(plan.Second) {
		// The mean upload is just too small to be stored. Sizes vary, so assume that the larger half is stored.
		const storedShare = 0.5
		plan.Second = plan.Second.scaledBy(storedShare)
		plan.Fetches *= storedShare
	}

	// Reads includes the hedged requests, so the number of different ranges is Reads / Attempts.
	bytesPerRead := plan.Second.Fetched * plan.Second.Attempts / plan.Second.Reads
	latency := p.latencyOf(medians, plan.Second.ObjectBytes(), bytesPerRead)
	return plan, p.Added(latency, plan.Interval)
}

// latencyOf returns the latency of a bucket for writes and reads of the given sizes.
func (p Policy) latencyOf(medians Medians, bytesPerWrite, bytesPerRead float64) Latency {
	write, _ := medians(int(bytesPerWrite))
	_, read := medians(int(bytesPerRead))
	return Latency{Write: write, Round: read + followerTime*p.timeScale}
}
