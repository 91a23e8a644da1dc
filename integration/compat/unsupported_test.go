//go:build integration

package compat_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/upload"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// TestUnsupportedKafka simulates a future Kafka by renaming one of the agent's hooks. The agent must disable the features
// that use the hook, log and report the reason, and leave the broker unaffected.
func TestUnsupportedKafka(t *testing.T) {
	const backup = "backup (enabled)"
	cases := []struct {
		name, hook string
		rename     renamer
		// unsupported has the features that the daemon's status lists. It is nil if no code of the agent runs.
		unsupported []string
		// subjects has the subject of each log line "… is disabled".
		subjects []string
	}{
		{
			name: "method that only the uploads call", hook: "kafka.cluster.Partition.leaderLogIfLocal(): scala.Option",
			rename:      renameMember("leaderLogIfLocal", "leaderLogIfHere"),
			unsupported: []string{"relay", "produce pipelining", backup, "synchronous backup"},
			subjects:    []string{"The synchronous backup", "The backup", "The relay"},
		},
		{
			name: "method that all features call", hook: "kafka.server.DynamicBrokerConfig.currentKafkaConfig()",
			rename:      renameMember("currentKafkaConfig", "latestKafkaConfig"),
			unsupported: []string{"traffic accounting", "replica selector", "relay", "produce pipelining", backup, "synchronous backup"},
			subjects:    []string{"Walbridge"},
		},
		{
			name: "instrumented method", hook: "kafka.cluster.Partition.appendRecordsToLeader",
			rename:      renameMember("appendRecordsToLeader", "appendAsLeader"),
			unsupported: []string{"traffic accounting", "relay", "produce pipelining", backup, "synchronous backup"},
			subjects:    []string{"The synchronous backup", "The backup", "The traffic accounting", "The relay"},
		},
		{
			name: "class", hook: "class kafka.server.ReplicaManager",
			rename:   renameClass("kafka/server/ReplicaManager", "kafka/server/LocalReplicaManager"),
			subjects: []string{"Walbridge"},
		},
	}
	for _, tc := range fixture.Size(cases[:1], cases) {
		t.Run(tc.name, func(t *testing.T) {
			cfg := kafka.Config{Version: kafka.Newest, Libs: tc.rename.kafkaLibs(t, kafka.Newest)}
			n := startWithRecords(t, cfg, agentOption(t))
			reason := "Kafka " + kafka.Newest + " lacks the hook " + tc.hook
			if tc.unsupported != nil {
				n.awaitUnsupported(t, tc.unsupported...)
				response := n.queryAccount(t)
				if slices.Contains(tc.unsupported, "traffic accounting") {
					require.Contains(t, response.GetAccountingOffReason(), reason)
				} else {
					require.Contains(t, response.GetAccount().GetDisabledFeatures()["relay"], reason)
					require.NotEmpty(t, response.GetAccount().GetEntries())
				}
			}
			n.stopCleanly(t)
			stored, err := upload.Stored(t.Context(), n.zone.Daemon)
			require.NoError(t, err)
			require.Empty(t, stored)
			lines := n.agentLog(t)
			require.Len(t, lines, len(tc.subjects))
			for i, subject := range tc.subjects {
				require.Contains(t, lines[i], subject+" is disabled: "+reason)
			}
		})
	}
}

// queryAccount returns the agent's response to the query of `walbridge savings`.
func (n node) queryAccount(t *testing.T) *walbridgev1.AgentResponse {
	const agentTag = 1176
	query, err := proto.Marshal(&walbridgev1.AgentRequest{Account: true})
	require.NoError(t, err)
	client, err := kgo.NewClient(n.Client()...)
	require.NoError(t, err)
	defer client.Close()
	var result walbridgev1.AgentResponse
	fixture.Eventually(t, "the agent responds", func(ctx context.Context) error {
		request := kmsg.NewPtrDescribeClusterRequest()
		request.UnknownTags.Set(agentTag, query)
		response, requestErr := request.RequestWith(ctx, client)
		if requestErr != nil {
			return requestErr
		}
		var field []byte
		response.UnknownTags.Each(func(tag uint32, value []byte) {
			if tag == agentTag {
				field = value
			}
		})
		parseErr := proto.Unmarshal(field, &result)
		return errors.Join(parseErr, fixture.ErrorUnless(field != nil && !result.GetPending(), "the response is missing or pending"))
	})
	return &result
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
