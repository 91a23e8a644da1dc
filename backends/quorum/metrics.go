package quorum

import (
	"context"
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/walbridge/walbridge/backends"
)

// metrics are the metrics of a Bucket.
type metrics struct {
	appends    *prometheus.CounterVec
	copies     *prometheus.CounterVec
	closes     *prometheus.CounterVec
	reads      *prometheus.CounterVec
	hedges     prometheus.Counter
	collectors []prometheus.Collector
}

func newMetrics(b *Bucket) *metrics {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: "walbridge_quorum_" + name, Help: help}, labels)
	}
	m := &metrics{
		appends: counter("appends_total", "Appends by result: committed, lost (no quorum) or canceled.", "result"),
		copies:  counter("abandoned_replicas_total", "Object replicas left missing or incomplete.", "zone", "reason"),
		closes:  counter("closes_total", "Object writers closed in the background.", "zone", "result"),
		reads:   counter("reads_total", "Bucket reads.", "zone", "result"),
		hedges: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "walbridge_quorum_hedged_reads_total",
			Help: "Reads sent to a second bucket because the first was slow.",
		}),
	}
	m.collectors = []prometheus.Collector{
		m.appends, m.copies, m.closes, m.reads, m.hedges,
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

// appended counts an append by its result.
func (m *metrics) appended(ctx context.Context, err error) {
	switch {
	case err == nil:
		m.appends.WithLabelValues("committed").Inc()
	case ctx.Err() != nil && errors.Is(err, ctx.Err()):
		m.appends.WithLabelValues("canceled").Inc()
	default:
		m.appends.WithLabelValues("lost").Inc()
	}
}

// zoneMetrics are the metrics of one zone.
type zoneMetrics struct {
	copies map[string]prometheus.Counter // by reason
	closes map[string]prometheus.Counter // by result
	reads  map[string]prometheus.Counter // by result
}

// The results of closes and reads.
const (
	resultOK       = "ok"
	resultError    = "error"
	resultTimeout  = "timeout"
	resultAbsent   = "absent"
	resultChecksum = "checksum"
	resultCanceled = "canceled"
	resultBusy     = "busy" // the zone was at its MaxOps limit
)

var results = []string{
	resultOK, resultError, resultTimeout, resultAbsent, resultChecksum, resultCanceled, resultBusy,
}

// ofZone returns the zone's metrics, all exposed from the start.
func (m *metrics) ofZone(z *zone) *zoneMetrics {
	curry := func(vec *prometheus.CounterVec, values ...string) map[string]prometheus.Counter {
		counters := make(map[string]prometheus.Counter, len(values))
		for _, value := range values {
			counters[value] = vec.WithLabelValues(z.name, value)
		}
		return counters
	}
	gauge := func(name, help string, value func(ZoneStatus) float64) {
		m.collectors = append(m.collectors, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "walbridge_quorum_" + name, Help: help, ConstLabels: prometheus.Labels{"zone": z.name},
		}, func() float64 { return value(z.status()) }))
	}
	gauge("breaker_open", "1 while the bucket's circuit breaker is open.", func(s ZoneStatus) float64 {
		if s.Down {
			return 1
		}
		return 0
	})
	gauge("straggler_bytes", "Memory held by straggler operations.",
		func(s ZoneStatus) float64 { return float64(s.StragglerBytes) })
	gauge("straggler_ops", "Bucket operations still running after their caller has returned.",
		func(s ZoneStatus) float64 { return float64(s.StragglerOps) })
	gauge("stuck_ops", "Bucket operations that timed out but have not returned.",
		func(s ZoneStatus) float64 { return float64(s.StuckOps) })
	return &zoneMetrics{
		copies: curry(m.copies, reasons...),
		closes: curry(m.closes, results...),
		reads:  curry(m.reads, results...),
	}
}

// abandoned counts an object that is missing or incomplete in the zone.
func (m *zoneMetrics) abandoned(reason string) { m.copies[reason].Inc() }

// closed counts the closing of a zone writer by its result.
func (m *zoneMetrics) closed(err error) { m.closes[resultOf(err)].Inc() }

// read counts a read of the zone by its result.
func (m *zoneMetrics) read(err error) { m.reads[resultOf(err)].Inc() }

func resultOf(err error) string {
	switch {
	case err == nil:
		return resultOK
	case errors.Is(err, errTimeout):
		return resultTimeout
	case errors.Is(err, backends.ErrNotFound), errors.Is(err, backends.ErrRange):
		return resultAbsent
	case errors.Is(err, backends.ErrChecksum):
		return resultChecksum
	case errors.Is(err, errBusy):
		return resultBusy
	case errors.Is(err, context.Canceled):
		return resultCanceled
	}
	return resultError
}
