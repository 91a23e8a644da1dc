package combine

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct{ appendSeconds *prometheus.HistogramVec }

// newMetrics registers the package's metrics with reg, which may be nil.
func newMetrics(reg prometheus.Registerer) *metrics {
	return &metrics{promauto.With(reg).NewHistogramVec(prometheus.HistogramOpts{
		Name: "walbridge_combine_append_seconds", Help: "Latency of one attempt to append a frame.",
		Buckets: []float64{.0005, .001, .002, .004, .006, .008, .01, .015, .02, .03, .05, .1, .25, .5, 1, 2.5, 5},
	}, []string{"result"})}
}

func (m *metrics) append(took time.Duration, err error) {
	result := "ok"
	if err != nil {
		result = "error"
	}
	m.appendSeconds.WithLabelValues(result).Observe(took.Seconds())
}
