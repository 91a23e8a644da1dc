package faulty

import (
	"math/rand/v2"
	"time"

	"github.com/walbridge/walbridge/backends/latency"
)

// Latency draws the latency of an operation. bytes is the size of an Append or a Read, and 0 for other operations. It
// is called with the Plan's lock held, so it must return quickly.
type Latency func(r *rand.Rand, bytes int) time.Duration

// Constant is always d.
func Constant(d time.Duration) Latency {
	return func(*rand.Rand, int) time.Duration { return d }
}

// Uniform is uniformly distributed from least to most, inclusive.
func Uniform(lower, upper time.Duration) Latency {
	return func(r *rand.Rand, _ int) time.Duration { return lower + time.Duration(r.Int64N(int64(upper-lower)+1)) }
}

// Exponential has this mean and a long tail: 1 % take more than 4.6 times the mean.
func Exponential(mean time.Duration) Latency {
	return func(r *rand.Rand, _ int) time.Duration { return time.Duration(r.ExpFloat64() * float64(mean)) }
}

// Modeled samples m, which has a base latency, a tail and a term for the size of the operation.
func Modeled(m latency.Model) Latency { return m.Sample }
