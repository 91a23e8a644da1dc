// Package inlinepolicy chooses between inline records and object storage. It derives the upload interval, the object
// size and the timeouts from the operator's latency target, the prices and the measured load (ADR 24). All functions
// are pure.
package inlinepolicy

import (
	"cmp"
	"math"
	"time"

	"github.com/walbridge/walbridge/server/relay/cost"
	"github.com/walbridge/walbridge/server/relay/pointer"
)

const (
	// residual is the fraction of relayed bytes that is assumed to still cross AZs, as pointers and Fetch metadata.
	residual = 0.04
	// maxCostRatio is the highest cost of an upload, relative to sending it inline. The margin covers hedged reads
	// and the additional fetches of a large cluster.
	maxCostRatio = 0.8
	// minRateCostRatio is the same ratio at MinRate.
	minRateCostRatio = 0.6
	// maxRequestShare is the fraction of the inline cost that requests may cost before the upload interval grows.
	maxRequestShare = 1.0 / 6
	// transferRate is the assumed throughput of one request, in bytes per second.
	transferRate = 100e6
	// overhead is the time from the agent's upload to the bucket write, plus the leader's handling of a fetch.
	overhead = 2 * time.Millisecond
	month    = 730 * time.Hour
)

// Policy holds the inputs that do not change at run time. Create it with [New].
type Policy struct {
	// Target is the median latency that the relay may add to replication.
	Target time.Duration
	// Prices must be complete.
	Prices cost.Prices
	// Retention is how long objects are stored.
	Retention time.Duration

	// timeScale is the product of the factors of [Policy.Scaled].
	timeScale time.Duration
}

// New returns the policy for a daemon's buckets. A target of zero selects 25 ms for zonal buckets and 250 ms for
// regional ones.
func New(storage cost.Storage, target, retention time.Duration) Policy {
	defaultTarget := 25 * time.Millisecond
	if storage.Class == cost.Regional {
		defaultTarget = 250 * time.Millisecond
	}
	return Policy{Target: cmp.Or(target, defaultTarget), Prices: storage.AssumedPrices(), Retention: retention, timeScale: 1}
}

// Scaled returns the policy for a time-scaled benchmark, in which buckets and producers are slower by a factor. Its
// intervals and timeouts are longer by that factor, and its sizes are unchanged. A higher Target would also change the
// sizes.
func (p Policy) Scaled(factor int) Policy {
	p.Target *= time.Duration(factor)
	p.timeScale *= time.Duration(factor)
	return p
}

// Latency holds measured medians.
type Latency struct {
	// Write is the duration of a bucket write.
	Write time.Duration
	// Round is the time from sending pointers to the follower's next fetch: its bucket read, its append, and the network.
	Round time.Duration
}

// Added returns the median latency that the relay adds at an upload interval. A record waits for the next upload, the
// write, the follower's current round, and its own round.
func (p Policy) Added(l Latency, interval time.Duration) time.Duration {
	return interval/2 + overhead*p.timeScale + l.Write + l.Round/3 + l.Round
}

// Load is the relayed traffic of one leader.
type Load struct {
	// Rate is the produce rate, in bytes per second.
	Rate float64
	// Followers is the number of cross-AZ followers that fetch each byte.
	Followers float64
	// Reads is the number of read requests that an object causes, over all followers.
	Reads float64
}

// Interval returns the time between uploads: the longest that meets the target, unless an object fills sooner. If the
// storage is too slow for the target, it is two fifths of the target. If requests would be too expensive, it grows up
// to the target itself.
func (p Policy) Interval(l Latency, load Load) time.Duration {
	const minFill = 10 * time.Millisecond // Beyond 100 uploads per second, parallel objects cost less CPU.
	allowed := max(2*(p.Target-p.Added(l, 0)), p.Target*2/5)
	fill := max(seconds(float64(p.ObjectSize(load))/load.Rate), minFill*p.timeScale)
	inline := p.Prices.Dollars(cost.Usage{cost.CrossZone: load.Rate * load.Followers})
	affordable := seconds(p.requestCost(load) / (maxRequestShare * inline))
	return min(max(min(allowed, fill), affordable), p.Target)
}

// ObjectSize returns the preferred object size in bytes. Larger uploads are written as several objects in parallel. An
// object transfers in an eighth of the target, unless its requests would then be too expensive.
func (p Policy) ObjectSize(load Load) int {
	perByte := p.Prices.Dollars(cost.Usage{cost.CrossZone: max(load.Followers, 1)})
	affordable := p.requestCost(load) / (maxRequestShare * perByte)
	const minSize, maxSize = 64 << 10, 8 << 20
	if math.IsNaN(affordable) {
		affordable = 0
	}
	return int(min(max(p.transferBytes(p.Target/8), affordable, minSize), maxSize))
}

