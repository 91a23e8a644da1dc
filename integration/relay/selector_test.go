//go:build integration && release

package relay_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/disruption"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

// TestSelectorFailover checks that consumers use other zones while the broker in their own zone is down, and return to
// it afterwards. The brokers run the agent but no daemons.
func TestSelectorFailover(t *testing.T) {
	agent, err := upload.AgentOption()
	require.NoError(t, err)
	c := startCluster(t, testbed.Config{Namespaces: true, Stock: true, Kafka: kafka.Config{Options: []string{agent}}})
	c.configureBrokers(t, setting(subnetsKey, c.Subnets()))
	s := startSelectorScenario(t, c)
	s.enableSelector(t)
	require.NoError(t, checkLocality(t, s.consumers, 5*selectorRate))
	s.checkStatus(t)

	restart := c.inject(t, disruption.KillBroker, c.Zones[followerZone])
	s.producer.awaitAcks(t, 5*selectorRate)
	s.awaitConsumed(t, int64(s.producer.Acked()))

	require.NoError(t, restart(t.Context()))
	require.NoError(t, c.AwaitInSync(t.Context(), s.producer.topic))
	s.awaitLocal(t)
	s.verify(t)
}
