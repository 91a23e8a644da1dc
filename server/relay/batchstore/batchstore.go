// Package batchstore writes the record batches of relayed partitions to object storage (ADR 24). Each batch is written
// to a single bucket, because Kafka's replication provides the durability. Each frame is
// encrypted with its own key, which exists only in the pointers (ADR 26).
//
// A slow write is hedged in another bucket. If it still fails or times out, its batches are sent inline. Repeated
// failures open a bucket's circuit breaker until a probe is written and read back in time.
package batchstore

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/relay/buffer"
	"github.com/walbridge/walbridge/server/relay/health"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// Objects configures object naming and rotation. Zero values select the defaults of packages pool and combine.
type Objects struct {
	Clock incarnation.Clock
	// MaxItemAge bounds an object's idle time in the pool, and Age the time for which it is then appended to.
	MaxItemAge, Age time.Duration
}

// Options configures a Store. Fields without a default are required.
type Options struct {
	Identity frame.Identity
	Objects  Objects
	// Zones lists the buckets in order of preference. Followers must be able to read them. The caller closes them.
	Zones  []backends.Zone
	Policy inlinepolicy.Policy
	// Memory bounds the bytes that are being written.
	Memory *buffer.Budget
	Logger *slog.Logger
	// Registerer registers the metrics of each zone's writer pool and combiner. Default: none.
	Registerer prometheus.Registerer
}

// Store writes record batches. It is safe for concurrent use.
type Store struct {
	opts   Options
	zones  []*zone
	writes sync.WaitGroup
	turns  atomic.Uint64 // of the substitutes for the first zone

	mu      sync.Mutex
	stopped bool
	// bypass is set while followers do not wait for uploads, because none has been worth storing since lastWorthwhile.
	bypass         bool
	lastWorthwhile time.Time
	writing        int // writes in progress
	hedges         inlinepolicy.HedgeBudget

	writeLatency, round inlinepolicy.Median
	// uploaded counts the bytes to write, and demanded those that followers read.
	uploaded, demanded inlinepolicy.Meter
	// objects counts successful writes, attempts also failed and hedged ones, and reads the followers' requests.
	objects, attempts, reads inlinepolicy.Meter
}

// New returns a Store. Writes succeed only while Run is running.
func New(opts Options) (*Store, error) {
	s := &Store{opts: opts}
	for _, z := range opts.Zones {
		zone, err := newZone(z, &s.opts)
		if err != nil {
			return nil, fmt.Errorf("zone %s: %w", z.Name, err)
		}
		s.zones = append(s.zones, zone)
	}
	return s, nil
}

// Run writes frames and probes buckets until ctx is done.
func (s *Store) Run(ctx context.Context) {
	var zones sync.WaitGroup
	for _, z := range s.zones {
		zones.Go(func() { z.run(ctx) })
	}
	zones.Wait()
	s.mu.Lock()
	s.stopped = true
	s.mu.Unlock()
	s.writes.Wait()
}

// Latency returns the measured latency, or zero after about 15 s without a write. Otherwise a slow period could keep
// topics direct indefinitely, because direct topics provide no new samples.
func (s *Store) Latency() inlinepolicy.Latency {
	const minWritesPerSecond = 0.05
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.objects.Rate(time.Now()) < minWritesPerSecond {
		return inlinepolicy.Latency{}
	}
	return inlinepolicy.Latency{Write: time.Duration(s.writeLatency), Round: time.Duration(s.round)}
}

// meanUpload returns the recent traffic of the longest upload interval, as one object. The caller holds mu.
func (s *Store) meanUpload(now time.Time) inlinepolicy.Upload {
	interval := s.opts.Policy.Target.Seconds()
	return inlinepolicy.Upload{
		Bytes: s.uploaded.Rate(now) * interval, Fetched: s.demanded.Rate(now) * interval, Writes: 1,
		// The constant makes an old ratio decay, so that it cannot prevent writes indefinitely.
		Reads: s.reads.Rate(now) / (s.objects.Rate(now) + 0.1),
	}
}

// ObserveRound records the time from sending pointers to a follower until its next request.
func (s *Store) ObserveRound(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.round = s.round.Observe(d)
}

// InlineReason returns why followers should not wait for uploads, or "" if they should.
func (s *Store) InlineReason() health.Reason {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !slices.ContainsFunc(s.zones, func(z *zone) bool { return !z.state().IsOpen() }):
		return health.StoreUnavailable
	case s.bypass:
		return health.BelowMinSize
	}
	return ""
}

// chooseZone returns a zone without recent failures, or else one with a closed circuit breaker, or nil. It returns avoid
// only if there is no alternative. It prefers the first zone. The others take turns, so that they share the load of a
// failed bucket.
func (s *Store) chooseZone(now time.Time, avoid *zone) (best *zone) {
	var turn int
	for i, z := range s.zones {
		if i == 1 {
			turn = int(s.turns.Add(1) % uint64(len(s.zones)-1))
		}
		if i > 0 {
			z = s.zones[1+(turn+i)%(len(s.zones)-1)]
		}
		state := z.state()
		if z != avoid && !state.IsSuspect(now) {
			return z
		}
		if (best == nil || best == avoid) && !state.IsOpen() {
			best = z
		}
	}
	return best
}

// ReportReadFailure reports that a follower could not read recent batches. The follower may be at fault, so this triggers
// a probe of the buckets in use instead of counting as a failure.
func (s *Store) ReportReadFailure() {
	inUse := s.zones[1:]
	if s.chooseZone(time.Now(), nil) == s.zones[0] {
		inUse = s.zones[:1]
	}
	for _, z := range inUse {
		if !z.state().IsOpen() {
			z.markSuspect()
		}
	}
}

// ZoneStatus holds a bucket's health and write counters.
type ZoneStatus struct {
	Name string
	// Err and Since are set while the circuit breaker is open.
	Err   error
	Since time.Time
	// Frames and Bytes count writes, including hedged ones and probes. A failed write counts too, because it may be
	// billed.
	Frames, Bytes uint64
}

// Status returns the status of each bucket, in order of preference.
func (s *Store) Status() []ZoneStatus {
	var all []ZoneStatus
	for _, z := range s.zones {
		all = append(all, z.status())
	}
	return all
}
