package costmodel

import (
	"math"
	"time"
)

// This file has the small estimators from which the daemon takes the model's inputs. They are immutable values: a method
// returns the new state, and the caller stores it under its own lock.

// meterTimeConstant is the time in which a [Meter] reduces the weight of an event by the factor e.
const meterTimeConstant = 2 * time.Second

// Meter estimates a recent rate, such as bytes per second. The zero value is a rate of zero.
//
// With the time constant T, an event of n units adds n/T to the rate, and the rate decays by e^(-t/T) in the time t. The
// event's contribution thus integrates to n over time, so the estimate of a steady rate converges to that rate.
type Meter struct {
	// rate is the estimate at the time updatedAt, in units per second.
	rate      float64
	updatedAt time.Time
}

// Add returns the meter after an event of some units at the time now.
func (m Meter) Add(now time.Time, units float64) Meter {
	return Meter{rate: m.Rate(now) + units/meterTimeConstant.Seconds(), updatedAt: now}
}

// Rate returns the units per second at the time now.
func (m Meter) Rate(now time.Time) float64 {
	elapsed := now.Sub(m.updatedAt)
	decay := math.Exp(-elapsed.Seconds() / meterTimeConstant.Seconds())
	return m.rate * decay
}

// Median estimates a median latency without storing the samples. The zero value means that the latency is unknown.
//
// Each sample moves the estimate toward that sample by at most 5 %. The estimate therefore settles where as many samples
// are above it as below it, and an outlier counts no more than any other sample.
type Median time.Duration

// Observe returns the estimate after a sample.
func (m Median) Observe(latency time.Duration) Median {
	sample := Median(latency)
	if m == 0 {
		return sample
	}
	maxStep := m/20 + 1 // The nanosecond keeps the step from rounding to zero.
	switch {
	case sample > m+maxStep:
		return m + maxStep
	case sample < m-maxStep:
		return m - maxStep
	default:
		return sample
	}
}

const (
	// hedgesPerRequest is the number of hedged requests that one regular request earns.
	hedgesPerRequest = 0.1
	// maxHedgeBurst is the number of hedged requests that a full budget allows in a row.
	maxHedgeBurst = 10
)

// HedgeBudget is a token bucket that limits hedged requests to a tenth of the regular requests. Without a limit, a slow
// bucket would have every request hedged, which doubles the cost. The zero value is a full budget.
type HedgeBudget struct {
	// spent is the number of hedged requests that regular requests have not yet earned back.
	spent float64
}

// Earn returns the budget after a regular request.
func (b HedgeBudget) Earn() HedgeBudget {
	return HedgeBudget{spent: max(0, b.spent-hedgesPerRequest)}
}

// Spend returns the budget after a hedged request. If the budget does not allow the request, Spend returns the unchanged
// budget and false.
func (b HedgeBudget) Spend() (HedgeBudget, bool) {
	if b.spent > maxHedgeBurst-1 {
		return b, false
	}
	return HedgeBudget{spent: b.spent + 1}, true
}
