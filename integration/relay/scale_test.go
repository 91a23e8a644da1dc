//go:build integration && release

package relay_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/disruption"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/scale"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// TestTwelveBrokers runs twelve brokers in three zones, slowed down by a factor of 40, and compares their requests with
// the simulation's. The topic has Kafka's own placement.
func TestTwelveBrokers(t *testing.T) {
	const timeScale, topic = 40, "events"
	w := scale.Workload{Brokers: 12, Rate: 8e6, Partitions: 20, BatchSize: 16_000, Duration: 20 * time.Second}
	simulated := scale.Simulate(t, scale.Scenario{Workload: w}).Between(1, 20)

	c := startCluster(t, testbed.Config{
		Brokers: w.Brokers, TimeScale: timeScale, Latency: latency.Express.Scaled(timeScale), RelayAll: true, NoProxies: true,
		Kafka: kafka.Config{Properties: map[string]string{"min.insync.replicas": "2", "broker.session.timeout.ms": "18000"}},
	})
	_, err := c.Admin().CreateTopic(t.Context(), int32(w.Brokers*w.Partitions), 3, nil, topic)
	require.NoError(t, err)
	require.NoError(t, c.AwaitInSync(t.Context(), topic))
	require.NoError(t, c.SetRelay(t.Context(), true))
	producer := c.produce(t, load.SteadyConfig{
		Topic: topic, Partitions: w.Brokers * w.Partitions, Producers: 6, Bytes: w.BatchSize, Poisson: true, Scatter: true,
		Pipelined: true, Rate: float64(w.Brokers) * w.Rate / timeScale / float64(w.BatchSize),
		Client: append(c.Client(), kgo.ProducerLinger(0)),
	})

	// measure returns the share of the replicated bytes that used a bucket, and the requests per produced MB.
	measure := func(d time.Duration) (share, writes, reads float64) {
		add := func(sign float64) (produced float64) {
			for _, z := range c.Zones {
				for _, p := range relayStatus(t, z).GetPeers() {
					share += sign * float64(p.GetStoredBytes())
				}
			}
			for _, b := range c.Buckets {
				writes, reads = writes+sign*float64(b.Calls(s3test.PutObject)), reads+sign*float64(b.Calls(s3test.GetObject))
			}
			return sign * float64(producer.Acked()) * float64(w.BatchSize)
		}
		produced := add(-1)
		time.Sleep(d)
		produced += add(1)
		return share / produced / 2, writes / produced * 1e6, reads / produced * 1e6
	}
	requireRelayed := func(phase string) (writes, reads float64) {
		require.NoError(t, c.AwaitInSync(t.Context(), topic))
		fixture.Eventually(t, "the relay works "+phase, func(context.Context) error {
			share, _, _ := measure(5 * time.Second)
			return fixture.ErrorUnless(share >= 0.9, "%.0f %% through a bucket", 100*share)
		})
		share, writes, reads := measure(30 * time.Second)
		t.Logf("%s: %.1f %% through a bucket, %.2f PUTs and %.1f GETs per MB", phase, 100*share, writes, reads)
		assert.GreaterOrEqual(t, share, 0.9, phase)
		return writes, reads
	}

	writes, reads := requireRelayed("at the start")
	mb := simulated.Records / 2e6
	t.Logf("simulated: %.2f PUTs and %.1f GETs per MB", simulated.Writes/mb, simulated.Reads/mb)
	assert.InEpsilon(t, simulated.Writes/mb, writes, 0.2, "PUTs per MB")
	assert.InEpsilon(t, simulated.Reads/mb, reads, 0.2, "GETs per MB")

	repair := c.inject(t, disruption.FailBucket("", s3test.Reset), c.Zones[0])
	requireRelayed("while a bucket is down")
	require.NoError(t, repair(t.Context()))

	for _, z := range c.Zones {
		startBroker := c.inject(t, disruption.StopBroker, z)
		startDaemon := c.inject(t, disruption.StopDaemon, z)
		require.NoError(t, startDaemon(t.Context()))
		require.NoError(t, startBroker(t.Context()))
		require.NoError(t, c.AwaitInSync(t.Context(), topic), "after the restart of broker %d", z.Broker.ID)
	}
	requireRelayed("after a rolling restart")
	producer.verify(t)
}
