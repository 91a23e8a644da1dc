package costmodel

import (
	"math"
	"time"

	"github.com/walbridge/walbridge/server/cost"
	"github.com/walbridge/walbridge/server/relay/pointer"
)

// DefaultRetention is the [Policy.Retention] of a daemon with the default configuration, rounded to minutes.
const DefaultRetention = 5 * time.Minute

const (
	// requestThroughput is the assumed speed at which one request transfers data, in bytes per second. Package latency
	// has the source.
	requestThroughput = 100e6
	// minObjectSize and maxObjectSize limit the preferred size of an object, in bytes.
	minObjectSize = 64 << 10
	maxObjectSize = 8 << 20
)

// storageClass holds the assumptions about a kind of bucket.
type storageClass struct {
	isZonal bool
	// defaultTarget is the default of relay.latency_target.
	defaultTarget time.Duration
	// hedgedShare is the expected number of hedged requests for each regular request.
	hedgedShare float64
	// writeLimit and readLimit are S3's default limits, in requests per second. They apply to a whole zonal bucket, and to
	// each key prefix of a regional bucket.
	writeLimit float64
	readLimit  float64
	// maxFetcherRate is the bytes per second up to which one replica fetcher keeps up in TestScale.
	maxFetcherRate float64
}

// zonal has the limits of https://docs.aws.amazon.com/AmazonS3/latest/userguide/s3-express-performance.html.
var zonal = storageClass{
	isZonal:        true,
	defaultTarget:  25 * time.Millisecond,
	hedgedShare:    0.01,
	writeLimit:     100_000,
	readLimit:      200_000,
	maxFetcherRate: 220e6,
}

// regional has the limits of https://docs.aws.amazon.com/AmazonS3/latest/userguide/optimizing-performance.html.
var regional = storageClass{
	defaultTarget:  250 * time.Millisecond,
	hedgedShare:    0.04,
	writeLimit:     3500,
	readLimit:      5500,
	maxFetcherRate: 70e6,
}

// Policy holds the model's inputs that do not change at run time. Create it with [New].
type Policy struct {
	// Target is the median latency that the relay may add to replication.
	Target time.Duration
	// Prices has a price for every item.
	Prices cost.Prices
	// Retention is how long an object is stored before the daemon deletes it.
	Retention time.Duration

	class storageClass
	// timeScale multiplies the model's fixed durations. It is 1 except after [Policy.Scaled]. It is a plain number, and has
	// this type only to avoid conversions.
	timeScale time.Duration
}

// New returns the policy for a daemon's buckets. It assumes the prices of AWS us-east-1 where a price is unknown. A target
// of zero selects 25 ms for zonal buckets and 250 ms for regional buckets.
func New(storage cost.Storage, target, retention time.Duration) Policy {
	class := zonal
	if storage.Class == cost.Regional {
		class = regional
	}
	if target == 0 {
		target = class.defaultTarget
	}
	return Policy{Target: target, Prices: storage.AssumedPrices(), Retention: retention, class: class, timeScale: 1}
}

// Scaled returns the policy for a benchmark that runs in slow motion, with buckets and producers that are slower by a
// factor. The policy's intervals and timeouts become longer by that factor, and its sizes stay the same. Raising Target
// would not achieve this, because it also changes the sizes.
func (p Policy) Scaled(factor int) Policy {
	p.Target *= time.Duration(factor)
	p.timeScale *= time.Duration(factor)
	return p
}

// ObjectSize returns the smallest preferred size of an object, in bytes, for records that the given number of cross-AZ
// followers fetch. Small objects transfer faster, so the size is what one request transfers in an eighth of the target.
// It is larger if objects of that size would need too many requests.
func (p Policy) ObjectSize(followers float64) int {
	fastSize := p.transferBytes(p.Target / 8)
	size := max(fastSize, p.affordableObjectSize(followers))
	size = max(size, minObjectSize)
	size = min(size, maxObjectSize)
	return int(size)
}

