package inlinepolicy

import (
	"math"
	"time"
)

// meterWindow is the time constant of a Meter.
const meterWindow = 2 * time.Second

// Meter is an exponentially weighted rate. The zero value is ready to use.
type Meter struct {
	rate float64
	at   time.Time
}

// Add returns the meter after n more units.
func (m Meter) Add(now time.Time, n float64) Meter {
	return Meter{rate: m.Rate(now) + n/meterWindow.Seconds(), at: now}
}

// Rate returns the units per second at the time now.
func (m Meter) Rate(now time.Time) float64 {
	return m.rate * math.Exp(-now.Sub(m.at).Seconds()/meterWindow.Seconds())
}

// Median is a streaming estimate of a median latency. Each sample moves it by at most 5 %, so outliers have little
// effect. The zero value means unknown.
type Median time.Duration

// Observe returns the estimate after a sample.
func (m Median) Observe(d time.Duration) Median {
	if m == 0 {
		return Median(d)
	}
	step := m/20 + 1
	return min(max(Median(d), m-step), m+step)
}

// HedgeBudget limits hedged requests to a tenth of all requests, plus a burst of ten, so that a slow bucket does not
// double the cost. The zero value is a full budget.
type HedgeBudget struct{ spent float64 }

// Earn returns the budget after a regular request.
func (b HedgeBudget) Earn() HedgeBudget { return HedgeBudget{max(0, b.spent-0.1)} }

// Spend returns the budget after a hedged request, and false if there is none left.
func (b HedgeBudget) Spend() (HedgeBudget, bool) {
	if b.spent > 9 {
		return b, false
	}
	return HedgeBudget{b.spent + 1}, true
}
