package appender

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Label values for WithLabels.
const (
	// Relayed and Backup are the kinds of data.
	Relayed = "relayed"
	Backup  = "backup"
	// AllZones is the zone of the backup, which writes to a quorum of buckets. Prometheus omits an empty label.
	AllZones = ""
)

// WithLabels returns the Registerer for one pool of objects and for its Appenders. A daemon has several pools, and the
// labels kind and zone tell their metrics apart. If reg is nil, the result registers nothing.
func WithLabels(reg prometheus.Registerer, kind, zone string) prometheus.Registerer {
	return prometheus.WrapRegistererWith(prometheus.Labels{"kind": kind, "zone": zone}, reg)
}

// Metrics measures appends. It is safe for concurrent use.
type Metrics struct{ appendSeconds *prometheus.HistogramVec }

// NewMetrics registers the package's metrics with reg, which may be nil.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	appendSeconds := promauto.With(reg).NewHistogramVec(prometheus.HistogramOpts{
		Name:    "walbridge_combine_append_seconds",
		Help:    "Latency of one attempt to append a frame.",
		Buckets: []float64{.0005, .001, .002, .004, .006, .008, .01, .015, .02, .03, .05, .1, .25, .5, 1, 2.5, 5},
	}, []string{"result"})
	return &Metrics{appendSeconds: appendSeconds}
}

func (m *Metrics) observeAppend(took time.Duration, err error) {
	result := "ok"
	if err != nil {
		result = "error"
	}
	m.appendSeconds.WithLabelValues(result).Observe(took.Seconds())
}
