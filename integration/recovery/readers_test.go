//go:build integration && release

package recovery_test

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

func offsetIn(topic string, offset int64, metadata string) kadm.Offsets {
	return kadm.Offsets{topic: {0: {Topic: topic, At: offset, LeaderEpoch: -1, Metadata: metadata}}}
}

func commitOffsets(t *testing.T, c *fixture.Cluster, group string, offsets kadm.Offsets) {
	t.Helper()
	fixture.Eventually(t, "the group has its offsets", func(ctx context.Context) error { return c.Admin().CommitAllOffsets(ctx, group, offsets) })
}

// TestNoGroupSkipsARecord has the topic out on broker 1, whose daemon stops. Broker 2 has the other topics and the groups.
func TestNoGroupSkipsARecord(t *testing.T) {
	const streamsMetadata = "AgAAAaL0kdXG"
	ctx := t.Context()
	sharing := kafka.Config{Properties: withShareGroups(map[string]string{"offsets.topic.num.partitions": "1"})}
	old := fixture.Start(t, testbed.Config{Zones: 2, Upload: "in,out,jobs", Kafka: sharing})
	c := fixture.Start(t, testbed.Config{Zones: 1, Stock: true, Kafka: sharing})
	zone := old.Zones[1]
	require.NoError(t, old.CreateTopicOn(ctx, "__consumer_offsets", map[string]string{"cleanup.policy": "compact"}, []int32{2}))
	createTopic(t, old, "out", 1)
	createTopic(t, old, "in", 2, 2)
	createTopic(t, old, "jobs", 2)
	values := numbered("record-", 300, 0)
	produceRecords(t, old, recordsAt("in", time.Now(), values))
	produceRecords(t, old, []*kgo.Record{{Topic: "in", Partition: 1}})
	produceRecords(t, old, recordsAt("out", time.Now(), values[:100]))
	produceRecords(t, old, recordsAt("jobs", time.Now(), values[:130]))
	deleted, err := old.Admin().DeleteRecords(ctx, offsetIn("jobs", 30, ""))
	require.NoError(t, errors.Join(err, deleted.Error()))
	fixture.Eventually(t, "the share group has its offset", func(ctx context.Context) error {
		altered, err := old.Admin().AlterShareGroupOffsets(ctx, "workers", offsetIn("jobs", 40, ""))
		return errors.Join(err, altered.Error())
	})
	commitOffsets(t, old, "streams", offsetIn("jobs", 35, streamsMetadata))
	commitOffsets(t, old, "linkedin", offsetIn("jobs", 35, "40,x"))
	commitOffsets(t, old, "billing", offsetIn("in", 100, ""))
	awaitGroup(t, old, "billing")

	t.Run("the guide undoes the deletion of a group", func(t *testing.T) {
		before := time.Now()
		_, err := old.Admin().DeleteGroup(ctx, "billing")
		require.NoError(t, err)
		guide := fixture.ReadFile(t, fixture.RepoPath(t, "docs/guides/replay.md"))
		commands := regexp.MustCompile("(?s)```text\n(walbridge backup groups .*?)```").FindStringSubmatch(guide)[1]
		runPrinted(t, zone, strings.NewReplacer(
			"backup groups", "backup groups --config "+zone.Daemon.ConfigFile(),
			"broker-1:9092", zone.Broker.Address(), "billing.csv", t.TempDir()+"/billing.csv", "2026-12-17T10:01:00Z", before.Format(time.RFC3339Nano),
		).Replace(commands))
		require.EqualValues(t, 100, committedOffset(t, old, "billing", "in"))
		commitOffsets(t, old, "billing", offsetIn("in", 101, ""))
		awaitGroup(t, old, "billing")
	})

	produceRecords(t, old, recordsAt("out", time.Now(), values[100:101]))
	awaitMoment(t, old)
	old.Zones[0].Daemon.Kill()
	produceRecords(t, old, recordsAt("out", time.Now(), values[101:]))
	commitOffsets(t, old, "billing", offsetIn("in", 300, ""))
	fixture.Eventually(t, "the backup has the job's progress", func(ctx context.Context) error {
		out, err := zone.Daemon.Run(ctx, "backup", "groups", "--group", "billing")
		return errors.Join(err, fixture.ErrorUnless(strings.Contains(string(out), "in,0,300\n"), "%s", out))
	})
	replay := func(flags ...string) (string, error) {
		out, err := zone.Daemon.Run(ctx, append([]string{"backup", "replay", "--all-topics", "--bootstrap-server", c.Zones[0].Broker.Address()}, flags...)...)
		t.Logf("%s%v", out, err)
		return string(out), err
	}

	t.Run("soon after the daemon has stopped", func(t *testing.T) {
		out, err := replay()
		require.NoError(t, err)
		require.Len(t, readValues(t, c, "out", 0), 101)
		billing, err := c.Admin().FetchOffsets(ctx, "billing")
		require.NoError(t, err)
		require.EqualValues(t, 101, billing["in"][0].At, "the job repeats the results that are lost")
		require.Contains(t, billing["in"], int32(1))

		for group, metadata := range map[string]string{"streams": streamsMetadata, "linkedin": ""} {
			fetched, err := c.Admin().FetchOffsets(ctx, group)
			require.NoError(t, err)
			require.EqualValues(t, 5, fetched["jobs"][0].At, group)
			require.Equal(t, metadata, fetched["jobs"][0].Metadata, group)
		}
		require.Contains(t, out, "may contain old offsets: linkedin\n")

		worker := newClient(t, c, kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
		var queue []string
		for deadline := fixture.Deadline(t, time.Minute); len(queue) < 90; {
			fetches := worker.PollFetches(deadline)
			require.NoError(t, fetches.Err())
			fetches.EachRecord(func(r *kgo.Record) { queue = append(queue, string(r.Value)) })
		}
		worker.Close()
		require.ElementsMatch(t, values[40:130], queue)
	})

	t.Run("once its partition is stale", func(t *testing.T) {
		for _, topic := range []string{"in", "out"} {
			deleteTopic(t, c, topic)
		}
		time.Sleep(2 * time.Minute)
		createTopic(t, old, "unselected", 2) // A new partition makes the daemon store the pins.
		awaitVerify(t, zone, 3, "STALE: out-0")
		out, err := replay()
		require.Equal(t, 3, exitCode(err))
		require.EqualValues(t, 300, committedOffset(t, c, "billing", "in"))
		_, err = replay(regexp.MustCompile(`--groups-at=\S+`).FindString(out))
		require.Equal(t, 3, exitCode(err))
		require.LessOrEqual(t, committedOffset(t, c, "billing", "in"), int64(101))
	})

	t.Run("the printed command resets a share group", func(t *testing.T) {
		out, err := zone.Daemon.Run(ctx, "backup", "replay", "--topic", "jobs", "--to-topic", "copy", "--bootstrap-server", c.Zones[0].Broker.Address())
		require.NoError(t, err)
		runPrinted(t, zone, regexp.MustCompile(`kafka-share-groups.sh .*`).FindString(string(out)))
		described, err := c.Admin().DescribeShareGroupOffsets(ctx, "workers")
		require.NoError(t, err)
		require.Contains(t, described["workers"].Offsets["copy"], int32(0))
		require.Zero(t, described["workers"].Offsets["copy"][0].StartOffset)
	})
}
