package metered

import (
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// buckets are the histogram's upper bounds in seconds. They range from an append to a local disk to a store that is
// almost down. Servers with native histograms do not use them; they get bounds that are 10 % apart.
var buckets = []float64{.0005, .001, .002, .003, .005, .0075, .01, .015, .02, .03, .05, .1, .2, .5, 1, 2, 5, 10}

// metrics are shared by all zones of a registry.
type metrics struct {
	seconds  *prometheus.HistogramVec
	appended *prometheus.CounterVec
}

// zone has the metrics of one zone.
type zone struct {
	seconds  prometheus.ObserverVec
	appended prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) metrics {
	return metrics{
		seconds: register(reg, prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Namespace: "walbridge", Subsystem: "backends", Name: "operation_seconds",
			Help:                            "Latency of bucket operations.",
			Buckets:                         buckets,
			NativeHistogramBucketFactor:     1.1,
			NativeHistogramMaxBucketNumber:  160,
			NativeHistogramMinResetDuration: time.Hour,
		}, []string{"zone", "op", "result"})),
		appended: register(reg, prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "walbridge", Subsystem: "backends", Name: "appended_bytes_total",
			Help: "Bytes durably written to the bucket.",
		}, []string{"zone"})),
	}
}

// register registers c, or returns the existing collector if another zone has registered it.
func register[C prometheus.Collector](reg prometheus.Registerer, c C) C {
	err := reg.Register(c)
	if already, ok := errors.AsType[prometheus.AlreadyRegisteredError](err); ok {
		return already.ExistingCollector.(C)
	}
	if err != nil {
		panic(err)
	}
	return c
}

// of returns the zone's metrics, and exposes its counter at 0.
func (m metrics) of(name string) zone {
	labels := prometheus.Labels{"zone": name}
	return zone{
		seconds:  m.seconds.MustCurryWith(labels),
		appended: m.appended.WithLabelValues(name),
	}
}

// start starts to time an operation; call the returned function when it ends.
func (z zone) start(op string) func(error) { return z.startExcluding(op, new(time.Duration)) }

// startExcluding is like start, but subtracts *excluded from the operation's duration. It reads that value when the
// operation ends.
func (z zone) startExcluding(op string, excluded *time.Duration) func(error) {
	started := time.Now()
	return func(err error) {
		elapsed := time.Since(started) - *excluded
		z.seconds.WithLabelValues(op, result(err)).Observe(elapsed.Seconds())
	}
}
