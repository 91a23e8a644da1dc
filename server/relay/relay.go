// Package relay is the daemon's part of replication through object storage (ADR 11).
//
// As a leader, the broker's agent copies new record batches to the daemon, which writes them to a bucket if that saves
// money. The agent puts pointers to them into its Fetch responses. As a follower, it has the daemon read the batches of
// such pointers. The agent decides which topics are relayed. From its traffic reports, the daemon derives the pace of
// the uploads and the relay's health. Daemons never connect to each other.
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
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/relay/buffer"
	"github.com/walbridge/walbridge/server/relay/cost"
	"github.com/walbridge/walbridge/server/relay/health"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
	"github.com/walbridge/walbridge/server/relay/pointer"
)

// Options configures a Relay. All fields are required.
type Options struct {
	ClusterID string
	BrokerID  int32
	// Zones lists the buckets in order of preference, the local one first.
	Zones   []backends.Zone
	Objects batchstore.Objects
	Policy  inlinepolicy.Policy
	// Prices is used to estimate savings. There is no estimate if a price is missing.
	Prices cost.Prices
	// BufferSize bounds the bytes of the writes and reads in progress. Records that do not fit are sent inline.
	BufferSize int64
	// BucketRoute returns the latest result of the route check, which can suspend the relay (ADR 38). It must not block.
	// The function and its result may be nil, if the route is not checked.
	BucketRoute func() *walbridgev1.BucketRoute
	Logger      *slog.Logger
	Registerer  prometheus.Registerer
}

// Relay serves one broker, as a leader and as a follower. It is safe for concurrent use.
type Relay struct {
	opts    Options
	memory  *buffer.Budget
	topics  topicTracker
	reader  *reader
	stats   stats
	savings savings
	traffic traffic

	latency      *prometheus.HistogramVec
	authFailures prometheus.Counter

	metadata atomic.Pointer[metadata]
	// clients is from the agent's latest request. It outlasts the session, because it has counters.
	clients atomic.Pointer[walbridgev1.ClientTraffic]
	store   atomic.Pointer[batchstore.Store]
	// activeAt is when the last write or read began, in Unix nanoseconds.
	activeAt atomic.Int64
	// changed makes the session send a response.
	changed chan struct{}
	// needed is closed by the first traffic report.
	needed     chan struct{}
	markNeeded func()
}

// New returns a Relay and registers its metrics.
func New(opts Options) *Relay {
	r := &Relay{
		opts: opts, memory: buffer.NewBudget(opts.BufferSize), changed: make(chan struct{}, 1), needed: make(chan struct{}),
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
	var wg sync.WaitGroup
	wg.Go(func() { r.measureSavings(ctx) })
	r.monitorHealth(ctx)
	wg.Wait()
}

// RunStore writes batches to objects owned by id until ctx is done. While it is not running, records are sent inline.
// It opens no writer before the broker has the relay enabled.
func (r *Relay) RunStore(ctx context.Context, id frame.Identity) error {
	select {
	case <-r.needed:
	case <-ctx.Done():
		return nil
	}
	s, err := batchstore.New(batchstore.Options{
		Identity: id, Objects: r.opts.Objects, Zones: r.opts.Zones, Policy: r.opts.Policy, Memory: r.memory,
		Logger: r.opts.Logger, Registerer: r.opts.Registerer,
	})
	if err != nil {
		return fmt.Errorf("relay: %w", err)
	}
	r.store.Store(s)
	defer r.store.Store(nil)
	r.notify()
	s.Run(ctx)
	return nil
}

// Write is [batchstore.Store.Write].
func (r *Relay) Write(sections []batchstore.Section) ([]pointer.Pointer, health.Reason) {
	if reason := r.suspension().Reason; reason != "" {
		return nil, reason
	}
	start, s := r.markActive(), r.store.Load()
	if s == nil {
		return nil, health.StoreUnavailable
	}
	before := s.InlineReason() // A write can start or end the bypass, or open the last circuit breaker.
	pointers, reason := s.Write(sections)
	if reason == "" {
		r.stats.addWrite(time.Since(start))
		r.latency.WithLabelValues("write").Observe(time.Since(start).Seconds())
	}
	if s.InlineReason() != before {
		r.notify()
	}
	return pointers, reason
}

// plan returns the plan for the topics that are relayed now, at the measured latency.
func (r *Relay) plan() inlinepolicy.Plan {
	var latency inlinepolicy.Latency
	if s := r.store.Load(); s != nil {
		latency = s.Latency()
	}
	return r.opts.Policy.Plan(latency, r.topics.current(time.Now()).load)
}
