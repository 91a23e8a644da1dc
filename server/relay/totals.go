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
	"github.com/walbridge/walbridge/server/relay/pointer"
)

// Why record batches travel as they are.
const (
	reasonSmall    = "below_min_size"    // the store would cost more than it saves
	reasonLate     = "store_timeout"     // the store did not take them in time
	reasonDown     = "store_unavailable" // no zone takes batches
	reasonCatchUp  = "catch_up"          // the follower is not in sync
	reasonExcluded = "excluded"          // the topic is direct, and the follower has not moved it yet
	reasonMemory   = "buffer_full"       // there is no room to hold them
	reasonUnread   = "read_failed"       // the follower could not read them from the store
	reasonUnknown  = "parse_error"       // the response could not be read
	reasonRest     = "partial_batch"     // parts of batches, and batches of old formats
)

func reasonOf(err error) string {
	switch {
	case errors.Is(err, batchstore.ErrSmall):
		return reasonSmall
	case errors.Is(err, batchstore.ErrDown):
		return reasonDown
	}
	return reasonLate
}

// Peer is what the relay did with one other broker since the start.
type Peer struct {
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

// totals are the figures by peer, zone and topic.
type totals struct {
	topics topics

	mu    sync.Mutex
	peers map[int32]*Peer
	zones map[string]zoneReads

	bytes *prometheus.CounterVec
	wires *prometheus.CounterVec
	added *prometheus.HistogramVec
	reads *prometheus.CounterVec
}

func (t *totals) register(registerer prometheus.Registerer) {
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

// of returns the figures of a broker. The caller holds mu.
func (t *totals) of(broker int32) *Peer {
	p := t.peers[broker]
	if p == nil {
		if t.peers == nil {
			t.peers = map[int32]*Peer{}
		}
		p = &Peer{Broker: broker, Direct: map[string]int64{}, Wire: new(atomic.Int64)}
		t.peers[broker] = p
	}
	return p
}

// wire returns what counts the bytes that are exchanged with a follower's daemon.
func (t *totals) wire(follower int32) func(bytes int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	total, counter := t.of(follower).Wire, t.wires.WithLabelValues(strconv.Itoa(int(follower)))
	return func(bytes int) {
		total.Add(int64(bytes))
		counter.Add(float64(bytes))
	}
}

func (t *totals) fetcher(follower int32) (done func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.of(follower).Fetchers++
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.of(follower).Fetchers--
	}
}

func (t *totals) hasFetchers(follower int32) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.of(follower).Fetchers > 0
}

// followers returns who fetches from our broker now.
func (t *totals) followers() (f batchstore.Followers) {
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

func (t *totals) direct(follower int32, reason string, bytes int64) {
	if bytes == 0 {
		return
	}
	t.mu.Lock()
	t.of(follower).Direct[reason] += bytes
	t.mu.Unlock()
	t.bytes.WithLabelValues(strconv.Itoa(int(follower)), "inline", reason).Add(float64(bytes))
}

// stored counts a response that went by the store, with so many bytes of batches, and was shorter by those kept.
func (t *totals) stored(follower int32, bytes, kept int64, took time.Duration) {
	t.mu.Lock()
	p := t.of(follower)
	p.Stored += bytes
	p.Kept += kept
	p.Responses++
	p.StoreTime += took
	t.mu.Unlock()
	t.bytes.WithLabelValues(strconv.Itoa(int(follower)), "store", "").Add(float64(bytes))
	t.added.WithLabelValues("write").Observe(took.Seconds())
}

// resent counts a response that went by the store in vain, and then as it is.
func (t *totals) resent(follower int32, bytes int64) {
	t.mu.Lock()
	t.of(follower).Kept -= bytes
	t.mu.Unlock()
	t.direct(follower, reasonUnread, bytes)
}

func (t *totals) read(leader int32, reads []pointer.Read, took time.Duration) {
	t.mu.Lock()
	p := t.of(leader)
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

func (t *totals) unread(leader int32) {
	t.mu.Lock()
	t.of(leader).Unread++
	t.mu.Unlock()
	t.reads.WithLabelValues("failed").Inc()
}

// readFrom returns what was read from a zone.
func (t *totals) readFrom(zone string) zoneReads {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.zones[zone]
}

// all returns a copy of the figures, ordered by broker.
func (t *totals) all() []Peer {
	t.mu.Lock()
	defer t.mu.Unlock()
	var list []Peer
	for _, id := range slices.Sorted(maps.Keys(t.peers)) {
		p := *t.peers[id]
		p.Direct = maps.Clone(p.Direct)
		list = append(list, p)
	}
	return list
}
