//go:build integration && release

package relay_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/gcs/gcstest"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// TestRelayOnRapid replicates a topic through fake GCS Rapid buckets, with the real SDK and the default latency target.
// TestRelayOnRapidInVirtualTime in server/relay bounds the slow writes and reads.
func TestRelayOnRapid(t *testing.T) {
	const (
		topic     = "rapid"
		followers = 2
	)
	zones := []string{"zone-a", "zone-b", "zone-c"}
	server, err := gcstest.Start(gcstest.Options{Zonal: zones, Latency: gcstest.Rapid})
	require.NoError(t, err)
	t.Cleanup(server.Stop)
	urls := map[string]string{}
	for _, zone := range zones {
		urls[zone] = "gs://" + zone + "?mode=zonal"
	}
	c := startCluster(t, testbed.Config{
		Buckets:      urls,
		Env:          []string{"STORAGE_EMULATOR_HOST_GRPC=" + server.Address()},
		FreeRequests: true,
		Kafka:        kafka.Config{Properties: map[string]string{relayKey: "true"}},
	})
	c.createTopic(t, topic, 1, map[string]string{topicKey: "true"})
	w := c.produceBulk(t, topic, 2)

	// The first records are direct, until the followers have switched routes.
	stored := c.countStoredBytes(t, topic)
	fixture.Eventually(t, "followers read the topic from the buckets", func(context.Context) error {
		return fixture.ErrorUnless(stored() >= 8e6, "followers read %d bytes", stored())
	})

	// The counter and the log's size lag each other by up to one report, which is 2.5 % of the measured records.
	c.awaitTrafficReport(t)
	stored = c.countStoredBytes(t, topic)
	initialSize := c.replicaSize(t, 1, topic)
	w.awaitAcks(t, 2000)
	c.awaitTrafficReport(t)
	relayed := stored()
	replicated := followers * (c.replicaSize(t, 1, topic) - initialSize)

	share := float64(relayed) / float64(replicated)
	t.Logf("%.1f %% of %d replicated bytes were relayed; %d of %d reads had no handle",
		100*share, replicated, server.Count(gcstest.Open), server.Count(gcstest.Read))
	require.GreaterOrEqual(t, share, 0.9, "the share of the topic's bytes that followers read from the buckets")
	w.verify(t)
	c.checkReplication(t)
}
