//go:build integration && release

package relay_test

import (
	"cmp"
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// TestKafkaUpgrade upgrades a cluster under a relayed acks=all load from the oldest supported Kafka to the newest: one
// broker at a time, and then metadata.version, which changes the Fetch version of open connections. After each step,
// every follower must read from the buckets. No produce request may fail, and no record may be lost or duplicated.
func TestKafkaUpgrade(t *testing.T) {
	const topic, partitions, rate = "events", 6, 200
	c := startCluster(t, testbed.Config{RelayAll: true, FreeRequests: true, Kafka: kafka.Config{
		Version: kafka.Versions()[0], Properties: map[string]string{relayKey: "true", "min.insync.replicas": "2"},
	}})
	require.NoError(t, c.CreateTopic(t.Context(), topic, partitions, nil))
	w := c.produce(t, load.SteadyConfig{
		Topic: topic, Partitions: partitions, Producers: 2, Rate: rate, Bytes: 4000, Pipelined: true,
	})
	awaitRelayed := func(step string) {
		require.NoError(t, c.AwaitInSync(t.Context(), topic), step)
		c.awaitStored(t, step)
		w.awaitAcks(t, rate)
		t.Logf("relayed %s; %d records acknowledged", step, w.Acked())
	}
	awaitRelayed("before the upgrade")
	for _, z := range c.Zones {
		require.NoError(t, z.Broker.Stop(t.Context()))
		z.Broker.Version = kafka.Newest
		require.NoError(t, z.Broker.Start(t.Context()))
		awaitRelayed("after the upgrade of " + z.Name)
	}
	c.upgradeMetadataVersion(t)
	awaitRelayed("after the upgrade of metadata.version")

	w.verify(t)
	require.NoError(t, w.Err())
	require.Empty(t, c.brokerLogLines(t, "Offset mismatch", "Unexpected error occurred", "ERROR io.walbridge"))
}

// upgradeMetadataVersion finalizes the highest metadata.version, and waits until all brokers have applied it.
func (c cluster) upgradeMetadataVersion(t *testing.T) {
	const feature, upgrade = "metadata.version", 1
	// levels returns the highest level that the brokers support, and the lowest that one of them has applied.
	levels := func(ctx context.Context) (supported, applied int16, err error) {
		brokers, err := c.Admin().ApiVersions(ctx)
		for _, b := range brokers {
			if b.Err != nil {
				return 0, 0, b.Err
			}
			for _, f := range b.Raw().SupportedFeatures {
				if f.Name == feature {
					supported = f.MaxVersion
				}
			}
			for _, f := range b.Raw().FinalizedFeatures {
				if f.Name == feature {
					applied = min(cmp.Or(applied, f.MaxVersionLevel), f.MaxVersionLevel)
				}
			}
		}
		return supported, applied, err
	}
	newest, old, err := levels(t.Context())
	require.NoError(t, err)
	require.Less(t, old, newest)
	results, err := c.Admin().UpdateFeatures(t.Context(), false,
		kadm.FeatureUpdate{Feature: feature, MaxVersionLevel: newest, UpgradeType: upgrade})
	require.NoError(t, cmp.Or(err, results.Error()))
	fixture.Eventually(t, "all brokers apply "+feature, func(ctx context.Context) error {
		_, applied, err := levels(ctx)
		return cmp.Or(err, fixture.ErrorUnless(applied == newest, "level %d, want %d", applied, newest))
	})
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
