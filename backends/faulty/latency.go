package faulty

import (
	"math"
	"math/rand/v2"
	"time"
)

// Latency draws the latency of an operation. It is called with the Plan's lock held, so it must return quickly.
type Latency func(*rand.Rand) time.Duration

// Constant is always d.
func Constant(d time.Duration) Latency {
	return func(*rand.Rand) time.Duration { return d }
}

// Uniform is uniformly distributed from least to most, inclusive.
func Uniform(lower, upper time.Duration) Latency {
	return func(r *rand.Rand) time.Duration { return lower + time.Duration(r.Int64N(int64(upper-lower)+1)) }
}

// Exponential has this mean and a long tail: 1 % take more than 4.6 times the mean.
func Exponential(mean time.Duration) Latency {
	return func(r *rand.Rand) time.Duration { return time.Duration(r.ExpFloat64() * float64(mean)) }
}

// LogNormal resembles object stores, given their published numbers: half of the operations take longer than median, and
// 1 % longer than p99.
func LogNormal(median, p99 time.Duration) Latency {
	const z99 = 2.3263478740408408 // 99th percentile of the standard normal distribution
	sigma := math.Log(float64(p99)/float64(median)) / z99
	return func(r *rand.Rand) time.Duration {
		return time.Duration(float64(median) * math.Exp(sigma*r.NormFloat64()))
	}
}