// Coalescing returns the limits for combining reads: a gap must cost less than a request, and transfer quickly. Gaps also
// cost bandwidth and CPU, so only where bytes are free may they make up most of a read.
func (p Policy) Coalescing() pointer.Coalescing {
	quick := p.transferBytes(p.Target / 32)
	perByte := p.Prices.Dollars(cost.Usage{cost.Read: 1, cost.BucketCrossZone: 1})
	if perByte == 0 {
		return pointer.Coalescing{MaxGap: int(quick), MaxWaste: 0.75}
	}
	const minGap = 16 << 10 // A request also costs CPU time.
	cheap := p.Prices.Dollars(cost.Usage{cost.Reads: 1}) / perByte
	return pointer.Coalescing{MaxGap: int(min(quick, max(cheap, minGap))), MaxWaste: 0.2}
}

// Timeout returns the deadline of a bucket write or read, including its hedged request. After it, records are sent
// inline.
func (p Policy) Timeout(bytes int) time.Duration { return 3*p.Target + 3*p.transferTime(bytes) }

// HedgeDelay returns how long a request with the given median latency may take before a second one starts. A median of
// zero means unknown.
func (p Policy) HedgeDelay(median time.Duration, bytes int) time.Duration {
	return min(max(2*cmp.Or(median, p.Target), p.Target/2)+p.transferTime(bytes), p.Timeout(bytes)/2)
}

// Withhold returns how long followers wait for new batches to be uploaded and written.
func (p Policy) Withhold() time.Duration { return 3*p.Target + p.Timeout(0) }

// FetchBytes returns the minimum size limit of a relayed fetch and of each of its partitions. A follower has one fetch
// in flight, so Kafka's default of 1 MiB would limit a partition to about 45 MB/s on S3 Express.
func (p Policy) FetchBytes() int32 {
	return int32(min(max((p.Target/p.timeScale).Seconds()*128e6, 8<<20), 32<<20))
}

// Upload describes the batches of one object.
type Upload struct {
	// Bytes is their size, and Fetched the sum of the bytes that each cross-AZ follower fetches.
	Bytes, Fetched float64
	// Writes and Reads count the requests, including failed and hedged ones.
	Writes, Reads float64
	// Attempts is the number of times that each byte is written; at least 1.
	Attempts float64
}

// Usage returns the billable usage of storing an upload.
func (p Policy) Usage(u Upload) cost.Usage {
	written := u.Bytes * max(u.Attempts, 1)
	return cost.Usage{
		cost.Writes: u.Writes, cost.Written: written, cost.StoredMonth: written * p.Retention.Hours() / month.Hours(),
		cost.Reads: u.Reads, cost.Read: u.Fetched, cost.BucketCrossZone: u.Fetched,
		cost.CrossZone: residual * u.Fetched,
	}
}

// IsWorthStoring reports whether storing an upload is cheaper than sending it inline.
func (p Policy) IsWorthStoring(u Upload) bool {
	return p.Prices.Dollars(p.Usage(u)) < maxCostRatio*p.Prices.Dollars(cost.Usage{cost.CrossZone: u.Fetched})
}

// CanAffordHedge reports whether a second write of an upload would be covered by its own savings, or by those of the
// average upload. Near the break-even rate, only occasional uploads are stored, and one hedge can outweigh them all.
func (p Policy) CanAffordHedge(u Upload, load Load) bool {
	mean := load.Rate * p.Target.Seconds()
	u.Writes, u.Attempts = 2*u.Writes/max(u.Attempts, 1), 2
	return p.IsWorthStoring(Upload{Bytes: mean, Fetched: mean * load.Followers, Writes: 1, Reads: load.Reads}) ||
		p.Prices.Dollars(p.Usage(u)) < p.Prices.Dollars(cost.Usage{cost.CrossZone: u.Fetched})
}

// MinRate returns the produce rate, in bytes per second, from which the relay saves 40 % of the cross-AZ cost. It is
// +Inf if no rate does. load.Rate is ignored.
func (p Policy) MinRate(load Load) float64 {
	inline := p.Prices.Dollars(cost.Usage{cost.CrossZone: load.Followers})
	perByte := minRateCostRatio*inline - p.Prices.Dollars(p.Usage(Upload{Bytes: 1, Fetched: load.Followers}))
	if perByte <= 0 {
		return math.Inf(1)
	}
	return p.requestCost(load) / perByte / p.Target.Seconds()
}

// requestCost returns the dollars for writing one object and reading it.
func (p Policy) requestCost(load Load) float64 {
	return p.Prices.Dollars(cost.Usage{cost.Writes: 1, cost.Reads: max(load.Reads, load.Followers)})
}

// transferTime returns how long one request takes to transfer the bytes, and transferBytes is its inverse.
func (p Policy) transferTime(bytes int) time.Duration {
	return seconds(float64(bytes)/transferRate) * p.timeScale
}

func (p Policy) transferBytes(d time.Duration) float64 {
	return (d / p.timeScale).Seconds() * transferRate
}

// seconds converts to a duration. It maps +Inf to a long duration, and NaN, from 0/0, to zero.
func seconds(s float64) time.Duration {
	if math.IsNaN(s) {
		return 0
	}
	return time.Duration(min(s, time.Hour.Seconds()) * float64(time.Second))
}
