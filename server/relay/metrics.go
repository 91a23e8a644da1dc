package relay

import (
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/relay/health"
)

var (
	recordBytesDesc = prometheus.NewDesc("walbridge_relay_record_bytes_total",
		"Record bytes sent to followers, by path (store or inline) and, if inline, by reason.",
		[]string{"path", "reason"}, nil)
	wireBytesDesc = prometheus.NewDesc("walbridge_relay_wire_bytes_total",
		"Cross-AZ bytes sent to and received from a follower's daemon.", []string{"follower"}, nil)
	latencyDesc = prometheus.NewDesc("walbridge_relay_store_seconds",
		"Latency that object storage added to a Fetch response, by op: write or read.", []string{"op"}, nil)
	readsDesc = prometheus.NewDesc("walbridge_relay_reads_total",
		"Successful bucket reads of other leaders' batches (ok), and responses with a failed read (failed).",
		[]string{"result"}, nil)
	readAuthFailuresDesc = prometheus.NewDesc("walbridge_relay_read_authentication_failures_total",
		"Responses that were resent inline because a bucket returned corrupt, modified or replaced records.", nil, nil)

	failingDesc = prometheus.NewDesc("walbridge_relay_failing",
		"1 if failures caused cross-AZ replication in three of the last ten seconds, or a routing property is invalid.",
		nil, nil)
	agentDesc = prometheus.NewDesc("walbridge_relay_agent_connected",
		"1 if the broker's agent is connected. Without it, the broker's fetches are direct and not counted.", nil, nil)
	replicatedDesc = prometheus.NewDesc("walbridge_relay_replicated_bytes_total",
		"Record bytes that this broker fetched from a leader in another rack, on any route.", []string{"leader"}, nil)
	crossAZDesc = prometheus.NewDesc("walbridge_relay_cross_az_bytes_total",
		"Bytes that crossed AZs for this broker's replica fetches: direct records, and the traffic between the daemons.",
		[]string{"leader"}, nil)
	directDesc = prometheus.NewDesc("walbridge_relay_direct_bytes_total",
		"Record bytes that this broker fetched directly from leaders in other racks, by reason.",
		[]string{"reason"}, nil)
)

// Describe implements prometheus.Collector.
func (s *stats) Describe(ch chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{recordBytesDesc, wireBytesDesc, latencyDesc, readsDesc} {
		ch <- desc
	}
	ch <- readAuthFailuresDesc
}

// Collect implements prometheus.Collector. Counters start at zero, because rate() ignores the first value of a series.
// Counters with a reason label therefore have no peer label: peers are not known in advance.
func (s *stats) Collect(ch chan<- prometheus.Metric) {
	counter := func(desc *prometheus.Desc, n uint64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, float64(n), labels...)
	}
	total := peerStats{inlineBytes: map[string]uint64{}}
	for id, p := range s.snapshot() {
		counter(wireBytesDesc, uint64(p.wireBytes), strconv.Itoa(int(id)))
		total.storedBytes += max(p.storedBytes, p.storedPeak)
		for reason, n := range p.inlineBytes {
			total.inlineBytes[reason] += n
		}
		total.reads.requests += p.reads.requests
		total.readFailures += p.readFailures
		total.writeLatency.merge(p.writeLatency)
		total.readLatency.merge(p.readLatency)
	}
	counter(recordBytesDesc, uint64(total.storedBytes), "store", "")
	for _, reason := range batchstore.Reasons {
		counter(recordBytesDesc, total.inlineBytes[string(reason)], "inline", string(reason))
	}
	counter(readsDesc, total.reads.requests, "ok")
	counter(readsDesc, total.readFailures, "failed")
	counter(readAuthFailuresDesc, s.readAuthFailures.Load())
	total.writeLatency.collect(ch, "write")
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
	for id, f := range c.traffic.inbound {
		leader := strconv.Itoa(int(id))
		ch <- prometheus.MustNewConstMetric(replicatedDesc, prometheus.CounterValue, float64(f.Replicated), leader)
		ch <- prometheus.MustNewConstMetric(crossAZDesc, prometheus.CounterValue, float64(f.CrossAZ), leader)
	}
	for reason := range health.Reasons() {
		var n uint64
		for _, f := range c.traffic.inbound {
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
