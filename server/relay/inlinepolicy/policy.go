// Package inlinepolicy chooses between inline records and object storage, and sets the interval between writes.
//
// On S3 Express, an object needs about 40 KB of new batches to pay for its requests; [Policy] sends slower traffic
// inline. The prices are in prices.yaml, each with its source and date.
package inlinepolicy

import (
	"math"
	"time"
)

// readsPerWrite is how many reads cost as much as one write on S3 Express.
const readsPerWrite = 38

// Policy limits the cost of bucket requests.
type Policy struct {
	// Requests is the daemon's budget in writes per second. Followers' reads count in proportion to their price.
	Requests float64
	// MinObjectSize is the number of bytes that justifies a write.
	MinObjectSize int64
	// Linger is the longest time that a batch waits for an object to fill.
	Linger time.Duration
}

// MinRate returns the rate, in bytes per second, at which an object fills within the linger time.
func (p Policy) MinRate() float64 {
	if p.Linger == 0 {
		return float64(p.MinObjectSize) * p.Requests
	}
	return float64(p.MinObjectSize) / p.Linger.Seconds()
}

// Load describes the current replication traffic.
type Load struct {
	// Rate is the fetched record bytes per second, counting each batch once.
	Rate float64
	// Ready is the number of bytes waiting to be stored.
	Ready int64
	// Reads is the number of read requests per object, over all followers.
	Reads float64
	// Stored reports whether the previous batches were stored. If so, half the rate suffices, to prevent flapping.
	Stored bool
}

// Cadence bounds the interval between writes. Min enforces the request budget, and Max is the time to fill an object.
// Between the two, a write starts as soon as all fetchers are waiting.
type Cadence struct{ Min, Max time.Duration }

// Cadence returns the write interval for a load. It reports false if the batches should be sent inline.
func (p Policy) Cadence(l Load) (Cadence, bool) {
	budget := seconds((1 + l.Reads/readsPerWrite) / p.Requests)
	if l.Ready >= p.MinObjectSize {
		return Cadence{budget, budget}, true
	}
	fill := seconds(float64(p.MinObjectSize) / l.Rate)
	limit := p.Linger
	if l.Stored {
		limit *= 2
	}
	if fill > limit {
		return Cadence{}, false
	}
	return Cadence{budget, max(budget, min(fill, p.Linger))}, true
}

func seconds(s float64) time.Duration {
	return time.Duration(min(s*float64(time.Second), math.MaxInt64/2))
}

// Meter is an exponentially weighted rate with a time constant of one second. The zero value is ready to use.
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
