package pool

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Stats is a snapshot of a queue, with counts since New.
type Stats struct {
	// Depth counts ready items, Loading running loads, and Waiting blocked Gets. Target is the desired sum of Depth
	// and Loading.
	Depth, Target, Loading, Waiting int
	// Loaded is the sum of Acquired, DiscardedExpired, DiscardedClosed and the items that are ready.
	Loaded, Acquired, DiscardedExpired, DiscardedClosed uint64
	// LoadErrors counts failed loads; LastError is the last error, nil if there was none.
	LoadErrors uint64
	LastError  error
}

func (q *LoadingQueue[T]) Stats() Stats {
	q.mu.Lock()
	defer q.mu.Unlock()
	s := q.stats
	s.Depth, s.Loading, s.Waiting = len(q.ready), len(q.loading), len(q.waiters)
	if !q.closed {
		s.Target = q.target(time.Now())
	}
	return s
}

// registerMetrics returns the histogram of wait times. A nil Registerer registers nothing.
func registerMetrics(reg prometheus.Registerer, stats func() Stats) prometheus.Histogram {
	auto := promauto.With(reg)
	auto.NewGaugeFunc(prometheus.GaugeOpts{Name: "walbridge_pool_depth", Help: "Idle object writers in the pool."},
		func() float64 { return float64(stats().Depth) })
	auto.NewCounterFunc(prometheus.CounterOpts{
		Name: "walbridge_pool_load_errors_total", Help: "Failures to open an object writer.",
	}, func() float64 { return float64(stats().LoadErrors) })
	return auto.NewHistogram(prometheus.HistogramOpts{
		Name: "walbridge_pool_wait_seconds", Help: "Time spent waiting for an object writer.",
		Buckets: []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5},
	})
}
