//go:build integration

package recovery_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/file"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

const (
	replayPartitions = 3
	// largeRecordBytes exceeds the default of max.message.bytes.
	largeRecordBytes = 3 << 20
	// shortRetention makes GC compare windows with the pins as early as the daemon allows.
	shortRetention = "retention: 1m\ncombine: {object_age: 1s}\ntimeouts: {copy: 5s}\n"
)

var allowLargeRecords = map[string]string{"max.message.bytes": "4194304"}

// TestReplay has two clusters that share their buckets. The second one is a single broker, which is lost.
func TestReplay(t *testing.T) {
	const deletedTopic, lostTopic, continuedTopic = "deleted", "lost", "continued"
	ctx := t.Context()
	buckets := t.TempDir()
	archive := filepath.Join(buckets, "archive")
	require.NoError(t, file.Init(archive))
	backUp := func(topics ...string) kafka.Config {
		return kafka.Config{Properties: map[string]string{syncTopicsKey: strings.Join(topics, ",")}}
	}
	// Broker 1 backs up only deletedTopic, so that no other topic keeps its windows from GC.
	c := fixture.Start(t, testbed.Config{
		ZonesDir: buckets, Kafka: backUp(deletedTopic, continuedTopic), DaemonYAML: shortRetention + "archive: file://" + archive + "\n",
	})
	// The operator has only this file. It names no cluster and no daemon.
	yaml := "archive: file://" + archive + "\nzones:\n"
	for _, z := range c.Zones {
		yaml += fmt.Sprintf("  - {name: %s, url: file://%s}\n", z.Name, z.Daemon.ZoneDir(z.Name))
	}
	replayArgs := []string{"backup", "replay", "--config", fixture.TempFile(t, yaml), "--bootstrap-server", controller(c).Address()}
	replay := func(t *testing.T, args ...string) (string, error) {
		out, err := fixture.Walbridge(t, slices.Concat(replayArgs, args)...).CombinedOutput()
		t.Logf("replay %s:\n%s", args, out)
		return string(out), err
	}

	// These records grow old during the first subtests.
	require.NoError(t, c.CreateTopicLedBy(ctx, deletedTopic, replayPartitions, 1))
	produceEveryKind(t, c, deletedTopic)
	require.NoError(t, c.Reassign(ctx, deletedTopic, 2, 3, 1))
	produceEveryKind(t, c, deletedTopic)

	single := fixture.Start(t, testbed.Config{Zones: 1, BucketOnlyZones: 2, ZonesDir: buckets, Kafka: backUp(lostTopic)})
	require.NoError(t, single.CreateTopicLedBy(ctx, lostTopic, replayPartitions, 1))
	produceEveryKind(t, single, lostTopic)
	lostRecords := readCommitted(t, single, lostTopic)
	single.Close()
	require.NoError(t, os.RemoveAll(single.Zones[0].Broker.LogDirs[0]))

	t.Run("lost single broker", func(t *testing.T) {
		listing, err := replay(t)
		require.NoError(t, err)
		require.Regexp(t, `(?m)^lost +3 +20\S+ +20\S+ +\d.* `+single.Cluster.ID+`$`, listing)

		out, err := replay(t, "--topic", lostTopic)
		require.NoError(t, err)
		require.Regexp(t, `Omitted \d+ records of aborted`, out)
		require.Contains(t, out, "--reset-offsets --to-datetime 20")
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
		killed := fixture.Walbridge(t, slices.Concat(replayArgs, args)...)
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

		formerLeader := c.Zones[0]
		awaitGC(t, formerLeader, "pinned: the log of "+deletedTopic)
		_, err = c.Admin().DeleteTopic(ctx, deletedTopic)
		require.NoError(t, err)
		awaitGC(t, formerLeader, "Kafka has recently deleted")
		for _, z := range slices.Repeat(c.Zones, 3) {
			runGC(t, z)
		}

		listing, err := replay(t)
		require.NoError(t, err)
		require.Contains(t, listing, deletedTopic+" (deleted)")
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

func runGC(t *testing.T, z *testbed.Zone) string {
	t.Helper()
	out, err := fixture.Walbridge(t, "backup", "gc", "--target", z.Daemon.Target()).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

// awaitGC runs GC until it gives a reason for one of the windows.
func awaitGC(t *testing.T, z *testbed.Zone, reason string) {
	t.Helper()
	require.NoError(t, await.Until(t.Context(), 4*time.Minute, "GC reports "+reason, func(ctx context.Context) error {
		out := runGC(t, z)
		if strings.Contains(out, reason) {
			return nil
		}
		return errors.Join(errors.New(out), await.Sleep(ctx, time.Second))
	}))
}
