package relay

import (
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/walbridge/walbridge/server/relay/health"
)

var (
	recordBytesDesc = prometheus.NewDesc("walbridge_relay_record_bytes_total",
		"Record bytes sent to followers on the relayed route, by path (store or inline) and, if inline, by reason.",
		[]string{"path", "reason"}, nil)
	latencyDesc = prometheus.NewDesc("walbridge_relay_store_seconds",
		"Latency of the relay's copies and fetches, by op: write or read.", []string{"op"}, nil)
	readsDesc = prometheus.NewDesc("walbridge_relay_reads_total",
		"Successful bucket reads of other leaders' batches (ok), and fetches with a failed read (failed).",
		[]string{"result"}, nil)
	readAuthFailuresDesc = prometheus.NewDesc("walbridge_relay_read_authentication_failures_total",
		"Fetches that failed because a bucket returned corrupt, modified or replaced records.", nil, nil)

	failingDesc = prometheus.NewDesc("walbridge_relay_failing",
		"1 if failures caused cross-AZ replication in three of the last ten seconds, or a routing property is invalid.",
		nil, nil)
	agentDesc = prometheus.NewDesc("walbridge_relay_agent_connected",
		"1 if the broker's agent is connected. Without it, replication to and from the broker is direct and not counted.", nil, nil)
	replicatedDesc = prometheus.NewDesc("walbridge_relay_replicated_bytes_total",
		"Record bytes that a follower in another rack fetched from this broker, on any route.", []string{"follower"}, nil)
	crossAZDesc = prometheus.NewDesc("walbridge_relay_cross_az_bytes_total",
		"Bytes that crossed AZs for a follower's fetches from this broker: direct and inline records, and pointers.",
		[]string{"follower"}, nil)
	directDesc = prometheus.NewDesc("walbridge_relay_direct_bytes_total",
		"Record bytes that followers in other racks fetched directly from this broker, by reason.",
		[]string{"reason"}, nil)
)

// Describe implements prometheus.Collector.
func (s *stats) Describe(ch chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{recordBytesDesc, latencyDesc, readsDesc, readAuthFailuresDesc} {
		ch <- desc
	}
}

// Collect implements prometheus.Collector. Counters start at zero, because rate() ignores the first value of a series.
// Counters with a reason label therefore have no peer label: peers are not known in advance.
func (s *stats) Collect(ch chan<- prometheus.Metric) {
	counter := func(desc *prometheus.Desc, n uint64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, float64(n), labels...)
	}
	total := peerStats{inlineBytes: map[string]uint64{}}
	for _, p := range s.snapshot() {
		total.storedBytes += p.storedBytes
		for reason, n := range p.inlineBytes {
			total.inlineBytes[reason] += n
		}
		total.reads.requests += p.reads.requests
		total.readFailures += p.readFailures
		total.readLatency.merge(p.readLatency)
	}
	counter(recordBytesDesc, total.storedBytes, "store", "")
	for _, reason := range health.Inline {
		counter(recordBytesDesc, total.inlineBytes[string(reason)], "inline", string(reason))
	}
	counter(readsDesc, total.reads.requests, "ok")
	counter(readsDesc, total.readFailures, "failed")
	counter(readAuthFailuresDesc, s.readAuthFailures.Load())
	writes := s.writes()
	writes.collect(ch, "write")
	total.readLatency.collect(ch, "read")
}

// trafficCollector exports the traffic counters and the health that `walbridge status` reports.
type trafficCollector struct{ *Relay }

// Describe implements prometheus.Collector.
func (trafficCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{failingDesc, agentDesc, replicatedDesc, crossAZDesc, directDesc} {
		ch <- desc
	}
}

// Collect implements prometheus.Collector.
func (c trafficCollector) Collect(ch chan<- prometheus.Metric) {
	value := map[bool]float64{true: 1}
	ch <- prometheus.MustNewConstMetric(failingDesc, prometheus.GaugeValue, value[c.traffic.isFailing.Load()])
	ch <- prometheus.MustNewConstMetric(agentDesc, prometheus.GaugeValue, value[c.metadata.Load() != nil])
	c.traffic.mu.Lock()
	defer c.traffic.mu.Unlock()
	for id, f := range c.traffic.flows {
		follower := strconv.Itoa(int(id))
		ch <- prometheus.MustNewConstMetric(replicatedDesc, prometheus.CounterValue, float64(f.Replicated), follower)
		ch <- prometheus.MustNewConstMetric(crossAZDesc, prometheus.CounterValue, float64(f.CrossAZ), follower)
	}
	for reason := range health.Reasons() {
		var n uint64
		for _, f := range c.traffic.flows {
			n += f.directBytes[reason]
		}
		ch <- prometheus.MustNewConstMetric(directDesc, prometheus.CounterValue, float64(n), string(reason))
	}
}

const latencyBuckets = 20

// latencyBounds holds the histogram's upper bounds in seconds.
var latencyBounds = prometheus.ExponentialBucketsRange(0.0005, 1, latencyBuckets)

// histogram is a mergeable latency histogram. The status reports the mean for each peer; the Prometheus metric
// merges the histograms of all peers.
type histogram struct {
	count   uint64
	sum     time.Duration
	buckets [latencyBuckets + 1]uint64 // not cumulative; the last one is +Inf
}

func (h *histogram) observe(d time.Duration) {
	i, _ := slices.BinarySearch(latencyBounds, d.Seconds())
	h.buckets[i]++
	h.count++
	h.sum += d
}

func (h *histogram) merge(other histogram) {
	for i, n := range other.buckets {
		h.buckets[i] += n
	}
	h.count += other.count
	h.sum += other.sum
}

func (h *histogram) mean() time.Duration { return h.sum / time.Duration(max(h.count, 1)) }

func (h *histogram) collect(ch chan<- prometheus.Metric, op string) {
	if h.count == 0 {
		return
	}
	cumulative, n := map[float64]uint64{}, uint64(0)
	for i, bound := range latencyBounds {
		n += h.buckets[i]
		cumulative[bound] = n
	}
	ch <- prometheus.MustNewConstHistogram(latencyDesc, h.count, h.sum.Seconds(), cumulative, op)
}
