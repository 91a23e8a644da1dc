//go:build integration

package relay_test

import (
	"context"
	"maps"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/testca"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// TestClusterVariants runs the relay on clusters that Kafka accepts, without any setting for them. As behind a load
// balancer and NAT, all brokers advertise one host, and their connections come from another one.
func TestClusterVariants(t *testing.T) {
	t.Run("SSL, authorizer, eight fetchers", func(t *testing.T) {
		brokers := fixture.Security{CA: testca.New(t)}.Kafka(t)
		maps.Copy(brokers.Properties, map[string]string{
			"num.replica.fetchers":  "8",
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"super.users":           "User:ANONYMOUS;User:CN=broker", // The controller listener is PLAINTEXT.
		})
		startVariant(t, brokers).requireAllRelayed(t, 8)
	})
	t.Run("SASL_SSL, four connections per address", func(t *testing.T) {
		brokers := fixture.Security{CA: testca.New(t), Mechanism: "PLAIN"}.Kafka(t)
		// Each of two followers has a direct and a relayed fetcher.
		brokers.Properties["max.connections.per.ip.overrides"] = testbed.NATSource + ":4"
		startVariant(t, brokers).requireAllRelayed(t, 1)
	})
}

func startVariant(t *testing.T, brokers kafka.Config) cluster {
	brokers.Heap, brokers.Properties = "384m", withShortCooldown(brokers.Properties)
	return startCluster(t, testbed.Config{Kafka: brokers, NAT: true, RelayAll: true, FreeRequests: true})
}

// requireAllRelayed enables the relay under load, and checks that all fetchers of all brokers use the buckets.
func (c cluster) requireAllRelayed(t *testing.T, fetchers int) {
	partitions := fetchers * len(c.Zones) // One for each fetcher of each leader.
	require.NoError(t, c.CreateTopic(t.Context(), "events", partitions, nil))
	require.NoError(t, c.CreateTopic(t.Context(), "direct", 3, map[string]string{topicKey: "false"}))
	w := c.produce(t, load.SteadyConfig{Topic: "events", Partitions: partitions, Producers: 2, Rate: 50, Bytes: 4000})
	w.awaitAcks(t, 100)
	start := time.Now()
	require.NoError(t, c.SetRelay(t.Context(), true))
	for _, z := range c.Zones {
		c.awaitPeers(t, z, "all fetchers are relayed", func(p *walbridgev1.RelayPeer) bool {
			return int(p.GetFetchers()) == fetchers
		})
	}
	fixture.WallClockBound(t, "time until all fetchers are relayed", time.Since(start), 10*time.Second)
	c.awaitStored(t, "after enabling the relay")
	w.verify(t)
	require.NoError(t, w.Err())
	c.checkReplication(t)
}

// TestRollingInstall adds the agent to one broker after another under load, and removes it likewise, with the relay
// enabled throughout. Brokers with and without the agent lead and follow each other meanwhile.
func TestRollingInstall(t *testing.T) {
	var agent []string
	c := startCluster(t, testbed.Config{
		RelayAll: true, FreeRequests: true,
		Kafka: kafka.Config{Properties: map[string]string{relayKey: "true", "min.insync.replicas": "2"}},
		Prepare: func(z *testbed.Zone) error {
			agent, z.Broker.Options = z.Broker.Options, nil
			return nil
		},
	})
	require.NoError(t, c.CreateTopic(t.Context(), "events", 6, nil))
	w := c.produce(t, load.SteadyConfig{Topic: "events", Partitions: 6, Producers: 2, Rate: 200, Bytes: 4000, Pipelined: true})
	settle := func() {
		require.NoError(t, c.AwaitInSync(t.Context(), w.topic))
		w.awaitAcks(t, 400)
	}
	for _, z := range c.Zones {
		require.NoError(t, z.Broker.Stop(t.Context()))
		z.Broker.Options = agent
		require.NoError(t, z.Broker.Start(t.Context()))
		settle()
	}
	c.awaitStored(t, "after the installation")
	for _, z := range c.Zones {
		require.NoError(t, z.Uninstall(t.Context()))
		settle()
	}
	w.verify(t)
	require.NoError(t, w.Err())
	require.Empty(t, c.brokerLogLines(t, "Offset mismatch", "Unexpected error occurred", "ERROR io.walbridge"))
}

// TestReplicationThrottle checks that quotas and metrics count relayed records at their real size. As in stock Kafka,
// an in-sync follower that exceeds the leader's throttle, or its own, leaves nothing for a new replica.
func TestReplicationThrottle(t *testing.T) {
	const topic, backlog, limit = "throttled", "backlog", 500_000
	c := startCluster(t, testbed.Config{
		RelayAll: true, FreeRequests: true, Kafka: kafka.Config{Properties: map[string]string{relayKey: "true"}},
	})
	setRate := func(rate string) {
		for broker, key := range map[int32]string{1: "leader.replication.throttled.rate", 2: "follower.replication.throttled.rate"} {
			require.NoError(t, kafka.Configure(t.Context(), c.Admin(), []kadm.AlterConfig{setting(key, rate)}, broker))
		}
	}
	setRate(strconv.Itoa(limit))
	configs := map[string]string{"leader.replication.throttled.replicas": "*", "follower.replication.throttled.replicas": "*"}
	require.NoError(t, c.CreateTopicOn(t.Context(), topic, configs, []int32{1, 2}))
	require.NoError(t, c.CreateTopicOn(t.Context(), backlog, configs, []int32{3}))
	w := c.produceBulk(t, topic, 3)
	c.produceBulk(t, backlog, 1)
	stored := c.countStoredBytes(t, topic)
	awaitStored := func(bytes int) {
		fixture.Eventually(t, "the follower reads from a bucket", func(context.Context) error {
			return fixture.ErrorUnless(stored() >= bytes, "%d of %d bytes", stored(), bytes)
		})
	}
	awaitStored(40e6) // Earlier, direct traffic has left the quota's window of 11 s.
	require.NoError(t, c.StartReassignment(t.Context(), topic, func(int32) []int32 { return []int32{1, 2, 3} }))
	require.NoError(t, c.StartReassignment(t.Context(), backlog, func(int32) []int32 { return []int32{3, 2} }))
	awaitStored(60e6)
	require.Less(t, c.replicaSize(t, 3, topic), int64(2*limit), "bytes of the new replica, under the leader's throttle")
	require.Less(t, c.replicaSize(t, 2, backlog), int64(2*limit), "bytes of the new replica, under the follower's throttle")

	relayed := stored()
	bytesOut, err := strconv.Atoi(fixture.Run(t, "java", "-XX:TieredStopAtLevel=1", "testdata/MeterCount.java",
		strconv.Itoa(c.Zones[0].Broker.PID()), "kafka.server:type=BrokerTopicMetrics,name=ReplicationBytesOutPerSec"))
	require.NoError(t, err)
	require.GreaterOrEqual(t, bytesOut, relayed, "ReplicationBytesOutPerSec")

	setRate("")
	require.NoError(t, c.AwaitInSync(t.Context(), topic))
	require.NoError(t, c.AwaitInSync(t.Context(), backlog))
	w.verify(t)
	c.checkReplication(t)
}
