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
	clientDesc = prometheus.NewDesc("walbridge_client_bytes_total",
		"Record bytes of this broker's clients, by path: produced_cross_az, consumed_cross_az, consumed_avoided or unknown_zone.",
		[]string{"path"}, nil)
	failingDesc = prometheus.NewDesc("walbridge_relay_failing",
		"1 if failures caused cross-AZ replication in three of the last ten seconds, or a routing property is invalid.",
		nil, nil)
	agentDesc = prometheus.NewDesc("walbridge_relay_agent_connected",
		"1 if the broker's agent is connected. Without it, replication to and from the broker is direct and not counted.", nil, nil)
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

func (r *Relay) registerMetrics() {
	r.opts.Registerer.MustRegister(trafficCollector{r})
	auto := promauto.With(r.opts.Registerer)
	r.latency = auto.NewHistogramVec(prometheus.HistogramOpts{
		Name: "walbridge_relay_store_seconds", Help: "Latency of the relay's copies and fetches, by op: write or read.",
		Buckets: prometheus.ExponentialBucketsRange(0.0005, 1, 20),
	}, []string{"op"})
	r.authFailures = auto.NewCounter(prometheus.CounterOpts{
		Name: "walbridge_relay_read_authentication_failures_total",
		Help: "Fetches that failed because a bucket returned corrupt, modified or replaced records.",
	})
	r.savings.dollars = auto.NewGaugeVec(prometheus.GaugeOpts{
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
		recordBytesDesc, clientDesc, failingDesc, agentDesc, enabledDesc, replicatedDesc, crossAZDesc, directDesc,
	} {
		ch <- desc
	}
}

// Collect implements prometheus.Collector. Counters start at zero, because rate() ignores the first value of a series.
// Counters with a reason label therefore have no follower label: followers are not known in advance.
func (c trafficCollector) Collect(ch chan<- prometheus.Metric) {
	count := func(desc *prometheus.Desc, n float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, n, labels...)
	}
	o, value := c.observe(), map[bool]float64{true: 1}
	ch <- prometheus.MustNewConstMetric(failingDesc, prometheus.GaugeValue, value[c.traffic.isFailing.Load()])
	ch <- prometheus.MustNewConstMetric(agentDesc, prometheus.GaugeValue, value[o.AgentConnected])
	ch <- prometheus.MustNewConstMetric(enabledDesc, prometheus.GaugeValue, value[o.Enabled])
	for _, f := range o.Flows {
		count(replicatedDesc, float64(f.Replicated), strconv.Itoa(int(f.Follower)))
		count(crossAZDesc, float64(f.CrossAZ), strconv.Itoa(int(f.Follower)))
	}
	total := c.traffic.total()
	count(recordBytesDesc, float64(total.sum(pathStore)), string(pathStore), "")
	for _, reason := range health.Inline {
		count(recordBytesDesc, float64(total[counter{pathInline, reason}]), string(pathInline), string(reason))
	}
	for reason := range health.Reasons() {
		count(directDesc, float64(total[counter{pathDirect, reason}]), string(reason))
	}
	clients := c.clients.Load().GetTotal()
	count(clientDesc, clients.GetProducedCrossAz(), "produced_cross_az")
	count(clientDesc, clients.GetConsumedCrossAz(), "consumed_cross_az")
	count(clientDesc, clients.GetConsumedAvoided(), "consumed_avoided")
	count(clientDesc, clients.GetUnknownZone(), "unknown_zone")
}
