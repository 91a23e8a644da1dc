package relay

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// peerStats holds the counters for one other broker since startup.
type peerStats struct {
	// The peer as a follower.
	fetchers     int               // currently connected
	wireBytes    int64             // sent and received
	storedBytes  int64             // record bytes sent through object storage, net of resends
	storedPeak   int64             // the highest storedBytes before a resend; a Prometheus counter must not decrease
	avoidedBytes int64             // response bytes saved by pointers, net of resends
	inlineBytes  map[string]uint64 // by reason
	writeLatency histogram

	// The peer as a leader.
	reads        readStats
	readFailures uint64 // responses that had to be resent
	readLatency  histogram
}

// readStats counts bucket reads.
type readStats struct{ requests, bytes uint64 }

func (r readStats) plus(bytes int) readStats {
	return readStats{r.requests + 1, r.bytes + uint64(bytes)}
}

// stats is the single source for the status, the savings estimate and the Prometheus metrics. The zero value is ready
// for concurrent use.
type stats struct {
	topics topicStats
	// readAuthFailures counts the responses whose stored batches failed authentication.
	readAuthFailures atomic.Uint64

	mu    sync.Mutex
	peers map[int32]*peerStats
	zones map[string]readStats
}

// withPeer calls f with a broker's counters while holding mu.
func (s *stats) withPeer(broker int32, f func(*peerStats)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.peers == nil {
		s.peers = map[int32]*peerStats{}
	}
	if s.peers[broker] == nil {
		s.peers[broker] = &peerStats{inlineBytes: map[string]uint64{}}
	}
	f(s.peers[broker])
}

// wireCounter returns a function that counts the bytes exchanged with a follower's daemon.
func (s *stats) wireCounter(follower int32) func(bytes int) {
	return func(bytes int) { s.withPeer(follower, func(p *peerStats) { p.wireBytes += int64(bytes) }) }
}

func (s *stats) addFetcher(follower int32) (remove func()) {
	s.withPeer(follower, func(p *peerStats) { p.fetchers++ })
	return func() { s.withPeer(follower, func(p *peerStats) { p.fetchers-- }) }
}

func (s *stats) hasFetchers(follower int32) (ok bool) {
	s.withPeer(follower, func(p *peerStats) { ok = p.fetchers > 0 })
	return ok
}

func (s *stats) addInline(follower int32, reason batchstore.Reason, bytes int) {
	if bytes != 0 {
		s.withPeer(follower, func(p *peerStats) { p.inlineBytes[string(reason)] += uint64(bytes) })
	}
}

// addStored counts a response that was sent as pointers.
func (s *stats) addStored(follower int32, pointers []wire.Pointer, avoided int, latency time.Duration) {
	s.withPeer(follower, func(p *peerStats) {
		for _, pointer := range pointers {
			p.storedBytes += int64(pointer.Length)
		}
		p.avoidedBytes += int64(avoided)
		p.writeLatency.observe(latency)
	})
}

// addResend counts a response of the given size that was resent inline after it had been sent as pointers.
func (s *stats) addResend(follower int32, reason batchstore.Reason, bytes int, partitions []batchstore.Served) {
	stored := s.topics.moveInline(partitions)
	s.withPeer(follower, func(p *peerStats) {
		p.storedPeak = max(p.storedPeak, p.storedBytes)
		p.storedBytes -= int64(stored)
		p.avoidedBytes -= int64(bytes)
	})
	s.addInline(follower, reason, stored)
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

// addReads counts the reads that rebuilt one response.
func (s *stats) addReads(leader int32, reads []wire.RangedRead, latency time.Duration) {
	s.withPeer(leader, func(p *peerStats) {
		p.readLatency.observe(latency)
		for _, r := range reads {
			p.reads = p.reads.plus(r.Length)
		}
	})
}

func (s *stats) addReadFailure(leader int32) {
	s.withPeer(leader, func(p *peerStats) { p.readFailures++ })
}

func (s *stats) readsFrom(zone string) readStats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.zones[zone]
}

// snapshot returns a deep copy of the counters, by broker id.
func (s *stats) snapshot() map[int32]peerStats {
	s.mu.Lock()
	defer s.mu.Unlock()
	peers := make(map[int32]peerStats, len(s.peers))
	for id, p := range s.peers {
		clone := *p
		clone.inlineBytes = maps.Clone(p.inlineBytes)
		peers[id] = clone
	}
	return peers
}
