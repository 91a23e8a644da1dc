package costmodel

import (
	"math"
	"time"

	"github.com/walbridge/walbridge/server/cost"
)

const (
	// maxRequestShare is the most that requests and additional copies should cost, as a share of the cost of sending the
	// records inline. Above that share, a plan uses a longer interval and larger objects.
	maxRequestShare = 1.0 / 6
	// minCopyGain is the least that the layout copyPerReader must save, as a share of the cost of sending the records
	// inline. A smaller gain is not worth the time and the CPU that the copies take.
	minCopyGain = 0.02
	// leaderTime is the latency that the leader adds besides the bucket write. It covers the time from the agent's upload to
	// the start of the write, and the handling of the follower's fetch.
	leaderTime = 2 * time.Millisecond
)

// Latency holds the median durations of the two steps of the relay that depend on the bucket.
type Latency struct {
	// Write is the duration of a bucket write.
	Write time.Duration
	// Round is the time from the leader's response with pointers to the follower's next fetch. In that time, the follower
	// reads the records from the bucket, and appends them to its log.
	Round time.Duration
}

// Added returns the median latency that the relay adds to the replication of a record, for an upload interval.
func (p Policy) Added(latency Latency, interval time.Duration) time.Duration {
	// A record arrives at a random time within the interval.
	waitForUpload := interval / 2
	write := leaderTime*p.timeScale + latency.Write
	// When the pointer is ready, the follower may be busy with its previous round. The third is an estimate: a follower that
	// is always busy would have half a round left on average, and an idle follower has nothing left.
	waitForFollower := latency.Round / 3
	return waitForUpload + write + waitForFollower + latency.Round
}

// layout is the arrangement of sections in an object.
type layout int

const (
	// sharedCopy stores each section once, and all its followers read that copy.
	sharedCopy layout = iota
	// copyPerReader stores a section once for each follower. That writes more bytes, but each replica fetcher then needs only
	// one read for the object.
	copyPerReader
)

// Plan describes how a leader uploads a load, and predicts the resulting traffic.
type Plan struct {
	// Interval is the time between uploads.
	Interval time.Duration
	// ObjectSize is the preferred size of an object's record batches, in bytes, counting each batch once. A larger upload is
	// written as several objects in parallel.
	ObjectSize int
	// PerReader reports whether an object has a separate copy of each batch for each follower.
	PerReader bool
	// Second is the expected traffic of one second.
	Second Upload
	// Fetches is the expected number of Fetch responses with pointers per second, summed over all followers.
	Fetches float64

	// The remaining fields are for [Policy.Sizing].

	// fetcherRate is the bytes per second that one replica fetcher reads.
	fetcherRate float64
	// transferRate is the bytes per second that a daemon writes and reads, if all leaders have this load.
	transferRate float64
	// fetchersPerBroker is num.replica.fetchers.
	fetchersPerBroker float64
	// partitions is the number of partitions with traffic.
	partitions float64
}

// Plan returns the plan for a load, given the bucket's current latency. It starts with the interval that the latency
// target allows. If the requests would then be too expensive, it gives up latency to save money, up to an interval as long
// as the target itself. It does so for both layouts, and returns the cheaper plan.
func (p Policy) Plan(latency Latency, load Load) Plan {
	objectSize := float64(p.ObjectSize(load.Followers))
	interval := p.preferredInterval(latency, load, objectSize)
	return p.cheaperLayout(load, func(objectLayout layout) Plan {
		return p.affordablePlan(load, interval, objectSize, objectLayout)
	})
}

// preferredInterval returns the longest upload interval that meets the latency target, or a shorter interval if an object
// fills in less time.
func (p Policy) preferredInterval(latency Latency, load Load, objectSize float64) time.Duration {
	// Above 100 uploads per second, it takes less CPU time to write several objects in each upload than to upload more often.
	const minFillTime = 10 * time.Millisecond

	// Half of the interval is added latency, so the interval may be twice what the other steps leave of the target.
	spareLatency := p.Target - p.Added(latency, 0)
	allowed := 2 * spareLatency
	// A slow bucket may leave nothing of the target. Very frequent uploads would then cost much and gain little.
	allowed = max(allowed, p.Target*2/5)
	allowed = min(allowed, p.Target)

	fillTime := durationOf(objectSize / load.Rate)
	fillTime = max(fillTime, minFillTime*p.timeScale)
	return min(allowed, fillTime)
}

