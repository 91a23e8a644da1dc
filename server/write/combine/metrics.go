package combine

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct {
	frameBytes, frameUploads prometheus.Histogram
	appendSeconds            *prometheus.HistogramVec
	retries, failures        *prometheus.CounterVec
}

// newMetrics registers the package's metrics with reg, which may be nil.
func newMetrics(reg prometheus.Registerer, stats func() Stats) *metrics {
	auto := promauto.With(reg)
	gauge := func(name, help string, value func(Stats) int) {
		auto.NewGaugeFunc(prometheus.GaugeOpts{Name: "walbridge_combine_" + name, Help: help},
			func() float64 { return float64(value(stats())) })
	}
	gauge("writers_busy", "Writers that are appending a frame.", func(s Stats) int { return s.Busy })
	gauge("uploads_queued", "Upload requests waiting for a writer.", func(s Stats) int { return s.Queued })
	return &metrics{
		frameBytes: auto.NewHistogram(prometheus.HistogramOpts{
			Name: "walbridge_combine_frame_bytes", Help: "Size of a durable frame.",
			Buckets: prometheus.ExponentialBuckets(1<<10, 4, 9),
		}),
		frameUploads: auto.NewHistogram(prometheus.HistogramOpts{
			Name: "walbridge_combine_frame_uploads", Help: "Upload requests per durable frame.",
			Buckets: prometheus.ExponentialBuckets(1, 2, 9),
		}),
		appendSeconds: auto.NewHistogramVec(prometheus.HistogramOpts{
			Name: "walbridge_combine_append_seconds", Help: "Latency of one attempt to append a frame.",
			Buckets: []float64{.0005, .001, .002, .004, .006, .008, .01, .015, .02, .03, .05, .1, .25, .5, 1, 2.5, 5},
		}, []string{"result"}),
		retries: auto.NewCounterVec(prometheus.CounterOpts{
			Name: "walbridge_combine_retries_total", Help: "Failed attempts that were retried, by reason.",
		}, []string{"reason"}),
		failures: auto.NewCounterVec(prometheus.CounterOpts{
			Name: "walbridge_combine_frames_failed_total", Help: "Frames not known to be durable, by reason.",
		}, []string{"reason"}),
	}
}

func (m *metrics) append(took time.Duration, err error) {
	result := "ok"
	if err != nil {
		result = "error"
	}
	m.appendSeconds.WithLabelValues(result).Observe(took.Seconds())
}
