// Package inlinepolicy chooses between inline records and object storage. It derives the upload interval, the layout of
// objects and the timeouts from the operator's latency target, the prices and the load (ADR 24). It is also the cost
// model of `walbridge savings` and `doctor`. All functions are pure.
package inlinepolicy

import (
	"cmp"
	"math"
	"time"

	"github.com/walbridge/walbridge/server/relay/cost"
	"github.com/walbridge/walbridge/server/relay/pointer"
)

const (
	// maxCostRatio is the highest cost of an upload, relative to sending it inline. The margin covers hedged reads.
	maxCostRatio = 0.8
	// transferRate is the assumed throughput of one request, in bytes per second.
	transferRate                 = 100e6
	minObjectSize, maxObjectSize = 64 << 10, 8 << 20
	month                        = cost.Month
)

// The bytes that the relay adds to the records.
const (
	// sectionBytes is a section's index entry and encryption in the object.
	sectionBytes = 64
	// pointerBytes is a pointer in a Fetch response, and objectBytes the name and the key of its object.
	pointerBytes, objectBytes = 32, 110
	// pollShare is an allowance for the additional long polls of direct fetchers, relative to the fetched bytes.
	pollShare = 0.01
)

// class holds the assumptions about a storage class.
type class struct {
	isZonal       bool
	defaultTarget time.Duration
	// hedged is the fraction of requests that are sent twice.
	hedged float64
	// The default request limits of S3, per second.
	writeLimit, readLimit float64
	// maxFetcherRate is the bytes per second up to which one replica fetcher keeps up in TestScale.
	maxFetcherRate float64
}

var (
	// See https://docs.aws.amazon.com/AmazonS3/latest/userguide/s3-express-performance.html.
	zonal = class{true, 25 * time.Millisecond, 0.01, 100_000, 200_000, 220e6}
	// See https://docs.aws.amazon.com/AmazonS3/latest/userguide/optimizing-performance.html.
	regional = class{false, 250 * time.Millisecond, 0.04, 3500, 5500, 70e6}
)

// Policy holds the inputs that do not change at run time. Create it with [New].
type Policy struct {
	// Target is the median latency that the relay may add to replication.
	Target time.Duration
	// Prices must be complete.
	Prices cost.Prices
	// Retention is how long objects are stored.
	Retention time.Duration

	class class
	// timeScale is the product of the factors of [Policy.Scaled].
	timeScale time.Duration
}

// New returns the policy for a daemon's buckets. A target of zero selects 25 ms for zonal buckets and 250 ms for
// regional ones.
func New(storage cost.Storage, target, retention time.Duration) Policy {
	c := zonal
	if storage.Class == cost.Regional {
		c = regional
	}
	return Policy{Target: cmp.Or(target, c.defaultTarget), Prices: storage.AssumedPrices(), Retention: retention, class: c, timeScale: 1}
}

// Scaled returns the policy for a time-scaled benchmark, in which buckets and producers are slower by a factor. Its
// intervals and timeouts are longer by that factor, and its sizes are unchanged. A higher Target would also change the
// sizes.
func (p Policy) Scaled(factor int) Policy {
	p.Target *= time.Duration(factor)
	p.timeScale *= time.Duration(factor)
	return p
}

// ObjectSize returns the smallest preferred object size in bytes, for a number of cross-AZ followers. An object transfers
// in an eighth of the target, unless its requests would then be too expensive.
func (p Policy) ObjectSize(followers float64) int {
	followers = max(followers, 1)
	affordable := p.Prices.Dollars(cost.Usage{cost.Writes: 1, cost.Reads: followers}) / (maxRequestShare * p.inline(followers))
	if math.IsNaN(affordable) {
		affordable = 0
	}
	return int(min(max(p.transferBytes(p.Target/8), affordable, minObjectSize), maxObjectSize))
}

// Coalescing returns the limits for combining reads: a gap must cost less than a request, and transfer quickly. Gaps also
// cost bandwidth and CPU, so they may make up only a fifth of a read.
func (p Policy) Coalescing() pointer.Coalescing {
	const minGap = 16 << 10 // A request also costs CPU time.
	gap := p.transferBytes(p.Target / 32)
	if perByte := p.Prices.Dollars(cost.Usage{cost.Read: 1, cost.BucketCrossZone: 1}); perByte > 0 {
		gap = min(gap, max(p.Prices.Dollars(cost.Usage{cost.Reads: 1})/perByte, minGap))
	}
	return pointer.Coalescing{MaxGap: int(gap), MaxWaste: 0.2}
}

// Timeout returns the deadline of a bucket write or read, including its hedged request. After it, records are sent
// inline. More bytes than fit into an object are transferred in parallel.
func (p Policy) Timeout(bytes int) time.Duration {
	return 3*p.Target + 3*p.transferTime(min(bytes, maxObjectSize))
}

// HedgeDelay returns how long a request with the given median latency may take before a second one starts. A median of
// zero means unknown.
func (p Policy) HedgeDelay(median time.Duration, bytes int) time.Duration {
	return min(max(2*cmp.Or(median, p.Target), p.Target/2)+p.transferTime(bytes), p.Timeout(bytes)/2)
}

// Withhold returns how long followers wait for new batches to be uploaded and written.
func (p Policy) Withhold() time.Duration { return 3*p.Target + p.Timeout(0) }

// Upload describes the batches of one object, or of all objects in some period.
type Upload struct {
	// Bytes is their size, and Fetched the sum of the bytes that each cross-AZ follower fetches.
	Bytes, Fetched float64
	// Sections counts their runs of one partition, and Pointers the followers of each.
	Sections, Pointers float64
	// Writes and Reads count the requests, including failed and hedged ones.
	Writes, Reads float64
	// Attempts is the number of times that each byte is written; at least 1.
	Attempts float64
}

// ObjectBytes returns the mean size of the objects' batches.
func (u Upload) ObjectBytes() float64 { return u.Bytes * max(u.Attempts, 1) / u.Writes }

// Usage returns the billable usage of storing an upload. It omits the headers of Fetch requests and responses, which stock
// Kafka has too.
func (p Policy) Usage(u Upload) cost.Usage {
	written := (u.Bytes + sectionBytes*u.Sections) * max(u.Attempts, 1)
	return cost.Usage{
		cost.Writes: u.Writes, cost.Written: written, cost.StoredMonth: written * p.Retention.Hours() / month.Hours(),
		cost.Reads: u.Reads, cost.Read: u.Fetched, cost.BucketCrossZone: u.Fetched,
		cost.CrossZone: pollShare*u.Fetched + pointerBytes*u.Pointers + objectBytes*u.Reads,
	}
}

// Saved returns the dollars by which storing an upload is cheaper than sending it inline.
func (p Policy) Saved(u Upload) float64 { return p.inline(u.Fetched) - p.Prices.Dollars(p.Usage(u)) }

// inline returns the dollars for sending bytes across AZs.
func (p Policy) inline(bytes float64) float64 {
	return p.Prices.Dollars(cost.Usage{cost.CrossZone: bytes})
}

// IsWorthStoring reports whether storing an upload is clearly cheaper than sending it inline.
func (p Policy) IsWorthStoring(u Upload) bool {
	return p.Saved(u) > (1-maxCostRatio)*p.inline(u.Fetched)
}

// CanAffordHedge reports whether an upload would save money even if it were written twice.
func (p Policy) CanAffordHedge(u Upload) bool {
	u.Writes, u.Attempts = 2*u.Writes/max(u.Attempts, 1), 2
	return p.Saved(u) > 0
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
