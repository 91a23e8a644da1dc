//go:build integration

// The compat suite runs the agent with supported and unsupported Kafka versions, other JDKs and other Java agents. It
// also compares the CLI with Kafka's admin client.
package compat_test

import (
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

const (
	topic      = "orders"
	partitions = 6
	records    = 12_000
)

const relayEnable = "remote.log.wal.storage.system.enable"

var allPartitions = load.Partitions(partitions, topic)

// node is a single broker that uploads one topic, and its daemon.
type node struct {
	*fixture.Cluster
	zone *testbed.Zone
}

func agentOption(t *testing.T) string {
	option, err := upload.AgentOption()
	require.NoError(t, err)
	return option
}

// startWithRecords starts a broker, produces with every codec and producer type, and consumes the records. jvmOptions
// must include the agent.
func startWithRecords(t *testing.T, cfg kafka.Config, jvmOptions ...string) node {
	ctx := fixture.Deadline(t, 5*time.Minute)
	c := fixture.Start(t, testbed.Config{Zones: 1, Upload: topic, Kafka: cfg, Prepare: func(z *testbed.Zone) error {
		z.Broker.Options = jvmOptions
		return nil
	}})
	n := node{c, c.Zones[0]}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("agent log:\n%s", strings.Join(n.agentLog(t), "\n"))
		}
	})
	// Kafka's minimum segment size, so that the logs roll.
	require.NoError(t, c.CreateTopic(ctx, topic, partitions, map[string]string{"segment.bytes": "1048576"}))
	require.NoError(t, load.Run(ctx, load.Config{
		Brokers: c.Cluster.Addresses(), Partitions: allPartitions, Records: records, Seed: 1,
	}))
	consumed, err := load.Count(ctx, c.Client(), allPartitions, kgo.ReadUncommitted())
	require.NoError(t, err)
	require.Equal(t, records, consumed)
	committed, err := load.Count(ctx, c.Client(), allPartitions, kgo.ReadCommitted())
	require.NoError(t, err)
	require.Less(t, committed, records, "aborted records must be invisible")
	require.GreaterOrEqual(t, committed, records/2)
	return n
}

func (n node) stopCleanly(t *testing.T) {
	require.NoError(t, n.zone.Broker.Stop(fixture.Deadline(t, time.Minute)))
	require.FileExists(t, filepath.Join(n.zone.Broker.LogDirs[0], ".kafka_cleanshutdown"))
}

// verifyUpload stops the broker and compares its logs with the backup.
func (n node) verifyUpload(t *testing.T) {
	require.NoError(t, upload.AwaitEnd(t.Context(), n.zone.Daemon, n.Admin(), allPartitions))
	n.stopCleanly(t)
	verified, err := upload.Verify(t.Context(), n.Dir, n.Testbed.Cluster, n.zone.Broker, n.zone.Daemon, []string{topic})
	require.NoError(t, err)
	require.Equal(t, partitions, verified.Partitions)
	require.Equal(t, records, verified.Records)
	kinds := []string{"plain", "idempotent", "transactional", "commit", "abort"}
	for _, kind := range slices.AppendSeq(kinds, maps.Keys(load.Codecs)) {
		require.Positive(t, verified.Batches[kind], "verified %s batches", kind)
	}
	for _, line := range n.agentLog(t) {
		require.NotRegexp(t, " (WARN|ERROR) ", line)
	}
}

var agentLine = regexp.MustCompile(`.*(io\.walbridge\.|Walbridge).*`)

// agentLog returns the agent's lines in the broker's output.
func (n node) agentLog(t *testing.T) []string {
	log := fixture.ReadFile(t, n.zone.Broker.LogFile())
	return agentLine.FindAllString(log, -1)
}
