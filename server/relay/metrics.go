package relay

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/walbridge/walbridge/server/relay/health"
)

var (
	recordBytesDesc = prometheus.NewDesc("walbridge_relay_record_bytes_total",
		"Record bytes sent to followers on the relayed route, by path (store or inline) and, if inline, by reason.",
		[]string{"path", "reason"}, nil)
	failingDesc = prometheus.NewDesc("walbridge_relay_failing",
		"1 if failures caused cross-AZ replication in three of the last ten seconds, or a routing property is invalid.",
		nil, nil)
	enabledDesc = prometheus.NewDesc("walbridge_relay_enabled",
		"1 if the broker has the relay enabled. Otherwise the replication from this broker is direct and not counted.", nil, nil)
	replicatedDesc = prometheus.NewDesc("walbridge_relay_replicated_bytes_total",
		"Record bytes that a follower in another rack fetched from this broker, on any route.", []string{"follower"}, nil)
	crossAZDesc = prometheus.NewDesc("walbridge_relay_cross_az_bytes_total",
		"Bytes that crossed AZs for a follower's fetches from this broker: direct and inline records, and pointers.",
		[]string{"follower"}, nil)
	directDesc = prometheus.NewDesc("walbridge_relay_direct_bytes_total",
		"Record bytes that followers in other racks fetched directly from this broker, by reason.",
		[]string{"reason"}, nil)
)

// registerMetrics registers all metrics except those of the writers, which the store registers when it starts.
func (r *Relay) registerMetrics() {
	r.opts.Registerer.MustRegister(trafficCollector{r})
	factory := promauto.With(r.opts.Registerer)
	r.storeSeconds = factory.NewHistogramVec(prometheus.HistogramOpts{
		Name:    "walbridge_relay_store_seconds",
		Help:    "Latency of the relay's copies and fetches, by op: write or read.",
		Buckets: prometheus.ExponentialBucketsRange(0.0005, 1, 20),
	}, []string{"op"})
	r.authFailures = factory.NewCounter(prometheus.CounterOpts{
		Name: "walbridge_relay_read_authentication_failures_total",
		Help: "Fetches that failed because a bucket returned corrupt, modified or replaced records.",
	})
	r.savings.dollars = factory.NewGaugeVec(prometheus.GaugeOpts{
		Name: "walbridge_relay_saved_dollars_per_hour",
		Help: "Net savings rate over the last minute. In all AWS regions, it assumes the bucket prices of us-east-1. " +
			"Absent if a price is unknown; see relay.prices.",
	}, nil)
}

// trafficCollector exports the traffic counters and the health that `walbridge status` reports.
type trafficCollector struct{ *Relay }

// Describe implements prometheus.Collector.
func (trafficCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{
		recordBytesDesc, failingDesc, enabledDesc, replicatedDesc, crossAZDesc, directDesc,
	} {
		ch <- desc
	}
}

// Collect implements prometheus.Collector.
//
// Every reason's counter is exported from the start, with the value zero, because rate() ignores the first value of a
// series. Those counters have no follower label, because the followers are not known at the start.
func (c trafficCollector) Collect(ch chan<- prometheus.Metric) {
	count := func(desc *prometheus.Desc, value float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, value, labels...)
	}
	observation := c.observe()
	ch <- booleanGauge(failingDesc, c.traffic.isFailing.Load())
	ch <- booleanGauge(enabledDesc, observation.Enabled)
	for _, f := range observation.Flows {
		follower := strconv.Itoa(int(f.Follower))
		count(replicatedDesc, float64(f.Replicated), follower)
		count(crossAZDesc, float64(f.CrossAZ), follower)
	}

	total := c.traffic.total()
	count(recordBytesDesc, float64(total.sum(pathStore)), string(pathStore), "")
	for _, reason := range health.Inline {
		bytes := total[counterKey{path: pathInline, reason: reason}]
		count(recordBytesDesc, float64(bytes), string(pathInline), string(reason))
	}
	for reason := range health.Reasons() {
		bytes := total[counterKey{path: pathDirect, reason: reason}]
		count(directDesc, float64(bytes), string(reason))
	}
}

func booleanGauge(desc *prometheus.Desc, isSet bool) prometheus.Metric {
	value := 0.0
	if isSet {
		value = 1
	}
	return prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value)
}
