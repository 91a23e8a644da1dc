//go:build integration && release

package packaging_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
)

// replaySection is the section of the Kubernetes guide that testReplay follows.
const replaySection = "Replay all topics"

// firstShard selects the pods of the shard that has the partitions of broker 0.
const firstShard = " --selector job-name=walbridge-replay,batch.kubernetes.io/job-completion-index=0"

// testReplay brings a deleted topic back with the example's Jobs, and kills a shard's pod while it writes.
func (g *guide) testReplay(t *testing.T, client *kgo.Client) {
	const topic, partitions, records = "payments", 3, 300
	ctx := t.Context()
	g.Run(t, g.prelude+"configure --add-config walbridge.backup.topics="+topic)
	settings := map[string]string{"retention.ms": "86400000"}
	require.NoError(t, kafka.CreateTopic(ctx, client, topic, settings, []int32{0, 1}, []int32{1, 2}, []int32{2, 0}))
	producer, err := load.StartSteady(load.SteadyConfig{Client: g.clientOptions(), Topic: topic, Partitions: partitions, Bytes: 100_000})
	require.NoError(t, err)
	defer producer.Close()
	require.NoError(t, producer.Send(fixture.Deadline(t, time.Minute), records))
	committed := kadm.OffsetsList{{Topic: topic, At: 40, LeaderEpoch: -1}}.Offsets()
	fixture.Eventually(t, "the group has its offset", func(ctx context.Context) error { return g.admin.CommitAllOffsets(ctx, "billing", committed) })
	g.awaitBackup(t, "groups --group billing", topic+",0,40")
	g.awaitBackup(t, "replay --bootstrap-server kafka:9092 --dry-run --to-topic probe --topic "+topic, fmt.Sprint("Would replay ", records))
	_, err = g.admin.DeleteTopic(ctx, topic)
	require.NoError(t, err)
	g.awaitBackup(t, "list", "(deleted)")

	const shardLogs = "kubectl logs --prefix --tail -1 --selector job-name=walbridge-replay"
	defer func() { t.Log(g.Try(ctx, g.prelude+"kubectl get pods --output wide; "+shardLogs)) }()
	require.NoError(t, g.alterQuota(ctx, kadm.AlterClientQuotaOp{Key: "producer_byte_rate", Value: 200_000})) // No shard ends before the kill.
	var killer errgroup.Group
	killer.Go(func() error {
		return errors.Join(g.killFirstShard(ctx, topic), g.alterQuota(ctx, kadm.AlterClientQuotaOp{Key: "producer_byte_rate", Remove: true}))
	})
	defer func() { assert.NoError(t, killer.Wait()) }()
	require.Contains(t, g.runSection(t, replaySection), fmt.Sprint("The shards have replayed ", records, " records to 1 topic."))

	assert.Equal(t, "3 1", g.Run(t, "kubectl get job walbridge-replay --output 'jsonpath={.status.succeeded} {.status.failed}'"), "pods")
	assert.Regexp(t, `An earlier replay had written \d\d? of the records.\nReplayed 100 records`, g.Run(t, "kubectl logs --tail -1"+firstShard))
	require.NoError(t, producer.Verify(fixture.Deadline(t, 2*time.Minute)))
	offsets, err := g.admin.FetchOffsets(ctx, "billing")
	require.NoError(t, err)
	assert.EqualValues(t, 40, offsets[topic][0].At)
	described, err := g.admin.DescribeTopicConfigs(ctx, topic)
	require.NoError(t, err)
	for _, config := range described[0].Configs {
		if want, isSet := settings[config.Key]; isSet {
			assert.Equal(t, want, config.MaybeValue())
		}
	}
}

// awaitBackup waits until a subcommand of `walbridge backup` succeeds in a daemon's container, and its output contains want.
func (g *guide) awaitBackup(t *testing.T, args, want string) {
	t.Helper()
	fixture.Eventually(t, fmt.Sprintf("backup %s prints %q", args, want), func(ctx context.Context) error {
		out, err := g.Try(ctx, "sleep 2; kubectl exec kafka-1 --container walbridge -- /usr/bin/walbridge backup "+args)
		return errors.Join(err, fixture.ErrorUnless(strings.Contains(out, want), "output: %s", out))
	})
}

// alterQuota changes the quota of all users.
func (g *guide) alterQuota(ctx context.Context, op kadm.AlterClientQuotaOp) error {
	entry := kadm.AlterClientQuotaEntry{Entity: kadm.ClientQuotaEntity{{Type: "user"}}, Ops: []kadm.AlterClientQuotaOp{op}}
	altered, err := g.admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{entry})
	if err != nil {
		return err
	}
	return altered[0].Err
}

// killFirstShard deletes the pod of shard 0 once it has written to partition 0 of a topic.
func (g *guide) killFirstShard(ctx context.Context, topic string) error {
	err := await.Until(ctx, 90*time.Second, "the first shard is writing", func(ctx context.Context) error {
		ends, err := g.admin.ListEndOffsets(kadm.WithAuthorizedOps(ctx), topic) // This option bypasses the client's cache.
		return errors.Join(err, fixture.ErrorUnless(ends[topic][0].Offset > 0, "%v", ends))
	})
	if err == nil {
		_, err = g.Try(ctx, "kubectl delete pods --grace-period 1"+firstShard)
	}
	return err
}
