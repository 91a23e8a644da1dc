package inlinepolicy

import (
	"fmt"
	"math"
	"time"
)

// The CPU time of a leader's daemon and its followers' daemons over HTTPS. It is fitted to `make bench ONLY=daemon`.
const (
	cpuPerWrite   = 800 * time.Microsecond
	cpuPerRead    = 220 * time.Microsecond
	cpuPerFetch   = 170 * time.Microsecond
	cpuPerSection = 10 * time.Microsecond
	// cpuPerGB applies to each transfer to or from a bucket.
	cpuPerGB = 3800 * time.Millisecond
)

// Cores returns the CPU use of a daemon in a cluster in which every leader follows this plan.
func (p Plan) Cores() float64 {
	u := p.Second
	return u.Writes*cpuPerWrite.Seconds() + u.Reads*cpuPerRead.Seconds() + p.Fetches*cpuPerFetch.Seconds() +
		u.Sections*cpuPerSection.Seconds() + (u.Bytes+u.Fetched)/1e9*cpuPerGB.Seconds()
}

// DefaultBufferSize is the default of relay.buffer_size, in bytes.
const DefaultBufferSize = 128 << 20

const (
	// overlapRate is the rate of a replica fetcher, in bytes per second, from which its reads of a zonal bucket queue
	// behind each other. That is about 30 MB/s; the margin keeps the advice from flapping at that load.
	overlapRate = 28e6
	// overlapFetchers is the num.replica.fetchers that TestScale checks as the remedy.
	overlapFetchers = 4
)

// needsOverlap reports whether more replica fetchers would lower the latency. Each needs a partition of its own.
func (p Plan) needsOverlap() bool {
	return p.fetcherRate >= overlapRate && p.fetchers < overlapFetchers && p.partitions > p.fetchers
}

// Sizing is what some leaders need from their bucket and their hosts.
type Sizing struct {
	// Writes and Reads are the requests per second that count against WriteLimit and ReadLimit.
	Writes, Reads, WriteLimit, ReadLimit float64
	// Cores is the highest CPU use of a daemon.
	Cores float64
	// FetcherFactor is how many times num.replica.fetchers they need, and BufferSize the relay.buffer_size, in bytes.
	FetcherFactor int
	BufferSize    int64
	// Warnings describe the limits that the leaders would exceed, each with its remedy.
	Warnings []string
}

// Sizing returns the highest needs of the leaders, which are grouped by zone. A zonal bucket has one limit for the leaders
// in its zone. The limit of a regional bucket applies to each prefix, and so to each leader. bufferSize is the configured
// relay.buffer_size.
func (p Policy) Sizing(zones [][]Plan, bufferSize int64) Sizing {
	s := Sizing{FetcherFactor: 1, WriteLimit: p.class.writeLimit, ReadLimit: p.class.readLimit}
	needsOverlap := false
	for _, leaders := range zones {
		var writes, reads float64
		for _, plan := range leaders {
			if !p.class.isZonal {
				writes, reads = 0, 0
			}
			writes, reads = writes+plan.Second.Writes, reads+plan.Second.Reads
			s.Writes, s.Reads, s.Cores = max(s.Writes, writes), max(s.Reads, reads), max(s.Cores, plan.Cores())
			s.FetcherFactor = max(s.FetcherFactor, int(math.Ceil(plan.fetcherRate/p.class.maxFetcherRate)))
			needsOverlap = needsOverlap || p.class.isZonal && plan.needsOverlap()
			s.BufferSize = max(s.BufferSize, int64(plan.transferRate*2*p.Target.Seconds()))
		}
	}
	const substitute = 1.5 // Two buckets share the load of a third.
	const remedy = "have the limit raised, raise relay.latency_target, or place replicas narrowly"
	switch share := max(s.Writes/s.WriteLimit, s.Reads/s.ReadLimit); {
	case share > 1:
		s.Warnings = append(s.Warnings, fmt.Sprintf("the requests are %.1f times the bucket's default limit; %s", share, remedy))
	case p.class.isZonal && share*substitute > 1:
		s.Warnings = append(s.Warnings, "the requests exceed the bucket's default limit while another bucket is down; "+remedy)
	}
	if s.FetcherFactor > 1 {
		s.Warnings = append(s.Warnings, fmt.Sprintf("a replica fetcher cannot read more than about %.0f MB/s from the bucket; "+
			"multiply num.replica.fetchers by %d, and have enough partitions for them", p.class.maxFetcherRate/1e6, s.FetcherFactor))
	}
	if needsOverlap && s.FetcherFactor == 1 {
		s.Warnings = append(s.Warnings, fmt.Sprintf("a follower's bucket reads wait for each other; set num.replica.fetchers=%d for a "+
			"lower latency, at a slightly higher cost per GB", overlapFetchers))
	}
	if s.BufferSize > bufferSize {
		s.Warnings = append(s.Warnings, fmt.Sprintf("the daemon needs more memory; raise relay.buffer_size to %dMiB", s.BufferSize>>20+1))
	}
	return s
}
