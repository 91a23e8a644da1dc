package costmodel

import (
	"fmt"
	"math"
	"time"
)

// These constants are the CPU time that the daemons of a leader and of its followers together spend on one operation, over
// HTTPS. They are fitted to the results of `make bench ONLY=daemon`.
const (
	cpuPerWrite   = 800 * time.Microsecond
	cpuPerRead    = 220 * time.Microsecond
	cpuPerFetch   = 170 * time.Microsecond
	cpuPerSection = 10 * time.Microsecond
	// cpuPerGB is the time for 10^9 bytes that are written to a bucket or read from a bucket.
	cpuPerGB = 3800 * time.Millisecond
)

// Cores returns the CPU seconds per second that one leader's plan costs all daemons together. If every broker leads such a
// load, each daemon also follows such a load, so the result is the number of cores that one daemon uses.
func (p Plan) Cores() float64 {
	transferredGB := (p.Second.Bytes + p.Second.Fetched) / 1e9
	cores := p.Second.Writes * cpuPerWrite.Seconds()
	cores += p.Second.Reads * cpuPerRead.Seconds()
	cores += p.Fetches * cpuPerFetch.Seconds()
	cores += p.Second.Sections * cpuPerSection.Seconds()
	cores += transferredGB * cpuPerGB.Seconds()
	return cores
}

// DefaultBufferSize is the default of relay.buffer_size, in bytes.
const DefaultBufferSize = 128 << 20

const (
	// queueingRate is the bytes per second from which a replica fetcher's reads of a zonal bucket wait for each other. That
	// starts at about 30 MB/s. The constant is a little lower, so that the advice does not come and go at that common load.
	queueingRate = 28e6
	// fetchersOnStrimzi ends each advice about num.replica.fetchers, because Strimzi reverts a dynamic value.
	fetchersOnStrimzi = " (with Strimzi, change it in the Kafka resource)"
	// recommendedFetchers is the num.replica.fetchers that lets those reads overlap. TestScale checks this remedy.
	recommendedFetchers = 4
)

// wouldGainFromFetchers reports whether more replica fetchers would lower the latency on a zonal bucket. An additional
// fetcher helps only if there is a partition for it.
func (p Plan) wouldGainFromFetchers() bool {
	readsAreQueued := p.fetcherRate >= queueingRate
	hasSparePartitions := p.partitions > p.fetchersPerBroker
	return readsAreQueued && hasSparePartitions && p.fetchersPerBroker < recommendedFetchers
}

// Sizing describes what some leaders need from their buckets and their hosts. Each figure is that of the busiest bucket or
// host.
type Sizing struct {
	// Writes and Reads are the requests per second that count against one of S3's limits.
	Writes float64
	Reads  float64
	// WriteLimit and ReadLimit are S3's default limits, in requests per second.
	WriteLimit float64
	ReadLimit  float64
	// Cores is a daemon's CPU use.
	Cores float64
	// FetcherFactor is the factor by which num.replica.fetchers must grow. It is 1 if there are enough fetchers.
	FetcherFactor int
	// BufferSize is the necessary relay.buffer_size, in bytes.
	BufferSize int64
	// Warnings describe the limits that the leaders would exceed, each with its remedy.
	Warnings []string
}

// Sizing returns the needs of some leaders. plansByZone has one element for each AZ, with the plans of the leaders in that
// AZ. bufferSize is the configured relay.buffer_size, in bytes.
func (p Policy) Sizing(plansByZone [][]Plan, bufferSize int64) Sizing {
	sizing := Sizing{FetcherFactor: 1, WriteLimit: p.class.writeLimit, ReadLimit: p.class.readLimit}
	wouldGainFromFetchers := false
	for _, plans := range plansByZone {
		writes, reads := p.limitedRequests(plans)
		sizing.Writes = max(sizing.Writes, writes)
		sizing.Reads = max(sizing.Reads, reads)
		for _, plan := range plans {
			sizing.Cores = max(sizing.Cores, plan.Cores())
			sizing.FetcherFactor = max(sizing.FetcherFactor, p.fetcherFactor(plan))
			sizing.BufferSize = max(sizing.BufferSize, p.neededBufferSize(plan))
			if p.class.isZonal && plan.wouldGainFromFetchers() {
				wouldGainFromFetchers = true
			}
		}
	}

	sizing.Warnings = p.requestLimitWarnings(sizing)
	if sizing.FetcherFactor > 1 {
		sizing.warnf("a replica fetcher cannot read more than about %.0f MB/s from the bucket; "+
			"multiply num.replica.fetchers by %d, and have enough partitions for them"+fetchersOnStrimzi,
			p.class.maxFetcherRate/1e6, sizing.FetcherFactor)
	} else if wouldGainFromFetchers {
		sizing.warnf("a follower's bucket reads wait for each other; "+
			"set num.replica.fetchers=%d for a lower latency, at a slightly higher cost per GB"+fetchersOnStrimzi, recommendedFetchers)
	}
	if sizing.BufferSize > bufferSize {
		const mebibyte = 1 << 20
		roundedUp := sizing.BufferSize/mebibyte + 1
		sizing.warnf("the daemon needs more memory; raise relay.buffer_size to %dMiB", roundedUp)
	}
	return sizing
}

func (s *Sizing) warnf(format string, args ...any) {
	s.Warnings = append(s.Warnings, fmt.Sprintf(format, args...))
}

// limitedRequests returns the most writes and reads per second that the leaders of one AZ count against one limit. They
// share a zonal bucket, and therefore its limit. In a regional bucket, each leader has its own key prefix with its own
// limit.
func (p Policy) limitedRequests(plans []Plan) (writes, reads float64) {
	for _, plan := range plans {
		if p.class.isZonal {
			writes += plan.Second.Writes
			reads += plan.Second.Reads
		} else {
			writes = max(writes, plan.Second.Writes)
			reads = max(reads, plan.Second.Reads)
		}
	}
	return writes, reads
}

// fetcherFactor returns among how many replica fetchers the load of one fetcher must be divided.
func (p Policy) fetcherFactor(plan Plan) int {
	return int(math.Ceil(plan.fetcherRate / p.class.maxFetcherRate))
}

// neededBufferSize returns the bytes that a daemon holds in its writes and reads. By Little's law, that is the transfer
// rate multiplied by the time for which a byte is held, for which the model allows two latency targets.
func (p Policy) neededBufferSize(plan Plan) int64 {
	return int64(plan.transferRate * 2 * p.Target.Seconds())
}

// requestLimitWarnings returns a warning if the requests exceed the bucket's limit, or would exceed it during the outage of
// another zonal bucket.
func (p Policy) requestLimitWarnings(sizing Sizing) []string {
	// While one of three buckets is down, each of the other two gets half of its load.
	const outageLoadFactor = 1.5
	const remedy = "have the limit raised, raise relay.latency_target, or place replicas narrowly"

	shareOfLimit := max(sizing.Writes/sizing.WriteLimit, sizing.Reads/sizing.ReadLimit)
	if shareOfLimit > 1 {
		return []string{fmt.Sprintf("the requests are %.1f times the bucket's default limit; %s", shareOfLimit, remedy)}
	}
	if p.class.isZonal && shareOfLimit*outageLoadFactor > 1 {
		return []string{"the requests exceed the bucket's default limit while another bucket is down; " + remedy}
	}
	return nil
}
