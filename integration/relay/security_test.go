//go:build integration

package relay_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/testca"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// TestSecurityProtocols switches between relayed and direct fetches under each inter-broker security protocol.
func TestSecurityProtocols(t *testing.T) {
	ca := testca.New(t)
	protocols := map[string]fixture.Security{
		"SSL":                    {CA: ca},
		"SASL_SSL_SCRAM-SHA-512": {CA: ca, Mechanism: "SCRAM-SHA-512"},
	}
	if fixture.Soak() {
		protocols["PLAINTEXT"] = fixture.Security{}
		protocols["SASL_PLAINTEXT_PLAIN"] = fixture.Security{Mechanism: "PLAIN"}
		protocols["SASL_PLAINTEXT_SCRAM-SHA-256"] = fixture.Security{Mechanism: "SCRAM-SHA-256"}
		protocols["SASL_SSL_PLAIN"] = fixture.Security{CA: ca, Mechanism: "PLAIN"}
	}
	for _, name := range slices.Sorted(maps.Keys(protocols)) {
		t.Run(name, func(t *testing.T) {
			security := protocols[name]
			testRelaySwitch(t, security.Kafka(t), security.DaemonYAML(t, "broker"), func(c cluster, enabled bool) {
				require.NoError(t, c.Relay(t.Context(), enabled))
			})
		})
	}

	// The daemons' certificate is trusted, but its principal lacks the ClusterAction permission.
	t.Run("SSL_unauthorized_daemons", func(t *testing.T) {
		security := fixture.Security{CA: ca}
		brokers := security.Kafka(t)
		brokers.Properties["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
		brokers.Properties["super.users"] = "User:CN=broker;User:ANONYMOUS" // The controller listener is PLAINTEXT.
		testRelaySwitch(t, brokers, security.DaemonYAML(t, "daemon"), func(c cluster, enabled bool) {
			require.NoError(t, c.SetRelay(t.Context(), enabled))
			reason := map[bool]string{true: "ClusterAction", false: "relay.enable"}[enabled]
			for _, z := range c.Zones {
				c.awaitPeers(t, z, "fetches are direct because of "+reason, func(p *walbridgev1.RelayPeer) bool {
					return strings.Contains(p.GetFallbackReason(), reason)
				})
			}
		})
	})
}

func testRelaySwitch(t *testing.T, brokers kafka.Config, daemonYAML string, setRelay func(c cluster, enabled bool)) {
	brokers.Heap, brokers.Properties = "384m", withShortCooldown(brokers.Properties)
	if fixture.KafkaVersion() == kafka.Newest {
		brokers.Version = kafka.Mixed // The agent's TLS hooks vary by Kafka version, so also cover the oldest.
	}
	c := startCluster(t, testbed.Config{Zones: 2, RelayAll: true, Kafka: brokers, DaemonYAML: daemonYAML})
	require.NoError(t, c.CreateTopic(t.Context(), "events", 4, nil))
	w := c.produce(t, load.SteadyConfig{Topic: "events", Partitions: 4, Producers: 4, Rate: 200, Bytes: 1000})
	for _, enabled := range []bool{true, false, true} {
		setRelay(c, enabled)
		w.awaitAcks(t, 100)
		require.NoError(t, c.AwaitInSync(t.Context(), w.topic))
	}
	w.verify(t)
	require.NoError(t, w.Err())
}
