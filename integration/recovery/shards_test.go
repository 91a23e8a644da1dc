//go:build integration && release

package recovery_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// TestShardedReplay brings a deleted topic back with three shards. One of the target's leaders and one shard are killed on the way.
func TestShardedReplay(t *testing.T) {
	const topic, partitions = "stamped", 3
	ctx := t.Context()
	c := fixture.Start(t, testbed.Config{Upload: topic})
	zone := c.Zones[len(c.Zones)-1]
	settings := map[string]string{"message.timestamp.type": "LogAppendTime", "max.message.bytes": "3000000"}
	require.NoError(t, c.CreateTopicOn(ctx, topic, settings, []int32{1, 2, 3}, []int32{2, 3, 1}, []int32{3, 1, 2}))
	var records []*kgo.Record
	for i := range 100 * partitions {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % partitions), Value: make([]byte, 100_000)})
	}
	records[len(records)-1].Value = make([]byte, 2_500_000)
	for _, record := range records {
		_, _ = rand.Read(record.Value) // It never fails.
	}
	producer := newClient(t, c, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(2_900_000))
	require.NoError(t, producer.ProduceSync(fixture.Deadline(t, time.Minute), records...).FirstErr())
	commitOffsets(t, c, "billing", offsetIn(topic, 40, ""))
	describe := func() map[int32][]string {
		described := map[int32][]string{}
		for _, r := range readRecords(t, c, topic, partitions) {
			described[r.Partition] = append(described[r.Partition], fmt.Sprintf("%d %.8x", r.Timestamp.UnixMilli(), sha256.Sum256(r.Value)))
		}
		return described
	}
	oldRecords, oldSettings := describe(), settingsOf(t, c, topic)
	awaitExport(t, c, zone, topic)
	awaitGroup(t, c, "billing")
	deleteTopic(t, c, topic)
	fixture.Eventually(t, "the pins have the deletion", func(ctx context.Context) error {
		listed, err := zone.Daemon.Run(ctx, "backup", "list")
		return errors.Join(err, fixture.ErrorUnless(strings.Contains(string(listed), "(deleted)"), "%s", listed))
	})

	setQuota := func(op kadm.AlterClientQuotaOp) {
		entry := kadm.AlterClientQuotaEntry{Entity: kadm.ClientQuotaEntity{{Type: "user"}}, Ops: []kadm.AlterClientQuotaOp{op}}
		altered, err := kadm.NewClient(newClient(t, c)).AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{entry})
		require.NoError(t, errors.Join(err, altered[0].Err))
	}
	replay := func(flag string) *exec.Cmd {
		return zone.Daemon.Command(ctx, "backup", "replay", "--all-topics", flag, "--bootstrap-server", zone.Broker.Address())
	}
	setQuota(kadm.AlterClientQuotaOp{Key: "producer_byte_rate", Value: 200_000}) // The shards then outlast the accidents.
	shards, outputs := make([]*exec.Cmd, partitions), make([]bytes.Buffer, partitions)
	for i := range shards {
		shards[i] = replay(fmt.Sprintf("--shard=%d/3", i))
		shards[i].Stdout, shards[i].Stderr = &outputs[i], &outputs[i]
		require.NoError(t, shards[i].Start())
	}
	admin := kadm.NewClient(newClient(t, c))
	awaitWriting := func(partition int32) {
		fixture.Eventually(t, "a shard is writing", func(ctx context.Context) error {
			ends, err := admin.ListEndOffsets(kadm.WithAuthorizedOps(ctx), topic) // This option bypasses the client's cache.
			return errors.Join(err, fixture.ErrorUnless(ends[topic][partition].Offset > 0, "%v", ends))
		})
	}
	awaitWriting(2)
	require.NoError(t, shards[2].Process.Kill())
	require.Error(t, shards[2].Wait(), &outputs[2])
	described, err := admin.ListTopics(ctx, topic)
	require.NoError(t, err)
	led := slices.IndexFunc(described[topic].Partitions.Sorted(), func(p kadm.PartitionDetail) bool { return int(p.Leader) != zone.Broker.ID })
	awaitWriting(int32(led))
	require.Less(t, endOffsets(t, c, topic)[int32(led)], int64(100))
	c.Zones[described[topic].Partitions[int32(led)].Leader-1].Broker.Kill()
	setQuota(kadm.AlterClientQuotaOp{Key: "producer_byte_rate", Remove: true})
	for i := range 2 {
		require.NoError(t, shards[i].Wait(), &outputs[i])
		t.Logf("%s", &outputs[i])
	}

	out, err := replay("--finish").CombinedOutput()
	require.Equal(t, 3, exitCode(err), "%s", out)
	require.Contains(t, string(out), "this command again: 2/3\n")
	for _, flag := range []string{"--shard=0/2", "--shard=1/2", "--finish"} {
		out, err = replay(flag).CombinedOutput()
		t.Logf("%s", out)
		require.NoError(t, err)
	}
	require.Equal(t, oldRecords, describe())
	fixture.Eventually(t, "the topic has its settings", func(context.Context) error {
		now := settingsOf(t, c, topic)
		return fixture.ErrorUnless(fmt.Sprint(now) == fmt.Sprint(oldSettings), "%v instead of %v", now, oldSettings)
	})
	require.EqualValues(t, 40, committedOffset(t, c, "billing", topic))

	commitOffsets(t, c, "walbridge-replay-control", offsetIn(topic, 1, ""))
	awaitGroup(t, c, "walbridge-replay-control")
	out, err = zone.Daemon.Run(ctx, "backup", "groups", "--group", "walbridge-replay")
	require.ErrorContains(t, err, "no offsets of group", "the snapshots have the receipts: %s", out)
}