// affordableObjectSize returns the size in bytes at which an object's requests cost maxRequestShare of sending the object
// inline. The object needs one write, and one read for each follower, so the size solves
//
//	requestDollars = maxRequestShare × size × inlineDollarsPerByte
//
// The result is +Inf if only cross-AZ traffic is free.
func (p Policy) affordableObjectSize(followers float64) float64 {
	followers = max(followers, 1)
	requestDollars := p.Prices.Dollars(cost.Usage{cost.Writes: 1, cost.Reads: followers})
	if requestDollars == 0 {
		return 0
	}
	inlineDollarsPerByte := p.inlineDollars(followers) // Each follower fetches the byte once.
	return requestDollars / (maxRequestShare * inlineDollarsPerByte)
}

// Coalescing returns the limits within which a follower reads two ranges of an object with one request. Such a request
// also reads the gap between the ranges. The gap must transfer within a 32nd of the target, and must cost less than the
// request that it saves.
func (p Policy) Coalescing() pointer.Coalescing {
	const (
		// alwaysAffordableGap is worth reading at any price, in bytes, because a request also costs CPU time.
		alwaysAffordableGap = 16 << 10
		// maxWaste is the share of a read that may consist of gaps, which cost bandwidth and CPU time.
		maxWaste = 0.2
	)
	maxGap := p.transferBytes(p.Target / 32)
	dollarsPerByte := p.Prices.Dollars(cost.Usage{cost.Read: 1, cost.BucketCrossZone: 1})
	if dollarsPerByte > 0 {
		dollarsPerRequest := p.Prices.Dollars(cost.Usage{cost.Reads: 1})
		affordableGap := max(dollarsPerRequest/dollarsPerByte, alwaysAffordableGap)
		maxGap = min(maxGap, affordableGap)
	}
	return pointer.Coalescing{MaxGap: int(maxGap), MaxWaste: maxWaste}
}

// Timeout returns how long a bucket write or read of the given size may take, including its hedged request. After that
// time, the records are sent inline. The timeout is three times the sum of the target and the expected transfer time.
func (p Policy) Timeout(bytes int) time.Duration {
	// More bytes than fit into one object are transferred by parallel requests, and so take no longer.
	bytesPerRequest := min(bytes, maxObjectSize)
	return 3 * (p.Target + p.transferTime(bytesPerRequest))
}

// HedgeDelay returns how long a request of the given size may take before a hedged request starts. median is the median
// latency of such requests, or zero if it is unknown.
func (p Policy) HedgeDelay(median time.Duration, bytes int) time.Duration {
	if median == 0 {
		median = p.Target
	}
	// A request is slow if it takes twice the median. Below half the target, a hedge is not worth its cost.
	slowLatency := max(2*median, p.Target/2)
	delay := slowLatency + p.transferTime(bytes)
	// The hedged request needs the other half of the timeout to finish.
	return min(delay, p.Timeout(bytes)/2)
}

// Withhold returns how long a leader withholds new batches from its followers while it waits for their pointers. After
// that time, it sends the batches inline. The time allows three targets for the upload to start, and then the write's
// timeout.
func (p Policy) Withhold() time.Duration {
	return 3*p.Target + p.Timeout(0)
}

// transferTime returns how long one request takes to transfer the bytes.
func (p Policy) transferTime(bytes int) time.Duration {
	return durationOf(float64(bytes)/requestThroughput) * p.timeScale
}

// transferBytes returns how many bytes one request transfers in the given time.
func (p Policy) transferBytes(d time.Duration) float64 {
	return (d / p.timeScale).Seconds() * requestThroughput
}

// durationOf converts seconds to a duration. The seconds may come from a division by the rate of an idle leader, so it
// limits the result to an hour, and converts NaN to zero.
func durationOf(seconds float64) time.Duration {
	if math.IsNaN(seconds) {
		return 0
	}
	seconds = min(seconds, time.Hour.Seconds())
	return time.Duration(seconds * float64(time.Second))
}
