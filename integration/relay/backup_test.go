//go:build integration && release

package relay_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

// produceBulk starts an acks=1 load on a topic with one partition.
func (c cluster) produceBulk(t *testing.T, topic string, mbPerSecond int) workload {
	return c.produce(t, load.SteadyConfig{
		Topic: topic, Partitions: 1, Producers: 2, Rate: 100, Bytes: mbPerSecond * 10_000, Acks: kgo.LeaderAck(),
	})
}

// TestRelayWithBackup checks that the relay and the backup each store a topic that uses both.
func TestRelayWithBackup(t *testing.T) {
	c := startCluster(t, testbed.Config{Upload: "backed-up", Kafka: kafka.Config{Properties: map[string]string{relayKey: "true"}}})
	c.createTopic(t, "backed-up", 1, map[string]string{topicKey: "true"})
	w := c.produceBulk(t, "backed-up", 5)
	stored := c.countStoredBytes(t, "backed-up")
	fixture.Eventually(t, "followers read the topic from the buckets", func(context.Context) error {
		before := stored()
		w.awaitAcks(t, 100)
		read := stored() - before
		return fixture.ErrorUnless(read >= 8e6, "followers read %d bytes", read)
	})
	w.verify(t)
	require.NoError(t, upload.AwaitEnd(t.Context(), c.Zones[0].Daemon, c.Admin(), load.Partitions(1, "backed-up")))
	c.checkReplication(t)
}
