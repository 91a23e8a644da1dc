//go:build integration

package recovery_test

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
)

// TestStaticProperties makes mistakes in server.properties, and corrects them as the messages advise. The agent's
// StaticPropertiesTest has a wrong name, value and pattern for each feature, and checks the repository's examples.
func TestStaticProperties(t *testing.T) {
	const misspelled, bufferKey, relayTopicsKey = "walbridge.backup.sync.topic", "walbridge.backup.buffer.bytes", "walbridge.relay.topics"
	c := oneBroker.Get(t)
	selectSyncTopics(t, c) // A dynamic value from an earlier test would override the static one.
	zone := c.Zones[0]
	broker := zone.Broker
	require.NoError(t, broker.Stop(t.Context()))
	broker.Properties[misspelled] = "notes,order"
	broker.Properties[bufferKey] = "1048576"
	broker.Properties[relayTopicsKey] = "*-events"
	require.NoError(t, broker.Launch())
	fixture.Eventually(t, "the broker exits", func(context.Context) error {
		return fixture.ErrorUnless(broker.ExitErr() != nil, "it is running")
	})
	require.ErrorContains(t, broker.ExitErr(), "exit status 1")
	log := strings.TrimSpace(fixture.ReadFile(t, broker.LogFile()))
	lastLine := log[strings.LastIndex(log, "\n")+1:]
	t.Log(lastLine)
	require.Contains(t, lastLine, "Invalid value 1048576 for configuration "+bufferKey+": Value must be at least 4194304")
	require.Contains(t, lastLine, "Invalid value *-events for configuration "+relayTopicsKey)
	require.Regexp(t, "Unknown configuration "+misspelled+`\. .*The valid names are .*`+syncTopicsKey, lastLine)

	broker.Properties[syncTopicsKey] = "[" + broker.Properties[misspelled] + "]"
	broker.Properties["walbridge.subnets"] = "[127.0.0.0/8=zone-a,10.0.0.0/8=zone-b]" // As `walbridge zones` prints it.
	for _, name := range []string{misspelled, bufferKey, relayTopicsKey} {
		delete(broker.Properties, name)
	}
	require.NoError(t, broker.Start(t.Context()))

	// Valid settings can still miss their topics.
	require.NoError(t, c.CreateTopic(t.Context(), "notes", 1, map[string]string{"remote.wal.storage.enable": "true"}))
	status := []string{"status", "--target", zone.Daemon.Target()}
	t.Log(fixture.AwaitOutput(t, status, 0, syncTopicsKey+": notes\n", "no topic matches order in "+syncTopicsKey, "create the topic",
		"remote.wal.storage.enable has no effect, because the relay is off"))
	cluster := []string{"status", "--cluster", "--bootstrap-server", broker.Address()}
	t.Log(fixture.AwaitOutput(t, cluster, 0, "backing up", "a pattern in "+syncTopicsKey+" matches no topic (broker 1)"))
	createTopic(t, c, "order", 1)
	require.NotContains(t, fixture.AwaitOutput(t, status, 0, syncTopicsKey+": notes, order\n"), "no topic matches order")
	require.EqualValues(t, 1, daemonStatus(t, c).GetAgent().GetState().GetServingBrokers())
}
