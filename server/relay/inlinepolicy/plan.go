package inlinepolicy

import (
	"math"
	"time"

	"github.com/walbridge/walbridge/server/relay/cost"
)

const (
	// maxRequestShare is the fraction of the inline cost that requests and additional copies may cost before the upload
	// interval grows.
	maxRequestShare = 1.0 / 6
	// minCopyGain is the fraction of the inline cost that a copy per reader must save, because it also takes time and CPU.
	minCopyGain = 0.02
	// minRateCostRatio is the cost at MinRate, relative to sending the records inline.
	minRateCostRatio = 0.6
	// overhead is the time from the agent's upload to the bucket write, plus the leader's handling of a fetch.
	overhead = 2 * time.Millisecond
	// followerTime is the part of a round outside the bucket read: the follower's append, and the network.
	followerTime = 3 * time.Millisecond
)

// Latency holds medians.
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

// Plan is how a leader uploads a load.
type Plan struct {
	// Interval is the time between uploads.
	Interval time.Duration
	// ObjectSize is the preferred size of an object's batches, in bytes and without additional copies. Larger uploads
	// are written as several objects in parallel.
	ObjectSize int
	// PerReader reports whether an object has a copy of each batch for each follower, which then reads a single range.
	PerReader bool
	// Second is the expected traffic of one second, and Fetches the number of Fetch responses that point to it.
	Second  Upload
	Fetches float64
	// During bursts, each replica fetcher reads fetcherRate bytes per second, and a daemon writes and reads transferRate.
	fetcherRate, transferRate float64
	// fetchers is num.replica.fetchers, and partitions the number that have traffic.
	fetchers, partitions float64
}

// Plan returns the plan for a load. The interval is the longest that meets the target, unless an object fills sooner. If
// the storage is too slow for the target, it is two fifths of the target. While requests would be too expensive, the
// interval and the objects grow together, up to an interval of the target itself.
func (p Policy) Plan(l Latency, load Load) Plan {
	const minFill = 10 * time.Millisecond // Beyond 100 uploads per second, parallel objects cost less CPU.
	const step = 1.05
	size := float64(p.ObjectSize(load.Followers))
	allowed := max(2*(p.Target-p.Added(l, 0)), p.Target*2/5)
	shortest := min(allowed, max(seconds(size/load.Rate), minFill*p.timeScale), p.Target)
	return p.cheaperLayout(load, func(perReader bool) Plan {
		for interval := shortest; ; interval = min(time.Duration(step*float64(interval)), p.Target) {
			plan := p.plan(load, interval, size*float64(interval)/float64(shortest), perReader)
			u := plan.Second
			extra := p.Prices.Dollars(cost.Usage{cost.Writes: u.Writes, cost.Reads: u.Reads, cost.Written: u.Bytes - load.Rate})
			if interval == p.Target || extra <= maxRequestShare*p.inline(u.Fetched) {
				return plan
			}
		}
	})
}

func (p Policy) cheaperLayout(load Load, plan func(perReader bool) Plan) Plan {
	shared := plan(false)
	if load.Followers > 1 {
		if copies := plan(true); p.Saved(copies.Second)-p.Saved(shared.Second) > minCopyGain*p.inline(shared.Second.Fetched) {
			return copies
		}
	}
	return shared
}

func (p Policy) plan(load Load, interval time.Duration, objectSize float64, perReader bool) Plan {
	objectSize = min(objectSize, maxObjectSize)
	uploads, bytes := 1/interval.Seconds(), load.Rate*interval.Seconds()
	f, objects, copies := load.fanOut(bytes), max(1, math.Round(bytes/objectSize)), 1.0
	objects = min(objects, f.sections) // A section is never split.
	if perReader {
		copies = load.Followers
	}
	attempts := 1 + p.class.hedged
	return Plan{
		Interval: interval, ObjectSize: int(objectSize), PerReader: perReader,
		Fetches: uploads * f.zones * f.readers, fetcherRate: load.Rate / min(f.fetchers, load.partitionCount()),
		fetchers: load.fetchers, partitions: load.partitionCount(),
		transferRate: load.Rate * (copies + load.Followers),
		Second: Upload{
			Bytes: load.Rate * copies, Fetched: load.Rate * load.Followers, Attempts: attempts,
			Sections: uploads * f.sections * copies, Pointers: uploads * f.sections * load.Followers,
			Writes: uploads * objects * attempts, Reads: uploads * f.reads(objects, perReader) * attempts,
		},
	}
}

// MinRate returns the produce rate, in bytes per second, from which the relay saves 40 % of the cross-AZ cost of a load
// like this one. It is +Inf if no rate does.
func (p Policy) MinRate(load Load) float64 {
	size := float64(p.ObjectSize(load.Followers)) * 5 / 2 // That of a plan with the longest interval.
	savesEnough := func(rate float64) bool {
		load.Rate = rate
		u := p.cheaperLayout(load, func(perReader bool) Plan { return p.plan(load, p.Target, size, perReader) }).Second
		return p.Saved(u) > (1-minRateCostRatio)*p.inline(u.Fetched)
	}
	low, high := 1.0, 10e9
	if !savesEnough(high) {
		return math.Inf(1)
	}
	for high > 1.001*low {
		if middle := math.Sqrt(low * high); savesEnough(middle) {
			high = middle
		} else {
			low = middle
		}
	}
	return high
}

// Medians returns a bucket's median latencies for requests of a size in bytes.
type Medians func(bytes int) (write, read time.Duration)

// Forecast returns the plan that a daemon would follow, and the median latency that it would add. Both are zero if it
// would send the records inline. The load arrives in short bursts of burstFactor times its rate; 1 is a steady load.
func (p Policy) Forecast(load Load, burstFactor float64, medians Medians) (Plan, time.Duration) {
	latency := func(written, read float64) (l Latency) {
		l.Write, _ = medians(int(written))
		_, l.Round = medians(int(read))
		l.Round += followerTime * p.timeScale
		return l
	}
	// A low rate does not fill an object within the target, which is the longest interval.
	size := min(float64(p.ObjectSize(load.Followers)), load.Rate*p.Target.Seconds())
	plan := p.Plan(latency(size, size), load)
	load.Rate *= burstFactor // The daemon plans for the mean rate.
	plan = p.plan(load, plan.Interval, float64(plan.ObjectSize), plan.PerReader)
	u, share := &plan.Second, 1/burstFactor
	if p.Saved(*u) <= 0 {
		return Plan{}, 0
	}
	if !p.IsWorthStoring(*u) {
		share /= 2 // Sizes vary, so the larger uploads are still stored.
	}
	for _, n := range []*float64{&plan.Fetches, &u.Bytes, &u.Fetched, &u.Sections, &u.Pointers, &u.Writes, &u.Reads} {
		*n *= share
	}
	return plan, p.Added(latency(u.ObjectBytes(), u.Fetched*u.Attempts/u.Reads), plan.Interval)
}
