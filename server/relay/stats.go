package relay

import (
	"encoding/base64"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/pointer"
)

// maxTopics bounds the per-topic counters. Further topics are aggregated under an empty id.
const maxTopics = 10_000

// peerStats holds the counters for one other broker since startup.
type peerStats struct {
	// The peer as a follower.
	storedBytes, pointerBytes uint64
	inlineBytes               map[string]uint64 // by reason

	// The peer as a leader.
	reads        readStats
	readFailures uint64
	readLatency  histogram
}

// avoidedBytes returns the cross-AZ bytes that pointers have saved.
func (p peerStats) avoidedBytes() uint64 { return p.storedBytes - min(p.pointerBytes, p.storedBytes) }

// readStats counts bucket reads.
type readStats struct{ requests, bytes uint64 }

func (r readStats) plus(bytes int) readStats {
	return readStats{r.requests + 1, r.bytes + uint64(bytes)}
}

type topicStats struct {
	name           string
	stored, inline uint64
}

// stats is the single source for the status, the savings estimate and the Prometheus metrics. The zero value is ready
// for concurrent use.
type stats struct {
	// readAuthFailures counts the fetches whose stored batches failed authentication.
	readAuthFailures atomic.Uint64

	mu           sync.Mutex
	peers        map[int32]*peerStats
	zones        map[string]readStats
	topics       map[string]topicStats // by id
	writeLatency histogram
}

// withPeer calls f with a broker's counters while holding mu.
func (s *stats) withPeer(broker int32, f func(*peerStats)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.peers == nil {
		s.peers, s.topics = map[int32]*peerStats{}, map[string]topicStats{}
	}
	if s.peers[broker] == nil {
		s.peers[broker] = &peerStats{inlineBytes: map[string]uint64{}}
	}
	f(s.peers[broker])
}

// addServed counts the records that a follower has fetched on the relayed route.
func (s *stats) addServed(f *walbridgev1.FollowerTraffic) {
	s.withPeer(f.GetBrokerId(), func(p *peerStats) {
		p.pointerBytes += f.GetPointerBytes()
		for _, t := range f.GetTopics() {
			if t.GetStoredBytes() == 0 && len(t.GetInlineBytes()) == 0 {
				continue
			}
			id, name := string(t.GetTopicId()), t.GetName()
			if _, known := s.topics[id]; !known && len(s.topics) >= maxTopics {
				id, name = "", ""
			}
			topic := topicStats{name, s.topics[id].stored + t.GetStoredBytes(), s.topics[id].inline}
			p.storedBytes += t.GetStoredBytes()
			for reason, bytes := range t.GetInlineBytes() {
				p.inlineBytes[reason] += bytes
				topic.inline += bytes
			}
			s.topics[id] = topic
		}
	})
}

func (s *stats) addWrite(latency time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writeLatency.observe(latency)
}

func (s *stats) writes() histogram {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.writeLatency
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

// addReads counts the reads of one fetch.
func (s *stats) addReads(leader int32, reads []pointer.RangedRead, latency time.Duration) {
	s.withPeer(leader, func(p *peerStats) {
		p.readLatency.observe(latency)
		for _, r := range reads {
			p.reads = p.reads.plus(r.Length)
		}
	})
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

// Topics returns the bytes that followers fetched from each topic on the relayed route, in unspecified order.
func (r *Relay) Topics() (all []*walbridgev1.RelayTopic) {
	r.stats.mu.Lock()
	defer r.stats.mu.Unlock()
	for id, t := range r.stats.topics {
		all = append(all, &walbridgev1.RelayTopic{
			TopicId: base64.RawURLEncoding.EncodeToString([]byte(id)), Name: t.name,
			StoredBytes: t.stored, InlineBytes: t.inline,
		})
	}
	return all
}
