// Package relay is the daemon's part of replication through object storage (ADR 3).
//
// When the broker is a leader, its agent uploads new record batches to the daemon. [Relay.Write] stores them in a bucket if
// that saves money, and returns pointers, which the agent puts into its Fetch responses in place of the batches. Batches
// that are not stored are sent inline, in the response itself. When the broker is a follower, its agent passes such
// pointers to [Relay.Read], which returns the batches. Daemons never connect to each other.
//
// The agent decides which topics are relayed, and which stay direct, as in stock Kafka. It keeps one stream open to the
// daemon, the session (session.go), on which it sends two kinds of traffic:
//
//   - What producers have appended to each topic (topics.go). From that, the daemon derives the interval and the size of
//     the uploads, and returns them on the same stream.
//   - What each follower has fetched (traffic.go and flow.go). From that, the daemon derives the relay's health, its
//     savings and its metrics.
package relay

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/walbridge/walbridge/backends"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/cost"
	"github.com/walbridge/walbridge/server/cost/costmodel"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/relay/buffer"
	"github.com/walbridge/walbridge/server/relay/health"
	"github.com/walbridge/walbridge/server/relay/pointer"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// Options configures a Relay. All fields are required, except BucketRoute and IsForked.
type Options struct {
	ClusterID string
	BrokerID  int32
	// Zones lists the buckets in order of preference, starting with the bucket in the broker's own AZ.
	Zones   []backends.Zone
	Objects batchstore.Objects
	Policy  costmodel.Policy
	// Prices is used to estimate savings. There is no estimate if a price is missing.
	Prices cost.Prices
	// BufferSize bounds the bytes of the writes and reads in progress. Records that do not fit are sent inline.
	BufferSize int64
	// BucketRoute returns the latest result of the route check, which can suspend the relay. It must not block.
	// The function and its result may be nil, if the route is not checked.
	BucketRoute func() *walbridgev1.BucketRoute
	// IsForked reports whether the buckets belong to another history of the cluster, which suspends the relay. It must not block.
	IsForked   func() bool
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Relay serves one broker, as a leader and as a follower. It is safe for concurrent use.
type Relay struct {
	opts Options
	// memory is the budget that writes and reads share.
	memory *buffer.Budget
	// store is nil unless RunStore is writing.
	store   atomic.Pointer[batchstore.Writer]
	reader  *reader
	topics  topicTracker
	traffic traffic
	stats   stats
	savings savings
	changes changeClock

	storeSeconds *prometheus.HistogramVec
	authFailures prometheus.Counter

	// metadata is nil while no agent is connected.
	metadata atomic.Pointer[metadata]
	// clients is from the agent's latest request. It outlasts the session, because its counters must not fall to zero.
	clients atomic.Pointer[walbridgev1.ClientTraffic]
	// lastActiveNanos is the Unix time at which the last write or read began.
	lastActiveNanos atomic.Int64
	// responseDue makes the session send a response before the next heartbeat.
	responseDue chan struct{}
	// needed is closed by the first traffic report, which shows that the broker has the relay enabled.
	needed chan struct{}
	// markNeeded closes needed. It may be called repeatedly.
	markNeeded func()
}

// New returns a Relay and registers its metrics.
func New(opts Options) *Relay {
	r := &Relay{
		opts:        opts,
		memory:      buffer.NewBudget(opts.BufferSize),
		responseDue: make(chan struct{}, 1),
		needed:      make(chan struct{}),
	}
	r.markNeeded = sync.OnceFunc(func() { close(r.needed) })
	r.topics.logger = opts.Logger
	r.reader = newReader(opts, &r.stats, r.memory)
	r.registerMetrics()
	return r
}

// Run updates the health and the savings until ctx is done. Reads fail afterwards.
func (r *Relay) Run(ctx context.Context) {
	defer r.reader.stop()
	var running sync.WaitGroup
	running.Go(func() { r.measureSavings(ctx) })
	running.Go(func() { r.monitorHealth(ctx) })
	running.Wait()
}

// RunStore writes batches to the buckets until ctx is done. While it is not running, records are sent inline. It creates no
// object before the broker has the relay enabled. Call it once.
func (r *Relay) RunStore(ctx context.Context) error {
	select {
	case <-r.needed:
	case <-ctx.Done():
		return nil
	}
	store, err := batchstore.New(batchstore.Options{
		Identity:   frame.Identity{ClusterID: r.opts.ClusterID, BrokerID: r.opts.BrokerID, Incarnation: incarnation.Relay},
		Objects:    r.opts.Objects,
		Zones:      r.opts.Zones,
		Policy:     r.opts.Policy,
		Memory:     r.memory,
		Logger:     r.opts.Logger,
		Registerer: r.opts.Registerer,
	})
	if err != nil {
		return fmt.Errorf("relay: %w", err)
	}
	r.store.Store(store)
	defer r.store.Store(nil)
	r.notifyAgent()
	store.Run(ctx)
	return nil
}

// Write stores the sections of one upload. It returns a pointer for each section, or else the reason for sending the
// sections inline. See [batchstore.Writer.Write].
func (r *Relay) Write(sections []batchstore.Section) ([]pointer.Pointer, health.Reason) {
	suspension := r.suspension()
	if suspension.Reason != "" {
		return nil, suspension.Reason
	}
	start := time.Now()
	r.markActive(start)
	store := r.store.Load()
	if store == nil {
		return nil, health.StoreUnavailable
	}
	stateBefore := store.InlineReason()
	pointers, inlineReason := store.Write(sections)
	if inlineReason == "" {
		took := time.Since(start)
		r.stats.addWrite(took)
		r.storeSeconds.WithLabelValues("write").Observe(took.Seconds())
	}
	// A write can change whether followers should wait for uploads, for example by opening the last circuit breaker.
	if store.InlineReason() != stateBefore {
		r.notifyAgent()
	}
	return pointers, inlineReason
}

// plan returns how to upload the topics that are relayed now, at the measured latency.
func (r *Relay) plan() costmodel.Plan {
	var latency costmodel.Latency
	store := r.store.Load()
	if store != nil {
		latency = store.Latency()
	}
	load := r.topics.current(time.Now()).load
	return r.opts.Policy.Plan(latency, load)
}
