//go:build integration

package compat_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

// TestUnsupportedKafka simulates a future Kafka by renaming one of the agent's hooks. The agent must disable itself,
// log one line, report to the daemon, and leave the broker unaffected.
func TestUnsupportedKafka(t *testing.T) {
	cases := []struct {
		name, hook string
		rename     renamer
	}{
		{"called method", "kafka.cluster.Partition.leaderLogIfLocal(): scala.Option",
			renameMember("leaderLogIfLocal", "leaderLogIfHere")},
		{"instrumented method", "kafka.cluster.Partition.appendRecordsToLeader",
			renameMember("appendRecordsToLeader", "appendAsLeader")},
		{"class", "class kafka.server.ReplicaManager",
			renameClass("kafka/server/ReplicaManager", "kafka/server/LocalReplicaManager")},
	}
	for _, tc := range fixture.Size(cases[:1], cases) {
		t.Run(tc.name, func(t *testing.T) {
			cfg := kafka.Config{Version: kafka.Newest, Libs: tc.rename.kafkaLibs(t, kafka.Newest)}
			n := startWithRecords(t, cfg, agentOption(t))
			if tc.name != "class" { // Without that class, no code of the agent runs in the broker.
				n.awaitUnsupported(t, "traffic accounting", "replica selector", "relay", "produce pipelining", "backup (enabled)", "durable acks")
			}
			n.stopCleanly(t)
			stored, err := upload.Stored(t.Context(), n.zone.Daemon)
			require.NoError(t, err)
			require.Empty(t, stored)
			lines := n.agentLog(t)
			require.Len(t, lines, 1)
			require.Contains(t, lines[0], "Walbridge is disabled: Kafka "+kafka.Newest+" lacks the hook "+tc.hook)
		})
	}
}

// awaitUnsupported waits until the daemon's status lists exactly these unsupported features.
func (n node) awaitUnsupported(t *testing.T, want ...string) {
	fixture.Eventually(t, "the status lists the unsupported features", func(ctx context.Context) error {
		status, err := n.zone.Status(ctx)
		var got []string
		for _, f := range status.GetAgent().GetUnsupportedFeatures() {
			got = append(got, f.GetName()+map[bool]string{true: " (enabled)"}[f.GetEnabled()])
		}
		return errors.Join(err, fixture.ErrorUnless(slices.Equal(got, want), "got %q, want %q", got, want))
	})
}
