package relay

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// Why record batches travel as they are.
const (
	reasonBelowMinSize     = "below_min_size"    // the store would cost more than it saves
	reasonStoreTimeout     = "store_timeout"     // the store did not take them in time
	reasonStoreUnavailable = "store_unavailable" // no zone takes batches
	reasonCatchUp          = "catch_up"          // the follower is not in sync
	reasonExcluded         = "excluded"          // the topic is direct, and the follower has not moved it yet
	reasonBufferFull       = "buffer_full"       // there is no room to hold them
	reasonReadFailed       = "read_failed"       // the follower could not read them from the store
	reasonParseError       = "parse_error"       // the response could not be read
	reasonPartialBatch     = "partial_batch"     // parts of batches, and batches of old formats
)

func inlineReason(err error) string {
	switch {
	case errors.Is(err, batchstore.ErrBelowMinSize):
		return reasonBelowMinSize
	case errors.Is(err, batchstore.ErrUnavailable):
		return reasonStoreUnavailable
	}
	return reasonStoreTimeout
}

// peerStats is what the relay did with one other broker since the start.
type peerStats struct {
	Broker int32
	// Fetchers of that broker that fetch from ours now.
	Fetchers int
	// Wire is how many bytes were exchanged with its daemon for its fetches.
	Wire *atomic.Int64
	// Stored bytes of record batches went to it by the store, Direct ones by reason as they are. Responses went by the
	// store, and took StoreTime for that. Kept is how much shorter they were without the batches.
	Stored    int64
	Kept      int64
	Direct    map[string]int64
	Responses int64
	StoreTime time.Duration
	// From the other broker, a leader, came Rebuilt responses by Reads of ReadBytes, which took ReadTime. Unread ones had
	// to come as they are after all.
	Rebuilt, Reads, ReadBytes, Unread int64
	ReadTime                          time.Duration
}

// zoneReads are the requests that read other leaders' batches from a zone.
type zoneReads struct{ requests, bytes int64 }

// stats are the figures by peer, zone and topic.
type stats struct {
	topics topicStats

	mu    sync.Mutex
	peers map[int32]*peerStats
	zones map[string]zoneReads

	bytes *prometheus.CounterVec
	wires *prometheus.CounterVec
	added *prometheus.HistogramVec
	reads *prometheus.CounterVec
}

func (t *stats) register(registerer prometheus.Registerer) {
	t.bytes = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "walbridge_relay_record_bytes_total",
		Help: "Record bytes sent to followers, by path (store or inline) and, if inline, by reason.",
	}, []string{"follower", "path", "reason"})
	t.wires = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "walbridge_relay_wire_bytes_total",
		Help: "Cross-AZ bytes sent to and received from a follower's daemon.",
	}, []string{"follower"})
	buckets := prometheus.ExponentialBucketsRange(0.0005, 1, 20)
	t.added = prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "walbridge_relay_store_seconds", Help: "Latency that object storage added to a Fetch response, by op: write or read.",
		Buckets: buckets,
	}, []string{"op"})
	t.reads = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "walbridge_relay_reads_total", Help: "Successful bucket reads of other leaders' batches (ok), and responses with a failed read (failed).",
	}, []string{"result"})
	if registerer != nil {
		registerer.MustRegister(t.bytes, t.wires, t.added, t.reads)
	}
}

// peer returns the figures of a broker. The caller holds mu.
func (t *stats) peer(broker int32) *peerStats {
	p := t.peers[broker]
	if p == nil {
		if t.peers == nil {
			t.peers = map[int32]*peerStats{}
		}
		p = &peerStats{Broker: broker, Direct: map[string]int64{}, Wire: new(atomic.Int64)}
		t.peers[broker] = p
	}
	return p
}

// wireCounter returns what counts the bytes that are exchanged with a follower's daemon.
func (t *stats) wireCounter(follower int32) func(bytes int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	total, counter := t.peer(follower).Wire, t.wires.WithLabelValues(strconv.Itoa(int(follower)))
	return func(bytes int) {
		total.Add(int64(bytes))
		counter.Add(float64(bytes))
	}
}

func (t *stats) addFetcher(follower int32) (done func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.peer(follower).Fetchers++
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.peer(follower).Fetchers--
	}
}

func (t *stats) hasFetchers(follower int32) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.peer(follower).Fetchers > 0
}

// followers returns who fetches from our broker now.
func (t *stats) followers() (f batchstore.Followers) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.peers {
		if p.Fetchers > 0 {
			f.Brokers++
			f.Fetchers += p.Fetchers
		}
	}
	return f
}

func (t *stats) addInline(follower int32, reason string, bytes int64) {
	if bytes == 0 {
		return
	}
	t.mu.Lock()
	t.peer(follower).Direct[reason] += bytes
	t.mu.Unlock()
	t.bytes.WithLabelValues(strconv.Itoa(int(follower)), "inline", reason).Add(float64(bytes))
}

// addStored counts a response that went by the store, with so many bytes of batches, and was shorter by those kept.
func (t *stats) addStored(follower int32, bytes, kept int64, took time.Duration) {
	t.mu.Lock()
	p := t.peer(follower)
	p.Stored += bytes
	p.Kept += kept
	p.Responses++
	p.StoreTime += took
	t.mu.Unlock()
	t.bytes.WithLabelValues(strconv.Itoa(int(follower)), "store", "").Add(float64(bytes))
	t.added.WithLabelValues("write").Observe(took.Seconds())
}

// addResend counts a response that went by the store in vain, and then as it is.
func (t *stats) addResend(follower int32, bytes int64) {
	t.mu.Lock()
	t.peer(follower).Kept -= bytes
	t.mu.Unlock()
	t.addInline(follower, reasonReadFailed, bytes)
}

func (t *stats) addReads(leader int32, reads []wire.RangedRead, took time.Duration) {
	t.mu.Lock()
	p := t.peer(leader)
	p.Rebuilt++
	p.ReadTime += took
	for _, r := range reads {
		p.Reads++
		p.ReadBytes += int64(r.Length)
		if t.zones == nil {
			t.zones = map[string]zoneReads{}
		}
		z := t.zones[r.Object.Zone]
		t.zones[r.Object.Zone] = zoneReads{z.requests + 1, z.bytes + int64(r.Length)}
	}
	t.mu.Unlock()
	t.reads.WithLabelValues("ok").Add(float64(len(reads)))
	t.added.WithLabelValues("read").Observe(took.Seconds())
}

func (t *stats) addReadFailure(leader int32) {
	t.mu.Lock()
	t.peer(leader).Unread++
	t.mu.Unlock()
	t.reads.WithLabelValues("failed").Inc()
}

// readsFrom returns what was read from a zone.
func (t *stats) readsFrom(zone string) zoneReads {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.zones[zone]
}

// snapshot returns a copy of the figures, ordered by broker.
func (t *stats) snapshot() []peerStats {
	t.mu.Lock()
	defer t.mu.Unlock()
	var list []peerStats
	for _, id := range slices.Sorted(maps.Keys(t.peers)) {
		p := *t.peers[id]
		p.Direct = maps.Clone(p.Direct)
		list = append(list, p)
	}
	return list
}
