//go:build integration && release

package relay_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/integration/harness/disruption"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// backlog is the number of records that each producer may have pending. Five requests per broker take only a part of them.
const backlog = 60

// TestElectionsUnderBacklog changes leaders while each producer has five requests in flight, and more records behind them.
// No send may fail, and every record must be in the log once.
func TestElectionsUnderBacklog(t *testing.T) {
	c := startCluster(t, testbed.Config{
		NoProxies: true, FreeRequests: true, Latency: latency.Standard,
		Kafka: kafka.Config{Properties: withShortCooldown(map[string]string{
			relayKey: "true", topicsKey: "relayed-.*", "walbridge.backup.sync.topics": "sync-.*", "min.insync.replicas": "2",
		})},
	})
	// A partition has the replicas rotatedReplicas(rotations[partition]).
	rotations := []int32{0, 0, 0}
	var workloads []workload
	for _, prefix := range []string{"sync-", "relayed-"} {
		workloads = append(workloads, c.startBacklogs(t, prefix, len(rotations))...)
	}
	awaitProducers := func() {
		for _, w := range workloads {
			w.awaitAcks(t, backlog)
			require.NoError(t, w.Err())
		}
	}
	awaitProducers()
	for _, topic := range []string{"relayed-java", "relayed-librdkafka", "relayed-franz-go"} {
		c.awaitFullyRelayed(t, topic)
	}
	require.Positive(t, fixture.PipelinedRequests(t, c.Zones[leaderZone].Broker))

	// Each election moves one partition of each topic. Its old leader usually keeps another, for which the same requests wait.
	start := time.Now()
	for election := range 20 {
		rotations[election%len(rotations)]++
		for _, w := range workloads {
			require.NoError(t, c.ReassignEach(t.Context(), w.topic, func(partition int32) []int32 { return rotatedReplicas(rotations[partition]) }))
		}
		awaitProducers()
	}
	for _, z := range c.Zones {
		restart := c.inject(t, disruption.StopBroker, z)
		awaitProducers()
		require.NoError(t, restart(t.Context()))
		for _, w := range workloads {
			require.NoError(t, c.AwaitInSync(t.Context(), w.topic))
		}
		awaitProducers()
	}

	for _, w := range workloads {
		w.stop(t)
		t.Logf("%s: %d records, highest latency %v", w.topic, w.Acked(), w.MaxLatency(start).Round(time.Millisecond))
	}
	for _, w := range workloads {
		require.NoError(t, w.Err())
		w.verify(t)
	}
}

// startBacklogs starts a producer of each library on a new topic, whose name is the prefix and the library.
func (c cluster) startBacklogs(t *testing.T, prefix string, partitions int) []workload {
	start := func(name string, recordBytes int, client library) workload {
		cfg := load.SteadyConfig{Topic: prefix + name, Partitions: partitions, Rate: 200, Bytes: recordBytes, Backlog: backlog}
		return c.produceWith(t, client, cfg)
	}
	program := func(file string, settings ...string) library {
		return func(t *testing.T, c cluster, cfg *load.SteadyConfig) {
			cfg.Program = c.clientProgram(t, cfg.Topic, file, cfg.Topic, settings...)
		}
	}
	return []workload{
		start("java", 9000, program("Produce.java")), // Each record takes one of its batches of 16 KB.
		start("librdkafka", 1000, program("produce.py", "enable.idempotence=true")),
		start("franz-go", 1000, franzGoClient),
	}
}
