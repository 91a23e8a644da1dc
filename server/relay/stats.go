package relay

import (
	"maps"
	"sync"
	"time"

	"github.com/walbridge/walbridge/server/relay/pointer"
)

// readStats counts bucket reads.
type readStats struct{ requests, bytes uint64 }

func (r readStats) plus(bytes int) readStats {
	return readStats{r.requests + 1, r.bytes + uint64(bytes)}
}

// leaderStats counts the fetches of one leader's batches.
type leaderStats struct {
	reads    readStats
	failures uint64
	latency  meanLatency
}

type meanLatency struct {
	sum   time.Duration
	count int64
}

func (m meanLatency) plus(d time.Duration) meanLatency { return meanLatency{m.sum + d, m.count + 1} }

func (m meanLatency) value() time.Duration { return m.sum / time.Duration(max(m.count, 1)) }

// stats counts the daemon's bucket requests since startup. The zero value is ready for concurrent use.
type stats struct {
	mu      sync.Mutex
	leaders map[int32]leaderStats
	zones   map[string]readStats
	writes  meanLatency
}

func (s *stats) addWrite(latency time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writes = s.writes.plus(latency)
}

// addRequest counts a billable read request, whether or not it succeeds.
func (s *stats) addRequest(zone string, bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.zones == nil {
		s.zones = map[string]readStats{}
	}
	s.zones[zone] = s.zones[zone].plus(bytes)
}

// addFetch counts one fetch and, unless it failed, its reads.
func (s *stats) addFetch(leader int32, reads []pointer.RangedRead, latency time.Duration, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.leaders == nil {
		s.leaders = map[int32]leaderStats{}
	}
	l := s.leaders[leader]
	if err != nil {
		l.failures++
	} else {
		l.latency = l.latency.plus(latency)
		for _, r := range reads {
			l.reads = l.reads.plus(r.Length)
		}
	}
	s.leaders[leader] = l
}

func (s *stats) readsFrom(zone string) readStats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.zones[zone]
}

func (s *stats) snapshot() (leaders map[int32]leaderStats, meanWrite time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.leaders), s.writes.value()
}
