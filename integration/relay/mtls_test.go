//go:build integration && release

package relay_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/testca"
)

// TestMutualTLS relays a topic between two brokers that authenticate each other with mTLS. The authorizer knows the brokers
// only by the subject of their certificate.
func TestMutualTLS(t *testing.T) {
	const topic = "orders"
	brokers := fixture.Security{CA: testca.New(t)}.Kafka(t)
	brokers.Properties["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	brokers.Properties["super.users"] = "User:CN=broker;User:ANONYMOUS" // The controller listener is PLAINTEXT.
	brokers.Properties[relayKey] = "true"
	c := startCluster(t, testbed.Config{Zones: 2, FreeRequests: true, Kafka: brokers})
	require.NoError(t, c.CreateTopicOn(t.Context(), topic, map[string]string{topicKey: "true"}, []int32{1, 2}))
	w := c.produce(t, load.SteadyConfig{Topic: topic, Partitions: 1, Producers: 4, Rate: 40, Bytes: 10_000})

	stored := c.countStoredBytes(t, topic)
	fixture.Eventually(t, "the follower reads from a bucket", func(context.Context) error {
		return fixture.ErrorUnless(stored() >= 2<<20, "%d bytes", stored())
	})
	w.verify(t)
	require.NoError(t, w.Err())

	// This topic is the only one, so the metric counts its log once, plus the records that a fallback fetches again.
	t.Run("ReplicationBytesOutPerSec counts relayed records", func(t *testing.T) {
		var meter struct{ Count int64 }
		fixture.ReadMBean(t, c.Zones[0].Broker, "kafka.server:type=BrokerTopicMetrics,name=ReplicationBytesOutPerSec", &meter)
		replicated := c.replicaSize(t, 2, topic)
		relayed := int64(stored())
		t.Logf("the metric counted %d bytes; the follower appended %d, and read %d of them from a bucket", meter.Count, replicated, relayed)
		require.GreaterOrEqual(t, meter.Count, replicated)
		require.Less(t, meter.Count, replicated+relayed, "the metric counts relayed records twice")
	})
	c.checkReplication(t)
}
