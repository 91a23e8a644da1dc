//go:build integration

package compat_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/upload"
	"github.com/walbridge/walbridge/internal/feature"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// TestUnsupportedKafka simulates a future Kafka by renaming one of the agent's hooks. The agent must disable the features
// that use the hook, log and report the reason, and leave the broker unaffected.
func TestUnsupportedKafka(t *testing.T) {
	libs := renameMember("leaderLogIfLocal", "leaderLogIfHere").kafkaLibs(t, kafka.Newest)
	n := startWithRecords(t, kafka.Config{Version: kafka.Newest, Libs: libs}, agentOption(t))
	reason := "Kafka " + kafka.Newest + " lacks the hook kafka.cluster.Partition.leaderLogIfLocal(): scala.Option"

	n.awaitUnsupported(t, "relay", "backup (failed)", "synchronous backup", "backup of groups")
	account := n.queryAccount(t).GetLedger()
	require.Contains(t, feature.List(account.GetFeatures()).Get(feature.Relay).GetReason(), reason)
	require.NotEmpty(t, account.GetEntries())

	const offSwitch = "walbridge.backup.topics=[]"
	local := []string{"status", "--target", n.zone.Daemon.Target()}
	cluster := []string{"status", "--cluster", "--bootstrap-server", n.zone.Broker.Address()}
	fixture.AwaitOutput(t, local, 1, "DEGRADED: the backup is enabled, but cannot run", reason, offSwitch)
	fixture.AwaitOutput(t, cluster, 1, "DEGRADED: the backup is enabled, but cannot run (broker 1)")
	key, value, _ := strings.Cut(offSwitch, "=")
	require.NoError(t, kafka.Configure(t.Context(), n.Admin(), []kadm.AlterConfig{kafka.Setting(key, value)}))
	fixture.AwaitOutput(t, local, 0, "disabled: neither the relay nor the backup is enabled")
	fixture.AwaitOutput(t, cluster, 0, "disabled: neither the relay nor the backup is enabled")

	n.stopCleanly(t)
	stored, err := upload.Stored(t.Context(), n.zone.Daemon)
	require.NoError(t, err)
	require.Empty(t, stored)
	disabled := " is disabled: " + reason
	messages := []string{
		"Starting Walbridge", "The synchronous backup" + disabled, "The backup of groups" + disabled, "The backup" + disabled,
		"Produce pipelining is enabled", "The relay" + disabled,
	}
	lines := n.agentLog(t)
	require.Len(t, lines, len(messages))
	for i, message := range messages {
		require.Contains(t, lines[i], message)
	}
}

// queryAccount returns the agent's response to the query of `walbridge savings`.
func (n node) queryAccount(t *testing.T) *walbridgev1.AgentResponse {
	const agentTag = 1176
	query, err := proto.Marshal(&walbridgev1.AgentRequest{Ledger: true})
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
		for _, f := range status.GetAgent().GetState().GetFeatures() {
			if f.GetReason() != "" {
				got = append(got, feature.Title(f.GetName())+map[bool]string{true: " (failed)"}[f.GetState() == feature.Failed])
			}
		}
		return errors.Join(err, fixture.ErrorUnless(slices.Equal(got, want), "got %q, want %q", got, want))
	})
}
