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

type metrics struct{ wait, load prometheus.Histogram }

// newMetrics registers the values of Stats, and two histograms. A nil Registerer registers nothing.
func newMetrics(reg prometheus.Registerer, stats func() Stats) *metrics {
	auto := promauto.With(reg)
	gauge := func(name, help string, value func(Stats) int) {
		auto.NewGaugeFunc(prometheus.GaugeOpts{Name: "walbridge_pool_" + name, Help: help},
			func() float64 { return float64(value(stats())) })
	}
	counter := func(name, help string, labels prometheus.Labels, value func(Stats) uint64) {
		auto.NewCounterFunc(prometheus.CounterOpts{Name: "walbridge_pool_" + name, Help: help, ConstLabels: labels},
			func() float64 { return float64(value(stats())) })
	}
	gauge("depth", "Idle object writers in the pool.", func(s Stats) int { return s.Depth })
	gauge("target", "Target number of idle and opening object writers.", func(s Stats) int { return s.Target })
	gauge("loading", "Object writers being opened.", func(s Stats) int { return s.Loading })
	gauge("waiting", "Callers waiting for an object writer.", func(s Stats) int { return s.Waiting })
	counter("loaded_total", "Object writers opened.", nil, func(s Stats) uint64 { return s.Loaded })
	counter("acquired_total", "Object writers acquired.", nil, func(s Stats) uint64 { return s.Acquired })
	counter("load_errors_total", "Failures to open an object writer.", nil, func(s Stats) uint64 { return s.LoadErrors })
	const discarded, help = "discarded_total", "Object writers discarded unused."
	counter(discarded, help, prometheus.Labels{"reason": "expired"}, func(s Stats) uint64 { return s.DiscardedExpired })
	counter(discarded, help, prometheus.Labels{"reason": "closed"}, func(s Stats) uint64 { return s.DiscardedClosed })
	seconds := []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5}
	return &metrics{
		wait: auto.NewHistogram(prometheus.HistogramOpts{
			Name: "walbridge_pool_wait_seconds", Help: "Time spent waiting for an object writer.", Buckets: seconds,
		}),
		load: auto.NewHistogram(prometheus.HistogramOpts{
			Name: "walbridge_pool_load_seconds", Help: "Time to open an object writer.", Buckets: seconds,
		}),
	}
}
