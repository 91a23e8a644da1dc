//go:build integration

package packaging_test

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

var (
	// configsCommand matches a call of kafka-configs.sh, or of the Kubernetes guide's wrapper, with its continuation lines.
	configsCommand = regexp.MustCompile(`(?m)^ *((?:kafka-configs\.sh|configure) --(?:.*\\\n)*.*)`)
	// inlineConfigsCommand matches a call in the prose, which configsCommand would miss.
	inlineConfigsCommand = regexp.MustCompile("`kafka-configs\\.sh\\s+--")
)

// configsPrelude is a script that defines what the commands use. Kafka's scripts are not on Maven Central. The setting has the form
// that `walbridge zones` prints.
const configsPrelude = `
kafka-configs.sh() { java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$KAFKA_CLASSPATH" org.apache.kafka.tools.ConfigCommand "$@"; }
configure() { kafka-configs.sh --bootstrap-server broker-1:9092 --alter --entity-type brokers --entity-default "$@"; }
setting='walbridge.subnets=[10.0.0.0/20=us-east-1a,10.0.16.0/20=us-east-1b]'
`

// TestDocumentedKafkaConfigs runs every kafka-configs.sh command of the documentation on a broker with the agent. The tool rejects a
// malformed list, and the agent rejects an unknown property or an invalid value.
func TestDocumentedKafkaConfigs(t *testing.T) {
	tools, err := artifact.KafkaTools(kafka.Newest)
	require.NoError(t, err)
	classPath := "KAFKA_CLASSPATH=" + tools

	cluster := fixture.Start(t, testbed.Config{Zones: 1, Kafka: kafka.Config{Version: kafka.Newest}})
	for _, topic := range []string{"clicks", "orders"} {
		require.NoError(t, cluster.CreateTopic(t.Context(), topic, 1, nil))
	}
	address := cluster.Zones[0].Broker.Address()

	pages := readDocs(t)
	hasRun := map[string]bool{}
	for _, path := range slices.Sorted(maps.Keys(pages)) {
		require.Empty(t, inlineConfigsCommand.FindString(pages[path]), "%s: put the command into a code block, so that it is tested", path)
		for _, match := range configsCommand.FindAllStringSubmatch(pages[path], -1) {
			command := match[1]
			if hasRun[command] {
				continue
			}
			hasRun[command] = true
			t.Run(path, func(t *testing.T) {
				runScript(t, t.TempDir(), strings.ReplaceAll(configsPrelude+command, "broker-1:9092", address), classPath)
			})
		}
	}
	require.NotEmpty(t, hasRun)
}
