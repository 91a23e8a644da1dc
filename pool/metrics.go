package pool

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Stats is a snapshot of a queue. Its counters start at New.
type Stats struct {
	// Depth is the number of items that are ready.
	Depth int
	// Loading is the number of loads in progress.
	Loading int
	// Target is the desired sum of Depth and Loading.
	Target int

	// Loaded counts successful loads. It is the sum of Depth, Acquired, DiscardedExpired and DiscardedClosed.
	Loaded uint64
	// Acquired counts the items that Get has returned.
	Acquired uint64
	// AcquiredWarm is the part of Acquired that was ready, so that Get did not wait.
	AcquiredWarm uint64
	// DiscardedExpired counts the items that reached MaxItemAge, and those of DiscardReady.
	DiscardedExpired uint64
	// DiscardedClosed counts the items that were left over when Run ended.
	DiscardedClosed uint64

	// LoadErrors counts failed loads.
	LoadErrors uint64
	// LastError is the error of the last failed load, or nil if no load has failed.
	LastError error
}

// Stats returns the current state and counters.
func (q *LoadingQueue[T]) Stats() Stats {
	q.mu.Lock()
	defer q.mu.Unlock()
	stats := q.stats
	stats.Depth = len(q.ready)
	stats.Loading = len(q.loading)
	if !q.isClosed {
		stats.Target = q.targetDepth(time.Now())
	}
	return stats
}

// registerMetrics creates the queue's metrics. A nil Registerer registers nothing.
func (q *LoadingQueue[T]) registerMetrics() {
	factory := promauto.With(q.opts.Registerer)
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "walbridge_pool_depth",
		Help: "Idle object writers in the pool.",
	}, func() float64 { return float64(q.Stats().Depth) })
	q.waitSeconds = factory.NewHistogram(prometheus.HistogramOpts{
		Name:    "walbridge_pool_wait_seconds",
		Help:    "Time spent waiting for an object writer.",
		Buckets: []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5},
	})
}
