//go:build integration

package recovery_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/backends/file"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/recovery/replay/replaytest"
)

const (
	replayPartitions = 3
	// largeRecordBytes exceeds the default of max.message.bytes.
	largeRecordBytes = 3 << 20
)

var allowLargeRecords = map[string]string{"max.message.bytes": "4194304"}

// TestReplay has two clusters that share their buckets. The second one is a single broker, which is lost.
func TestReplay(t *testing.T) {
	const deletedTopic, lostTopic, continuedTopic, matureTopic, oddTopic = "deleted", "lost", "continued", "mature", "odd"
	ctx := t.Context()
	buckets := t.TempDir()
	archive := filepath.Join(buckets, "archive")
	require.NoError(t, file.Init(archive))
	backUp := func(topics ...string) kafka.Config {
		return kafka.Config{Properties: map[string]string{syncTopicsKey: strings.Join(topics, ",")}}
	}
	c := fixture.Start(t, testbed.Config{
		ZonesDir: buckets, Kafka: backUp(deletedTopic, continuedTopic, matureTopic, oddTopic), DaemonYAML: "archive: file://" + archive + "\n",
	})
	// The operator has only this file. It names no cluster and no daemon.
	yaml := "archive: file://" + archive + "\nzones:\n"
	for _, z := range c.Zones {
		yaml += fmt.Sprintf("  - {name: %s, url: file://%s}\n", z.Name, z.Daemon.ZoneDir(z.Name))
	}
	config := fixture.TempFile(t, yaml)
	backup := func(t *testing.T, args ...string) (string, error) {
		out, err := fixture.Walbridge(t, slices.Concat([]string{"backup"}, args, []string{"--config", config})...).CombinedOutput()
		t.Logf("backup %s:\n%s", args, out)
		return string(out), err
	}
	replayArgs := []string{"replay", "--bootstrap-server", controller(c).Address()}
	replay := func(t *testing.T, args ...string) (string, error) {
		return backup(t, slices.Concat(replayArgs, args)...)
	}

	require.NoError(t, c.CreateTopicLedBy(ctx, deletedTopic, replayPartitions, 1))
	produceEveryKind(t, c, deletedTopic)
	require.NoError(t, c.Reassign(ctx, deletedTopic, 2, 3, 1))
	produceEveryKind(t, c, deletedTopic)

	single := fixture.Start(t, testbed.Config{Zones: 1, BucketOnlyZones: 2, ZonesDir: buckets, Kafka: backUp(lostTopic)})
	require.NoError(t, single.CreateTopicLedBy(ctx, lostTopic, replayPartitions, 1))
	produceEveryKind(t, single, lostTopic)
	lostRecords := readCommitted(t, single, lostTopic)
	_, verifyErr := backup(t, "verify", "--read-data") // Both clusters are running.
	require.NoError(t, verifyErr)
	single.Close()
	require.NoError(t, os.RemoveAll(single.Zones[0].Broker.LogDirs[0]))

	t.Run("lost single broker", func(t *testing.T) {
		listing, err := backup(t, "list")
		require.NoError(t, err)
		require.Regexp(t, `(?m)^lost +3 +\S+ .iB +20\S+ +- .* `+single.Cluster.ID+`$`, listing)

		out, err := replay(t, "--topic", lostTopic)
		require.NoError(t, err)
		require.Regexp(t, `Omitted \d+ records? of aborted`, out)
		requireRecords(t, lostRecords, readCommitted(t, c, lostTopic))
	})

	// The killed replay leaves records beyond the high watermark, which is capped while the daemons are paused.
	t.Run("killed and continued", func(t *testing.T) {
		const target = continuedTopic
		args := []string{"--topic", lostTopic, "--cluster-id", single.Cluster.ID, "--to-topic", target}
		leader := c.Zones[2]
		require.NoError(t, c.CreateTopicLedBy(ctx, target, replayPartitions, 3))
		out, err := replay(t, args...)
		require.Equal(t, 2, exitCode(err))
		require.Contains(t, out, "would reject the largest record; set max.message.bytes=")
		setLargeRecords(t, c, target)

		require.NoError(t, leader.Daemon.Pause())
		killed := fixture.Walbridge(t, slices.Concat([]string{"backup"}, replayArgs, args, []string{"--config", config})...)
		require.NoError(t, killed.Start())
		fixture.Eventually(t, "the log has records", func(context.Context) error {
			segments, globErr := filepath.Glob(filepath.Join(leader.Broker.LogDirs[0], target+"-*", "*.log"))
			hasRecords := slices.ContainsFunc(segments, func(path string) bool { return fixture.ReadFile(t, path) != "" })
			return errors.Join(globErr, fixture.ErrorUnless(hasRecords, "%v are empty", segments))
		})
		require.NoError(t, killed.Process.Kill())
		require.Error(t, killed.Wait())
		require.Equal(t, map[int32]int64{0: 0, 1: 0, 2: 0}, endOffsets(t, c, target))

		time.AfterFunc(3*time.Second, func() { _ = leader.Daemon.Resume() })
		out, err = replay(t, args...)
		require.NoError(t, err)
		require.Contains(t, out, "An earlier replay had written")
		requireRecords(t, lostRecords, readCommitted(t, c, target))
	})

	t.Run("deleted topic", func(t *testing.T) {
		records := readCommitted(t, c, deletedTopic)
		out, err := replay(t, "--topic", deletedTopic)
		require.Equal(t, 2, exitCode(err))
		require.Contains(t, out, "still exists")

		_, err = c.Admin().DeleteTopic(ctx, deletedTopic)
		require.NoError(t, err)
		fixture.Eventually(t, "the listing shows the deletion", func(context.Context) error {
			listing, listErr := backup(t, "list")
			return errors.Join(listErr, fixture.ErrorUnless(strings.Contains(listing, deletedTopic+" (deleted)"), "%s", listing))
		})
		require.NoError(t, c.CreateTopic(ctx, deletedTopic, replayPartitions, allowLargeRecords))
		_, err = replay(t, "--topic", deletedTopic)
		require.NoError(t, err)
		requireRecords(t, records, readCommitted(t, c, deletedTopic))

		next := &kgo.Record{Topic: deletedTopic}
		client := newClient(t, c, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		require.NoError(t, client.ProduceSync(fixture.Deadline(t, time.Minute), next).FirstErr())
		require.EqualValues(t, len(records[0]), next.Offset)
		require.NoError(t, c.AwaitInSync(ctx, deletedTopic))
	})

	// Kafka deletes whole segments, so a topic in its steady state has records that are older than its retention.
	t.Run("mature topic", func(t *testing.T) {
		const target, day = "mature-copy", 24 * time.Hour
		require.NoError(t, c.CreateTopicLedBy(ctx, matureTopic, replayPartitions, 1))
		client := newClient(t, c, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for _, age := range []time.Duration{7*day + time.Hour, day, 0} {
			for partition := range int32(replayPartitions) {
				record := &kgo.Record{Topic: matureTopic, Partition: partition, Value: []byte(age.String()), Timestamp: time.Now().Add(-age)}
				require.NoError(t, client.ProduceSync(fixture.Deadline(t, time.Minute), record).FirstErr())
			}
		}
		args := []string{"--topic", matureTopic, "--to-topic", target}
		retention := fmt.Sprint((15 * day).Milliseconds())
		out, err := replay(t, append(args, "--dry-run")...)
		require.NoError(t, err)
		require.Contains(t, out, "retention.ms="+retention)

		out, err = replay(t, args...)
		require.NoError(t, err)
		require.Regexp(t, `Created topic mature-copy with 3 partitions, the replication factor 3, and retention.ms=`+retention, out)
		requireRecords(t, readCommitted(t, c, matureTopic), readCommitted(t, c, target))
		awaitRetention(t, c, target, retention)
	})

	t.Run("batches that cannot be replayed", func(t *testing.T) {
		const target = "odd-copy"
		require.NoError(t, c.CreateTopicLedBy(ctx, oddTopic, replayPartitions, 1))
		require.NoError(t, c.AwaitInSync(ctx, oddTopic))
		client := newClient(t, c, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		want := map[int32][]kgo.Record{}
		produce := func(partition int32, value string) {
			record := kgo.Record{Value: []byte(value), Timestamp: time.UnixMilli(time.Now().UnixMilli())}
			want[partition] = append(want[partition], record)
			record.Topic, record.Partition = oddTopic, partition
			require.NoError(t, client.ProduceSync(fixture.Deadline(t, time.Minute), &record).FirstErr())
		}
		for i, batch := range slices.Collect(maps.Values(replaytest.BadBatches())) {
			produce(int32(i), "before")
			produceBatch(t, client, oddTopic, int32(i), replaytest.Encode(batch))
			produce(int32(i), "after")
		}

		out, err := replay(t, "--topic", oddTopic, "--to-topic", target)
		require.Equal(t, 3, exitCode(err))
		require.Equal(t, replayPartitions, strings.Count(out, "offsets 1 to 1 are missing"))
		requireRecords(t, want, readCommitted(t, c, target))
		_, err = backup(t, "verify")
		require.NoError(t, err)
		_, err = backup(t, "verify", "--read-data")
		require.Equal(t, 3, exitCode(err))
	})
}

// produceBatch sends an encoded batch to a partition that broker 1 leads.
func produceBatch(t *testing.T, client *kgo.Client, topic string, partition int32, batch []byte) {
	t.Helper()
	topics, err := kadm.NewClient(client).ListTopics(t.Context(), topic)
	require.NoError(t, err)
	request := kmsg.NewPtrProduceRequest()
	request.Acks = -1
	request.TimeoutMillis = 30_000
	request.Topics = []kmsg.ProduceRequestTopic{{
		Topic: topic, TopicID: topics[topic].ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batch}},
	}}
	response, err := request.RequestWith(fixture.Deadline(t, time.Minute), client.Broker(1))
	require.NoError(t, err)
	require.NoError(t, kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
}

func awaitRetention(t *testing.T, c *fixture.Cluster, topic, want string) {
	t.Helper()
	fixture.Eventually(t, topic+" has retention.ms="+want, func(ctx context.Context) error {
		described, err := c.Admin().DescribeTopicConfigs(ctx, topic)
		resource, missingErr := described.On(topic, nil)
		isWanted := func(setting kadm.Config) bool { return setting.Key == "retention.ms" && setting.MaybeValue() == want }
		return errors.Join(err, missingErr, fixture.ErrorUnless(slices.ContainsFunc(resource.Configs, isWanted), "it has another one"))
	})
}

// produceEveryKind produces records with every codec and producer type, an aborted transaction, null and empty fields, and a
// large record.
func produceEveryKind(t *testing.T, c *fixture.Cluster, topic string) {
	t.Helper()
	setLargeRecords(t, c, topic)
	require.NoError(t, load.Run(t.Context(), load.Config{
		Brokers: c.Cluster.Addresses(), Partitions: load.Partitions(replayPartitions, topic), Records: 15_000,
	}))
	client := newClient(t, c, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(2*largeRecordBytes))
	records := []*kgo.Record{
		{Topic: topic, Headers: []kgo.RecordHeader{{Key: "null"}, {Key: "", Value: []byte{}}}},
		{Topic: topic, Key: []byte{}, Value: []byte{}},
		{Topic: topic, Value: bytes.Repeat([]byte("x"), largeRecordBytes)},
		{Topic: topic, Partition: 1, Value: []byte("out of order"), Timestamp: time.Now().Add(-time.Hour)},
	}
	require.NoError(t, client.ProduceSync(fixture.Deadline(t, time.Minute), records...).FirstErr())
}

func setLargeRecords(t *testing.T, c *fixture.Cluster, topic string) {
	t.Helper()
	const key = "max.message.bytes"
	require.NoError(t, kafka.ConfigureTopic(t.Context(), c.Admin(), topic, kafka.Setting(key, allowLargeRecords[key])))
}

// readCommitted returns what a replay must keep of each record, by partition.
func readCommitted(t *testing.T, c *fixture.Cluster, topic string) map[int32][]kgo.Record {
	t.Helper()
	records := map[int32][]kgo.Record{}
	options := append(c.Client(), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	require.NoError(t, load.Read(fixture.Deadline(t, time.Minute), options, load.Partitions(replayPartitions, topic), func(r *kgo.Record) {
		kept := kgo.Record{Key: r.Key, Value: r.Value, Headers: r.Headers, Timestamp: r.Timestamp}
		records[r.Partition] = append(records[r.Partition], kept)
	}))
	return records
}

// requireRecords reports only the first difference, because the records are large.
func requireRecords(t *testing.T, want, got map[int32][]kgo.Record) {
	t.Helper()
	require.Len(t, got, replayPartitions)
	for partition, records := range want {
		require.Equal(t, len(records), len(got[partition]), "the number of records in partition %d", partition)
		for i := range records {
			require.Equal(t, records[i], got[partition][i], "record %d of partition %d", i, partition)
		}
	}
}
