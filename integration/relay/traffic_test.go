//go:build integration

package relay_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// TestCrossAZTraffic compares the bytes on the cross-AZ links with the relay enabled and disabled. Every measured
// interval counts, including the traffic caused by fallbacks.
func TestCrossAZTraffic(t *testing.T) {
	var (
		partitions, bytesPerSecond = byTier(30, 500), byTier(500e3, 750e3) // per topic
		rounds, interval           = byTier(1, 3), byTier(10*time.Second, 12*time.Second)
		maxRatio                   = byTier(0.2, 0.05)
	)
	cfg := testbed.Config{
		Namespaces: true, Benchmark: fixture.Soak(), Kafka: kafka.Config{Heap: "1g"},
		RelayAll: true, FreeRequests: true, // The load is below the break-even volume.
	}
	if fixture.Soak() {
		t.Setenv("TMPDIR", testbed.TmpfsDir()) // Keeps disk write-back out of the latencies.
		// Fetching 1,000 partitions saturates two cores, and bucket requests would time out. The scale models 7.5 MB/s.
		cfg.TimeScale, cfg.Latency = 5, latency.Express.Scaled(5)
	}
	c := startCluster(t, cfg)
	workloads := map[workload]int{} // values are record sizes in bytes
	for _, l := range []load.SteadyConfig{
		{Topic: "acks-1", Acks: kgo.LeaderAck(), Bytes: 16 << 10},
		{Topic: "acks-all", Acks: kgo.AllISRAcks(), Bytes: 4 << 10},
	} {
		l.Partitions, l.Producers, l.Rate = partitions, 16, bytesPerSecond/float64(l.Bytes)
		require.NoError(t, c.CreateTopic(t.Context(), l.Topic, partitions, nil))
		workloads[c.produce(t, l)] = l.Bytes
	}

	type measurement struct {
		isRelayed                 bool
		crossAZ, inline, produced float64
		latencies                 map[string][]time.Duration
	}
	direct, relayed := &measurement{}, &measurement{isRelayed: true}
	order := []*measurement{relayed, direct}
	for _, m := range order {
		m.latencies = map[string][]time.Duration{}
		require.NoError(t, c.Relay(t.Context(), m.isRelayed))
		time.Sleep(byTier(2*time.Second, 40*time.Second)) // JVM warm-up.
	}
	// snapshot reads the counters while no record is in flight, so that the intervals contain whole records.
	snapshot := func() (now time.Time, crossAZ int64, inline uint64) {
		for w := range workloads {
			defer w.Pause()()
		}
		for w := range workloads {
			w.awaitHighWatermark(t)
		}
		now, crossAZ = time.Now(), c.CrossAZBytes()
		for _, z := range c.Zones {
			for _, peer := range relayStatus(t, z).GetPeers() {
				for _, n := range peer.GetInlineBytes() {
					inline += n
				}
			}
		}
		return now, crossAZ, inline
	}
	for range rounds {
		slices.Reverse(order) // Alternate the order so that drift affects both modes equally.
		for _, m := range order {
			require.NoError(t, c.Relay(t.Context(), m.isRelayed))
			time.Sleep(2 * time.Second) // Wait for the new fetch sessions.
			start, before, inlineBefore := snapshot()
			time.Sleep(interval)
			end, after, inlineAfter := snapshot()
			m.crossAZ += float64(after - before)
			m.inline += float64(inlineAfter - inlineBefore)
			for w, size := range workloads {
				acks := slices.DeleteFunc(w.Acks(start), func(ack load.Ack) bool { return ack.At.After(end) })
				require.NotEmpty(t, acks, "acknowledgements of %s", w.topic)
				m.produced += float64(len(acks) * size)
				for _, ack := range acks {
					m.latencies[w.topic] = append(m.latencies[w.topic], ack.Latency)
				}
			}
		}
	}
	for w := range workloads {
		w.verify(t)
	}
	c.checkReplication(t)

	for _, m := range order {
		t.Logf("relayed=%t: %.3f cross-AZ bytes per produced byte, of which %.3f are inline records",
			m.isRelayed, m.crossAZ/m.produced, m.inline/m.produced)
		for topic, l := range m.latencies {
			slices.Sort(l)
			t.Logf("relayed=%t: %s latency p50 %v, p99 %v", m.isRelayed, topic, l[len(l)/2], l[len(l)*99/100])
		}
	}
	ratio := (relayed.crossAZ / relayed.produced) / (direct.crossAZ / direct.produced)
	t.Attr("cross_az_ratio", fmt.Sprintf("%.3f", ratio))
	assert.GreaterOrEqual(t, direct.crossAZ/direct.produced, 2.0, "direct replication sends each byte to two zones")
	assert.LessOrEqual(t, ratio, maxRatio, "remaining share of the cross-AZ traffic")
}
