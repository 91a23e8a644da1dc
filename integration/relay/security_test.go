//go:build integration

package relay_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/testca"
)

// TestSecurityProtocols switches between relayed and direct fetches under each inter-broker security protocol.
func TestSecurityProtocols(t *testing.T) {
	ca := testca.New(t)
	protocols := map[string]fixture.Security{
		"SSL":                    {CA: ca},
		"SASL_SSL_SCRAM-SHA-512": {CA: ca, Mechanism: "SCRAM-SHA-512"},
		"SASL_PLAINTEXT_PLAIN":   {Mechanism: "PLAIN"},
	}
	if fixture.Soak() {
		protocols["PLAINTEXT"] = fixture.Security{}
		protocols["SASL_PLAINTEXT_SCRAM-SHA-256"] = fixture.Security{Mechanism: "SCRAM-SHA-256"}
		protocols["SASL_SSL_PLAIN"] = fixture.Security{CA: ca, Mechanism: "PLAIN"}
	}
	for _, name := range slices.Sorted(maps.Keys(protocols)) {
		t.Run(name, func(t *testing.T) {
			testRelaySwitch(t, protocols[name].Kafka(t))
		})
	}
}

func testRelaySwitch(t *testing.T, brokers kafka.Config) {
	brokers.Heap, brokers.Properties = "384m", withShortCooldown(brokers.Properties)
	if fixture.KafkaVersion() == kafka.Newest {
		brokers.Version = kafka.Mixed // The agent's hooks vary by Kafka version, so also cover the oldest.
	}
	c := startCluster(t, testbed.Config{Zones: 2, RelayAll: true, FreeRequests: true, Kafka: brokers})
	require.NoError(t, c.CreateTopic(t.Context(), "events", 4, nil))
	w := c.produce(t, load.SteadyConfig{Topic: "events", Partitions: 4, Producers: 4, Rate: 200, Bytes: 1000})
	for _, enabled := range []bool{true, false, true} {
		require.NoError(t, c.Relay(t.Context(), enabled))
		if w.awaitAcks(t, 100); enabled {
			c.awaitStored(t, "with "+brokers.Protocol)
		}
		require.NoError(t, c.AwaitInSync(t.Context(), w.topic))
	}
	w.verify(t)
	require.NoError(t, w.Err())
}
