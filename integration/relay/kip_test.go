//go:build integration

package relay_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// TestKIPSettings configures the brokers with only the settings of KIP-1176, and the address of their daemons.
func TestKIPSettings(t *testing.T) {
	c := startCluster(t, testbed.Config{FreeRequests: true, Kafka: kafka.Config{Properties: map[string]string{
		"remote.log.wal.storage.system.enable":      "true",
		"remote.log.wal.storage.manager.class.name": "io.walbridge.shim.GrpcRemoteWalStorageManager",
	}}})
	leader := c.Zones[0]
	c.createTopic(t, "selected", 2, map[string]string{"remote.wal.storage.enable": "true"})
	c.createTopic(t, "unselected", 2, nil)
	// Each producer has several requests in flight.
	produce := func(topic string, acks kgo.Acks, recordBytes int) workload {
		return c.produce(t, load.SteadyConfig{
			Topic: topic, Partitions: 2, Rate: 100, Bytes: recordBytes, Pipelined: true, Acks: acks,
		})
	}
	// Requests with acks=1 are never pipelined, so any pipelined request would be one of the unselected topic.
	// The selected topic is the larger one, because the verdict is "working" only if half of all bytes use the buckets.
	selected := produce("selected", kgo.LeaderAck(), 7500)
	unselected := produce("unselected", kgo.AllISRAcks(), 2500)
	unselectedStored := c.countStoredBytes(t, "unselected")

	runStep(t, "selected topic", func(t *testing.T) {
		awaitRoute(t, leader, "selected", true, topicKey+"=true")
		// The route is decided before the storage manager exists, and a JVM that has just started misses upload deadlines.
		awaitStatus(t, leader, 0, "verdict working")
		require.GreaterOrEqual(t, c.measureStoredShare(t, selected, 1000), 0.9)
	})
	runStep(t, "unselected topic", func(t *testing.T) {
		require.Positive(t, unselected.Acked())
		require.Zero(t, unselectedStored())
		require.Zero(t, fixture.PipelinedRequests(t, leader.Broker))
		require.Equal(t, "not selected", findRoute(relayStatus(t, leader), "unselected").GetReason())
	})
	runStep(t, "topic switch", func(t *testing.T) {
		c.configureTopic(t, "selected", topicKey, "false")
		require.NoError(t, c.AwaitDirect(t.Context()))
		require.Zero(t, c.measureStoredShare(t, selected, 100))
		c.configureTopic(t, "selected", topicKey, "true")
		awaitRoute(t, leader, "selected", true, topicKey+"=true")
		require.Positive(t, c.measureStoredShare(t, selected, 100))
	})
	runStep(t, "broker switch", func(t *testing.T) {
		c.configureBrokers(t, setting(relayKey, "false"))
		for _, z := range c.Zones {
			awaitStatus(t, z, 0, "disabled: neither the relay")
		}
		require.NoError(t, c.AwaitDirect(t.Context()))
		fetched := fetchedBytes(t, c.Zones[1])
		selected.awaitAcks(t, 100)
		selected.awaitHighWatermark(t)
		require.Equal(t, fetched, fetchedBytes(t, c.Zones[1]))
		require.Zero(t, unselectedStored())
	})
	// This is the control: the same producer is relayed and pipelined once its topic is selected.
	runStep(t, "list of topics", func(t *testing.T) {
		c.configureTopic(t, "selected", topicKey, "false")
		c.configureBrokers(t, setting(relayKey, "true"), setting(topicsKey, ".*selected"))
		awaitRoute(t, leader, "unselected", true, "matches "+topicsKey)
		require.Positive(t, c.measureStoredShare(t, unselected, 200))
		require.Positive(t, fixture.PipelinedRequests(t, leader.Broker))
		require.False(t, findRoute(relayStatus(t, leader), "selected").GetRelayed(), "false overrides the list")
	})
	selected.verify(t)
	unselected.verify(t)
	c.checkReplication(t)
}

// measureStoredShare returns the fraction of the next records' bytes that the two followers read from a bucket. Broker 1
// must lead the topic, and another of its topics must be busy.
func (c cluster) measureStoredShare(t *testing.T, w workload, records int) float64 {
	// settle pauses the producer until the daemon has counted all of its records. The first report may predate that.
	settle := func() (resume func()) {
		resume = w.Pause()
		w.awaitHighWatermark(t)
		c.awaitTrafficReport(t)
		c.awaitTrafficReport(t)
		return resume
	}
	resume := settle()
	stored := c.countStoredBytes(t, w.topic)
	sizeBefore := c.replicaSize(t, 1, w.topic)
	resume()
	w.awaitAcks(t, records)
	defer settle()()
	share := float64(stored()) / float64(2*(c.replicaSize(t, 1, w.topic)-sizeBefore))
	t.Logf("%.1f %% of the replicated bytes of %s used the buckets", 100*share, w.topic)
	return share
}

// fetchedBytes returns the record bytes that a broker's followers have read from the storage manager.
func fetchedBytes(t *testing.T, z *testbed.Zone) int64 {
	t.Helper()
	var attributes struct{ FetchedBytes int64 }
	fixture.ReadMBean(t, z.Broker, "walbridge:type=Relay", &attributes)
	return attributes.FetchedBytes
}
