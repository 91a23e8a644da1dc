// Package breakeven decides when the store is worth its requests, and how often one is made. It has no clock and no lock:
// every decision is a function of values.
//
// On S3 Express an object has to carry some 40 KB of new batches to pay for its requests. Batches that come too slowly to fill one go to the followers as they are.
package breakeven

import (
	"math"
	"time"
)

// readsPerWrite is how many reads cost as much as one write on S3 Express.
const readsPerWrite = 38

// Policy says what the store may cost.
type Policy struct {
	// Requests is how many requests a second the objects of this daemon may cause, in writes: followers' reads are counted
	// by their price.
	Requests float64
	// ObjectBytes is the least that an object should carry.
	ObjectBytes int64
	// MaxWait is the longest time between two objects while the store is used, and so the longest that a batch waits for
	// others.
	MaxWait time.Duration
}

// MinRate returns the rate, in bytes per second, from which objects fill in time and the store is used.
func (p Policy) MinRate() float64 {
	if p.MaxWait == 0 {
		return float64(p.ObjectBytes) * p.Requests
	}
	return float64(p.ObjectBytes) / p.MaxWait.Seconds()
}

// Load is what the followers need.
type Load struct {
	// Rate is how many new bytes of record batches they fetch a second, each batch counted once.
	Rate float64
	// Ready is how many new bytes are ready to be stored now.
	Ready int64
	// Reads is how many requests followers make to read one object, all together.
	Reads float64
	// Stored says whether the last batches went to the store. It takes half of the load to go on.
	Stored bool
}

// Cadence is how long after the last object the next one starts: not before Least, which the budget asks for, and not after
// Most, which it takes to fill an object. Between them it starts once no follower can bring anything more.
type Cadence struct{ Least, Most time.Duration }

// Cadence returns when the next object starts. It reports false if the batches should travel as they are.
func (p Policy) Cadence(l Load) (Cadence, bool) {
	budget := seconds((1 + l.Reads/readsPerWrite) / p.Requests)
	if l.Ready >= p.ObjectBytes {
		return Cadence{budget, budget}, true
	}
	fill := seconds(float64(p.ObjectBytes) / l.Rate)
	limit := p.MaxWait
	if l.Stored {
		limit *= 2
	}
	if fill > limit {
		return Cadence{}, false
	}
	return Cadence{budget, max(budget, min(fill, p.MaxWait))}, true
}

func seconds(s float64) time.Duration {
	return time.Duration(min(s*float64(time.Second), math.MaxInt64/2))
}

// Meter measures a rate, weighting what is older less: after a second without bytes a third of the rate is left.
type Meter struct {
	rate float64
	at   time.Time
}

// Add returns the meter after n more bytes.
func (m Meter) Add(now time.Time, n int64) Meter {
	return Meter{rate: m.Rate(now) + float64(n), at: now}
}

// Rate returns the bytes per second at the time now.
func (m Meter) Rate(now time.Time) float64 {
	return m.rate * math.Exp(-now.Sub(m.at).Seconds())
}
