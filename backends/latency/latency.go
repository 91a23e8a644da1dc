// Package latency models the request latency of object storage, for the fakes, the demo and `walbridge savings`.
//
// All profiles are assumptions: Walbridge has not been measured on a real cloud. The base latencies follow
// https://github.com/sirupsen/napkin-math/pull/39, which also reports about 100 MB/s per connection.
package latency

import (
	"math"
	"math/rand/v2"
	"time"
)

// Model is the latency of one request type. The zero value adds no latency.
type Model struct {
	// Base is the median latency for an empty object.
	Base time.Duration
	// P99 is the 99th percentile for an empty object. The distribution is log-normal, or constant if P99 does not exceed
	// Base.
	P99 time.Duration
	// PerMB is added for each 10^6 bytes.
	PerMB time.Duration
}

// Median returns the median latency of a request that transfers the given number of bytes.
func (m Model) Median(bytes int) time.Duration {
	return m.Base + m.transferTime(bytes)
}

// transferTime returns the part of the latency that depends on the number of bytes.
func (m Model) transferTime(bytes int) time.Duration {
	return time.Duration(float64(m.PerMB) * float64(bytes) / 1e6)
}

// Sample returns a random latency. If r is nil, it uses the global source and is safe for concurrent use.
func (m Model) Sample(r *rand.Rand, bytes int) time.Duration {
	if m.Base <= 0 || m.P99 <= m.Base {
		return m.Median(bytes)
	}
	normal := rand.NormFloat64
	if r != nil {
		normal = r.NormFloat64
	}
	const z99 = 2.3263478740408408 // 99th percentile of the standard normal distribution
	// A log-normal sample is Base * (P99/Base)^(z/z99) for a standard normal z: z = 0 gives Base, and z = z99 gives P99.
	tailRatio := float64(m.P99) / float64(m.Base)
	factor := math.Pow(tailRatio, normal()/z99)
	return time.Duration(float64(m.Base)*factor) + m.transferTime(bytes)
}

// Profile is the latency of a storage class.
type Profile struct {
	Name     string
	Put, Get Model
}

// Medians returns the median latencies of requests that transfer the given number of bytes.
func (p Profile) Medians(bytes int) (put, get time.Duration) {
	return p.Put.Median(bytes), p.Get.Median(bytes)
}

// Scaled returns the profile with all latencies multiplied by a factor, for a time-scaled benchmark.
func (p Profile) Scaled(factor int) Profile {
	n := time.Duration(factor)
	scale := func(m Model) Model { return Model{Base: n * m.Base, P99: n * m.P99, PerMB: n * m.PerMB} }
	return Profile{Name: p.Name, Put: scale(p.Put), Get: scale(p.Get)}
}

const ms = time.Millisecond

var (
	// Express is S3 Express One Zone.
	Express = Profile{
		Name: "express",
		Put:  Model{Base: 5 * ms, P99: 15 * ms, PerMB: 10 * ms},
		Get:  Model{Base: 4 * ms, P99: 12 * ms, PerMB: 10 * ms},
	}
	// Rapid is a GCS Rapid bucket. Its reads are slower than those of S3 Express: napkin-math measured a median of 12 to
	// 13 ms, and https://github.com/GoogleCloudPlatform/gcsfuse/pull/4086 a mean of 15 ms to open a reader with a read
	// handle. Its writes are assumed to be as fast as those of S3 Express.
	Rapid = Profile{
		Name: "rapid",
		Put:  Express.Put,
		Get:  Model{Base: 13 * ms, P99: 27 * ms, PerMB: 10 * ms},
	}
	// Standard is S3 Standard, or a regional GCS bucket.
	Standard = Profile{
		Name: "standard",
		Put:  Model{Base: 30 * ms, P99: 200 * ms, PerMB: 10 * ms},
		Get:  Model{Base: 26 * ms, P99: 200 * ms, PerMB: 10 * ms},
	}
)

// Measurement holds the measured latencies of one bucket for one object size.
type Measurement struct {
	Bytes int `json:"object_bytes"`
	// Objects is the number of samples.
	Objects int         `json:"objects"`
	Append  Percentiles `json:"append_ms"`
	Read    Percentiles `json:"read_ms"`
}

// Percentiles are latencies in milliseconds.
type Percentiles struct {
	P50 float64 `json:"p50"`
	P99 float64 `json:"p99"`
}
