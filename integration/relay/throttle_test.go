//go:build integration

package relay_test

import (
	"context"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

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
