package quorum

import (
	"context"
	"errors"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics are the metrics of a Bucket.
type metrics struct {
	abandonedReplicas *prometheus.CounterVec
	closes            *prometheus.CounterVec
	collectors        []prometheus.Collector
}

func newMetrics(b *Bucket) *metrics {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: "walbridge_quorum_" + name, Help: help}, labels)
	}
	m := &metrics{
		abandonedReplicas: counter("abandoned_replicas_total", "Object replicas left missing or incomplete.", "zone", "reason"),
		closes:            counter("closes_total", "Object writers closed in the background.", "zone", "result"),
	}
	m.collectors = []prometheus.Collector{
		m.abandonedReplicas, m.closes,
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "walbridge_quorum_under_replicated_frames_total",
			Help: "Acknowledged frames that are missing from at least one bucket.",
		}, func() float64 { return float64(b.underReplicated.Load()) }),
	}
	return m
}

// register registers the metrics with r, or does nothing if r is nil.
func (m *metrics) register(r prometheus.Registerer) error {
	if r == nil {
		return nil
	}
	for _, c := range m.collectors {
		if err := r.Register(c); err != nil {
			return err
		}
	}
	return nil
}

// zoneMetrics are the metrics of one zone.
type zoneMetrics struct {
	abandonedReplicas map[string]prometheus.Counter // by reason
	closes            map[string]prometheus.Counter // by result
}

// The results of closes.
const (
	resultOK       = "ok"
	resultError    = "error"
	resultTimeout  = "timeout"
	resultCanceled = "canceled"
	resultBusy     = "busy" // the zone was at its MaxOps limit
)

var results = []string{resultOK, resultError, resultTimeout, resultCanceled, resultBusy}

// ofZone returns the zone's metrics, all exposed from the start.
func (m *metrics) ofZone(z *zone) *zoneMetrics {
	byLabel := func(vec *prometheus.CounterVec, values ...string) map[string]prometheus.Counter {
		counters := make(map[string]prometheus.Counter, len(values))
		for _, value := range values {
			counters[value] = vec.WithLabelValues(z.name, value)
		}
		return counters
	}
	m.collectors = append(m.collectors, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "walbridge_quorum_breaker_open", Help: "1 while the bucket's circuit breaker is open.",
		ConstLabels: prometheus.Labels{"zone": z.name},
	}, func() float64 {
		if z.status().Down {
			return 1
		}
		return 0
	}))
	return &zoneMetrics{
		abandonedReplicas: byLabel(m.abandonedReplicas, reasons...),
		closes:            byLabel(m.closes, results...),
	}
}

// abandoned counts an object that is missing or incomplete in the zone.
func (m *zoneMetrics) abandoned(reason string) { m.abandonedReplicas[reason].Inc() }

// closed counts the closing of a zone writer by its result.
func (m *zoneMetrics) closed(err error) { m.closes[resultOf(err)].Inc() }

func resultOf(err error) string {
	switch {
	case err == nil:
		return resultOK
	case errors.Is(err, errTimeout):
		return resultTimeout
	case errors.Is(err, errBusy):
		return resultBusy
	case errors.Is(err, context.Canceled):
		return resultCanceled
	}
	return resultError
}