// affordablePlan lengthens the interval in steps of 5 % until the requests are affordable, or until the interval equals the
// target. The objects grow with the interval, so that the number of objects in an upload stays the same.
func (p Policy) affordablePlan(load Load, firstInterval time.Duration, firstObjectSize float64, objectLayout layout) Plan {
	const growth = 1.05
	interval := firstInterval
	for {
		objectSize := firstObjectSize * float64(interval) / float64(firstInterval)
		plan := p.predict(load, interval, objectSize, objectLayout)
		if interval == p.Target || p.hasAffordableRequests(plan, load) {
			return plan
		}
		interval = time.Duration(growth * float64(interval))
		interval = min(interval, p.Target)
	}
}

// hasAffordableRequests reports whether a plan's requests and additional copies stay within maxRequestShare. It leaves out
// the charge for writing and reading each byte once, because no plan can reduce that charge.
func (p Policy) hasAffordableRequests(plan Plan, load Load) bool {
	additionalCopyBytes := plan.Second.Bytes - load.Rate
	dollars := p.Prices.Dollars(cost.Usage{
		cost.Writes:  plan.Second.Writes,
		cost.Reads:   plan.Second.Reads,
		cost.Written: additionalCopyBytes,
	})
	return dollars <= maxRequestShare*p.inlineDollars(plan.Second.Fetched)
}

// cheaperLayout returns the plan for sharedCopy, unless the plan for copyPerReader is cheaper by more than minCopyGain.
func (p Policy) cheaperLayout(load Load, planFor func(layout) Plan) Plan {
	shared := planFor(sharedCopy)
	if load.Followers <= 1 {
		return shared
	}
	perReader := planFor(copyPerReader)
	gain := p.Saved(perReader.Second) - p.Saved(shared.Second)
	if gain > minCopyGain*p.inlineDollars(shared.Second.Fetched) {
		return perReader
	}
	return shared
}

// predict returns the plan with the given interval, object size in bytes, and layout. It computes the expected shape of one
// upload, and multiplies that by the number of uploads per second.
func (p Policy) predict(load Load, interval time.Duration, objectSize float64, objectLayout layout) Plan {
	objectSize = min(objectSize, maxObjectSize)
	uploadsPerSecond := 1 / interval.Seconds()
	uploadBytes := load.Rate * interval.Seconds()
	spread := load.fanOut(uploadBytes)

	objectsPerUpload := max(math.Round(uploadBytes/objectSize), 1)
	objectsPerUpload = min(objectsPerUpload, spread.sections) // A section is never divided among objects.
	readsPerUpload := spread.reads(objectsPerUpload, objectLayout)
	copies := 1.0
	if objectLayout == copyPerReader {
		copies = load.Followers
	}
	attempts := 1 + p.class.hedgedShare
	// A fetcher needs a partition of its own to take a share of the load.
	busyFetchersPerZone := min(spread.fetchersPerZone, load.partitionCount())

	return Plan{
		Interval:   interval,
		ObjectSize: int(objectSize),
		PerReader:  objectLayout == copyPerReader,
		Second: Upload{
			Bytes:    load.Rate * copies,
			Fetched:  load.Rate * load.Followers,
			Sections: uploadsPerSecond * spread.sections * copies,
			Pointers: uploadsPerSecond * spread.sections * load.Followers,
			Writes:   uploadsPerSecond * objectsPerUpload * attempts,
			Reads:    uploadsPerSecond * readsPerUpload * attempts,
			Attempts: attempts,
		},
		// Each fetcher that has a section in an upload gets one response for that upload.
		Fetches:     uploadsPerSecond * spread.zones * spread.readersPerZone,
		fetcherRate: load.Rate / busyFetchersPerZone,
		// A daemon writes its own leader's copies. It also reads, for its followers, as much as its leader's followers read.
		transferRate:      load.Rate * (copies + load.Followers),
		fetchersPerBroker: load.fetchersPerBroker,
		partitions:        load.partitionCount(),
	}
}
