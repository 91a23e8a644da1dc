package relay

import (
	"maps"
	"sync"
	"time"

	"github.com/walbridge/walbridge/server/relay/pointer"
)

// readStats counts bucket reads.
type readStats struct{ requests, bytes uint64 }

// add counts one read of the given size.
func (r *readStats) add(bytes int) {
	r.requests++
	r.bytes += uint64(bytes)
}

// latencyStats accumulates durations for their mean.
type latencyStats struct {
	sum   time.Duration
	count int64
}

func (l *latencyStats) add(took time.Duration) {
	l.sum += took
	l.count++
}

// mean returns zero if there are no samples.
func (l *latencyStats) mean() time.Duration {
	if l.count == 0 {
		return 0
	}
	return l.sum / time.Duration(l.count)
}

// leaderStats counts the fetches of one leader's batches.
type leaderStats struct {
	// reads counts the ranged reads of the successful fetches, before they are split or hedged.
	reads readStats
	// latency covers the successful fetches.
	latency  latencyStats
	failures uint64
}

// stats counts the daemon's use of the buckets since it started. The zero value is ready for concurrent use.
type stats struct {
	mu sync.Mutex
	// leaders is keyed by broker id.
	leaders map[int32]leaderStats
	// zones counts all read requests, by the name of their bucket's zone.
	zones map[string]readStats
	// writes covers the successful writes.
	writes latencyStats
}

func (s *stats) addWrite(took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writes.add(took)
}

// addRequest counts a billable read request, whether or not it succeeds.
func (s *stats) addRequest(zone string, bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.zones == nil {
		s.zones = map[string]readStats{}
	}
	reads := s.zones[zone]
	reads.add(bytes)
	s.zones[zone] = reads
}

// addFetch counts a successful fetch and its reads.
func (s *stats) addFetch(leader int32, reads []pointer.RangedRead, took time.Duration) {
	s.updateLeader(leader, func(fetched *leaderStats) {
		fetched.latency.add(took)
		for _, read := range reads {
			fetched.reads.add(read.Length)
		}
	})
}

func (s *stats) addFailedFetch(leader int32) {
	s.updateLeader(leader, func(fetched *leaderStats) { fetched.failures++ })
}

func (s *stats) updateLeader(leader int32, update func(*leaderStats)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.leaders == nil {
		s.leaders = map[int32]leaderStats{}
	}
	fetched := s.leaders[leader]
	update(&fetched)
	s.leaders[leader] = fetched
}

func (s *stats) readsFrom(zone string) readStats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.zones[zone]
}

// fetchesByLeader returns a copy of the leaders' counters.
func (s *stats) fetchesByLeader() map[int32]leaderStats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.leaders)
}

func (s *stats) meanWrite() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.writes.mean()
}
