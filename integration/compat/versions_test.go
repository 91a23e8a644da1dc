//go:build integration && release

package compat_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/upload"
	"github.com/walbridge/walbridge/internal/feature"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// TestKafkaVersions verifies the upload on every supported Kafka version, on JDK 17 and 21, and with each
// third-party Java agent in both load orders.
func TestKafkaVersions(t *testing.T) {
	versions := kafka.Versions()
	require.Equal(t, kafka.Newest, versions[len(versions)-1])
	for _, version := range versions {
		t.Run(version, func(t *testing.T) {
			startWithRecords(t, kafka.Config{Version: version}, agentOption(t)).verifyUpload(t)
		})
	}
	t.Run("jmx_exporter_last", func(t *testing.T) { jmxExporter.test(t, kafka.Config{}, loadLast) })
	jdk17 := func(t *testing.T, version string) kafka.Config {
		java, err := artifact.JDK(17)
		require.NoError(t, err)
		return kafka.Config{Version: version, Java: java}
	}
	t.Run("jmx_exporter_first", func(t *testing.T) { jmxExporter.test(t, kafka.Config{}, loadFirst) })
	t.Run("opentelemetry_first", func(t *testing.T) { openTelemetry.test(t, kafka.Config{}, loadFirst) })
	t.Run("opentelemetry_last", func(t *testing.T) { openTelemetry.test(t, kafka.Config{}, loadLast) })
	t.Run("jdk17_jmx_exporter_first", func(t *testing.T) { jmxExporter.test(t, jdk17(t, kafka.Newest), loadFirst) })
	t.Run("jdk17_jmx_exporter_last", func(t *testing.T) { jmxExporter.test(t, jdk17(t, kafka.Newest), loadLast) })
	t.Run("jdk21_strimzi_jmx_exporter", func(t *testing.T) {
		java, err := artifact.InstallJDK21(t.Context())
		require.NoError(t, err)
		strimziJMXExporter.test(t, kafka.Config{Java: java}, loadLast)
	})
	t.Run("jdk17_4.0_jmx_exporter_first", func(t *testing.T) { jmxExporter.test(t, jdk17(t, versions[1]), loadFirst) })
}

// The oldest Kafka validates a request before it authorizes it.
func TestDynamicConfigOnOldestKafka(t *testing.T) {
	testDynamicConfigCannotRunCode(t, kafka.Versions()[0])
}

// TestUntestedKafka simulates a future Kafka whose hooks all match, by changing only its version.
func TestUntestedKafka(t *testing.T) {
	const version, override = "9.9.0", "walbridge.untested.kafka.enable"
	libs := relabeledLibs(t, version)
	t.Run("default", func(t *testing.T) {
		n := startWithRecords(t, kafka.Config{Version: kafka.Newest, Libs: libs}, agentOption(t))
		n.awaitUnsupported(t, "replica selector", "relay", "produce pipelining")
		require.NoError(t, upload.AwaitEnd(t.Context(), n.zone.Daemon, n.Admin(), allPartitions))
		require.Contains(t, strings.Join(n.agentLog(t), "\n"), "The relay is disabled: Kafka "+version+" is untested")
		fixture.AwaitOutput(t, []string{"status", "--target", n.zone.Daemon.Target()}, 0, "backing up")
		fixture.AwaitOutput(t, []string{"status", "--cluster", "--bootstrap-server", n.zone.Broker.Address()}, 0, "backing up")

		account := n.queryAccount(t).GetLedger()
		require.Contains(t, feature.List(account.GetFeatures()).Get(feature.Selector).GetReason(), "Kafka "+version+" is untested")
		require.Contains(t, feature.List(account.GetFeatures()).Get(feature.Relay).GetReason(), "Kafka "+version+" is untested")
		counted := map[walbridgev1.Direction]uint64{}
		for _, total := range account.GetTotals() {
			counted[total.GetDirection()] += total.GetCounters().GetBytes()
		}
		require.Positive(t, counted[walbridgev1.Direction_DIRECTION_PRODUCE])
		require.Positive(t, counted[walbridgev1.Direction_DIRECTION_CONSUME])
	})
	t.Run("override", func(t *testing.T) {
		c, err := kafka.New(t.Context(), kafka.Config{
			Dir: t.TempDir(), Libs: libs, Options: []string{agentOption(t), "-XX:TieredStopAtLevel=1"},
			Properties: map[string]string{override: "true"},
		})
		require.NoError(t, err)
		t.Cleanup(c.Close)
		require.NoError(t, c.Start(t.Context()))
		log := fixture.ReadFile(t, c.Brokers[0].LogFile())
		require.NotContains(t, log, "is untested")
		require.NotContains(t, log, "lacks the hook")
		require.Contains(t, log, "Running on the untested Kafka "+version)
	})
}

// TestUnsupportedCoordinator simulates a future Kafka whose group coordinator the agent cannot find. The records' backup must continue.
func TestUnsupportedCoordinator(t *testing.T) {
	libs := renameMember("groupCoordinator", "groupCoordinatoR").kafkaLibs(t, kafka.Newest)
	n := startWithRecords(t, kafka.Config{Version: kafka.Newest, Libs: libs}, agentOption(t))
	n.awaitUnsupported(t, "backup of groups (failed)")
	fixture.AwaitOutput(t, []string{"status", "--target", n.zone.Daemon.Target()}, 1,
		"DEGRADED: the backup of groups is enabled, but cannot run", "lacks the hook kafka.server.KafkaApis.groupCoordinator()")
	require.NoError(t, upload.AwaitEnd(t.Context(), n.zone.Daemon, n.Admin(), allPartitions))
}

// relabeledLibs returns the jars of the newest Kafka with another version number.
func relabeledLibs(t *testing.T, version string) string {
	const file = "kafka/kafka-version.properties"
	return rewriteLibs(t, kafka.Newest, file, func(name string, content []byte) (string, []byte) {
		if name == file {
			content = []byte("version=" + version)
		}
		return name, content
	})
}

// TestBrokenAgentJar removes a lazily loaded class, as if the jar had been overwritten under a running JVM. The agent
// must log the failure once and leave the broker unaffected.
func TestBrokenAgentJar(t *testing.T) {
	jar, err := artifact.AgentJar()
	require.NoError(t, err)
	jar = rewriteJar(t, jar, func(name string, class []byte) (string, []byte) {
		if strings.HasPrefix(name, "io/walbridge/agent/broker/BrokerEvents") {
			return name, nil
		}
		return name, class
	})
	n := startWithRecords(t, kafka.Config{}, "-javaagent:"+jar)
	n.stopCleanly(t)
	const want = "Walbridge is disabled: the agent failed with java.lang.NoClassDefFoundError; "
	require.Len(t, slices.DeleteFunc(n.agentLog(t), func(line string) bool { return !strings.HasPrefix(line, want) }), 1)
}
