// Package batchstore writes the record batches of relayed partitions to object storage. An upload becomes one
// frame in a single bucket, because Kafka's replication provides the durability. Each frame is encrypted with its own
// key, which exists only in the pointers. Whenever an upload is not stored, the leader sends its records inline,
// in its Fetch responses.
//
// upload.go decides whether an upload is worth storing, and writes it. A slow write is hedged: a second request writes the
// same frame, if possible to another bucket, and the first success counts.
//
// zone.go writes to one bucket. Repeated failures open that bucket's circuit breaker, until a probe is written and read
// back in time.
//
// Followers normally wait for an upload before they get its records. If no upload has been worth storing for a while, that
// wait only adds latency. The Writer then tells the leader to send all records inline at once. The uploads continue, so
// that the Writer notices when they are worth storing again.
package batchstore

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/pool"
	"github.com/walbridge/walbridge/server/cost/costmodel"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/relay/buffer"
	"github.com/walbridge/walbridge/server/relay/health"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// Objects configures object naming and rotation. Zero values select the defaults of packages pool and appender.
type Objects struct {
	// Clock timestamps the objects' names.
	Clock incarnation.Clock
	// MaxItemAge bounds the time that a pre-warmed object waits in the pool.
	MaxItemAge time.Duration
	// Age bounds the time for which an object gets frames, after it has left the pool.
	Age time.Duration
}

// Options configures a Writer. Fields without a default are required.
type Options struct {
	Identity frame.Identity
	Objects  Objects
	// Zones lists the buckets in order of preference. Followers must be able to read them. The caller closes them.
	Zones  []backends.Zone
	Policy costmodel.Policy
	// Memory bounds the bytes that are being written.
	Memory *buffer.Budget
	Logger *slog.Logger
	// Registerer registers the metrics of each zone's writer pool and appender. Default: none.
	Registerer prometheus.Registerer
}

// Writer writes record batches. It is safe for concurrent use.
type Writer struct {
	opts Options
	// zones is in order of preference.
	zones []*zone
	// substituteTurn rotates the zones that replace the preferred zone.
	substituteTurn atomic.Uint64
	// writesDone lets Run wait for the writes in progress.
	writesDone sync.WaitGroup

	mu               sync.Mutex
	isStopped        bool
	writesInProgress int
	hedges           costmodel.HedgeBudget
	// lastWorthwhile is the time of the last upload that was worth storing.
	lastWorthwhile time.Time
	// isAllInline is set while the leader sends all records inline, because no recent upload was worth storing.
	isAllInline bool

	// writeLatency is the duration of a successful Write.
	writeLatency costmodel.Median
	// roundLatency is the time from sending pointers to a follower until that follower's next fetch.
	roundLatency costmodel.Median

	// uploadedBytes measures the record batches of all uploads, whether or not they are stored.
	uploadedBytes costmodel.Meter
	// fetchedBytes measures the same batches once for each of their readers.
	fetchedBytes costmodel.Meter
	// storedFrames measures the successful Writes.
	storedFrames costmodel.Meter
	// writeRequests measures the requests of Writes, including failed and hedged requests.
	writeRequests costmodel.Meter
	// readRequests measures the requests with which followers are expected to read the stored frames.
	readRequests costmodel.Meter
}

// New returns a Writer. Writes succeed only while Run is running.
func New(opts Options) (*Writer, error) {
	w := &Writer{opts: opts}
	for _, target := range opts.Zones {
		z, err := newZone(target, &w.opts)
		if err != nil {
			return nil, fmt.Errorf("zone %s: %w", target.Name, err)
		}
		w.zones = append(w.zones, z)
	}
	return w, nil
}

// Run writes frames and probes buckets until ctx is done. It returns when all writes have ended.
func (w *Writer) Run(ctx context.Context) {
	var zones sync.WaitGroup
	for _, z := range w.zones {
		zones.Go(func() { z.run(ctx) })
	}
	zones.Wait()
	w.mu.Lock()
	w.isStopped = true
	w.mu.Unlock()
	w.writesDone.Wait()
}

// Latency returns the measured latency, or zero after about 15 s without a write. An old measurement must expire, because
// nothing replaces it while no records are stored.
func (w *Writer) Latency() costmodel.Latency {
	const minWritesPerSecond = 0.05
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.storedFrames.Rate(time.Now()) < minWritesPerSecond {
		return costmodel.Latency{}
	}
	return costmodel.Latency{Write: time.Duration(w.writeLatency), Round: time.Duration(w.roundLatency)}
}

// ObserveRound records the time from sending pointers to a follower until that follower's next fetch.
func (w *Writer) ObserveRound(round time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.roundLatency = w.roundLatency.Observe(round)
}

// InlineReason returns why followers should not wait for uploads, or "" if they should.
func (w *Writer) InlineReason() health.Reason {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case !w.hasUsableZone():
		return health.StoreUnavailable
	case w.isAllInline:
		return health.BelowMinSize
	}
	return ""
}

// hasUsableZone reports whether any zone's circuit breaker is closed.
func (w *Writer) hasUsableZone() bool {
	for _, z := range w.zones {
		if !z.breaker.State().IsOpen() {
			return true
		}
	}
	return false
}

// chooseZone returns the zone for a write, or nil if all circuit breakers are open. It prefers a zone without recent
// failures. It returns avoid, which may be nil, only if no other zone is usable.
func (w *Writer) chooseZone(avoid *zone) *zone {
	var lastResort *zone
	for z := range w.candidateZones() {
		state := z.breaker.State()
		if state.IsOpen() {
			continue
		}
		if z != avoid && !state.IsSuspect() {
			return z
		}
		if lastResort == nil || lastResort == avoid {
			lastResort = z
		}
	}
	return lastResort
}

// candidateZones yields the preferred zone, and then its substitutes. The substitutes take turns at being first, so that
// they share the load of a failed bucket.
func (w *Writer) candidateZones() iter.Seq[*zone] {
	return func(yield func(*zone) bool) {
		if len(w.zones) == 0 || !yield(w.zones[0]) {
			return
		}
		substitutes := w.zones[1:]
		count := uint64(len(substitutes))
		turn := w.substituteTurn.Add(1)
		for i := range count {
			if !yield(substitutes[(turn+i+1)%count]) {
				return
			}
		}
	}
}

// ReportReadFailure reports that a follower could not read recent batches. The follower may be at fault, so this triggers
// a probe of the buckets in use instead of counting as a failure.
func (w *Writer) ReportReadFailure() {
	inUse := w.zones[1:]
	isPreferredInUse := w.chooseZone(nil) == w.zones[0]
	if isPreferredInUse {
		inUse = w.zones[:1]
	}
	for _, z := range inUse {
		z.breaker.Suspect()
	}
}

// ZoneStatus holds a bucket's health and write counters.
type ZoneStatus struct {
	Name string
	// Pool describes the bucket's pre-warmed writers.
	Pool pool.Stats
	// Err is why the circuit breaker is open, or nil while it is closed.
	Err error
	// Since is when the circuit breaker opened, or zero while it is closed.
	Since time.Time
	// Frames counts all writes, including hedges and probes. A failed write counts too, because it may be billed.
	Frames uint64
	// Bytes is the total size of those frames' data.
	Bytes uint64
}

// Status returns the status of each bucket, in order of preference.
func (w *Writer) Status() []ZoneStatus {
	var statuses []ZoneStatus
	for _, z := range w.zones {
		status := z.status()
		status.Pool = z.objects.Stats()
		statuses = append(statuses, status)
	}
	return statuses
}
