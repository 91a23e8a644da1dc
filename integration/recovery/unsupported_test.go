//go:build integration && release

package recovery_test

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/format/recordbatch"
)

const firstSegment = "00000000000000000000.log"

// TestUnsupportedBatch selects logs that have 200 messages of format v1, 250 records, a batch of 33 MiB, and 250 more records. Each
// then gets three more. A third log has a batch whose length is damaged.
func TestUnsupportedBatch(t *testing.T) {
	const async, sync, damaged = "async", "sync", "damaged"
	ctx := fixture.Deadline(t, 10*time.Minute)
	c := fixture.Start(t, testbed.Config{Zones: 1, BucketOnlyZones: 2})
	z := c.Zones[0]
	logDir := func(topic string) string { return findLog(t, z.Broker.LogDirs, topic+"-0") }
	for _, topic := range []string{async, sync, damaged} {
		require.NoError(t, c.CreateTopic(ctx, topic, 1, map[string]string{"max.message.bytes": "67108864", "retention.ms": "-1"}))
	}
	require.NoError(t, z.Broker.Stop(ctx))
	writeOldMessages(t, logDir(async), 200)
	writeOldMessages(t, logDir(sync), 200)
	require.NoError(t, z.Broker.Start(ctx))

	client := newClient(t, c, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(64<<20))
	produce := func(topic string, records, bytes int) (err error) {
		for range records {
			err = errors.Join(err, client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: make([]byte, bytes)}).FirstErr())
		}
		return err
	}
	const oversized = config.MaxCopyBytes + 1<<20
	for _, topic := range []string{async, sync} {
		require.NoError(t, errors.Join(produce(topic, 250, 100), produce(topic, 1, oversized), produce(topic, 250, 100)))
	}
	require.NoError(t, produce(damaged, 100, 5000)) // Kafka's index has an entry for each of these batches.
	damageLength(t, logDir(damaged), 50)

	selectTopics := func(asynchronous, synchronous string) {
		lists := []kadm.AlterConfig{kafka.Setting("walbridge.backup.topics", asynchronous), kafka.Setting(syncTopicsKey, synchronous)}
		require.NoError(t, kafka.Configure(ctx, kadm.NewClient(newClient(t, c)), lists))
	}
	selectTopics(async+","+damaged, sync)
	awaitSyncStatus(t, z, 1)
	require.NoError(t, produce(async, 1, oversized))
	require.ErrorIs(t, produce(sync, 1, oversized), kerr.MessageTooLarge, "the buckets would lack an acknowledged record")
	require.NoError(t, errors.Join(produce(async, 3, 100), produce(sync, 3, 100)))

	skipped := func(first, last int64, reason string) catalog.Gap {
		return catalog.Gap{Range: storedlog.Range{First: first, Last: last}, Reason: reason, IsSkipped: true}
	}
	const oldFormat, tooLarge = "they have message format v0 or v1, which the backup does not support", "their batch exceeds the backup's limit of 32 MiB"
	want := map[string][]catalog.Gap{
		async:   {skipped(0, 199, oldFormat), skipped(450, 450, tooLarge), skipped(701, 701, tooLarge)},
		sync:    {skipped(0, 199, oldFormat), skipped(450, 450, tooLarge)},
		damaged: {skipped(50, 50, "they are corrupt in the leader's log")},
	}
	awaitGaps(t, z, want)

	// The checkpoint keeps the causes, and the daemon's check requests no skipped offset.
	require.NoError(t, errors.Join(z.Broker.Stop(ctx), z.Daemon.Stop(ctx), z.Daemon.Start(ctx), z.Broker.Start(ctx)))
	status := []string{"status", "--target", z.Daemon.Target()}
	output := fixture.AwaitOutput(t, status, 0, "no gap", "404 offsets", oldFormat)
	require.NotContains(t, output, "delete")
	awaitGaps(t, z, want)
	require.Zero(t, daemonStatus(t, c).GetBytesWritten())

	// Without its checkpoint of the high watermarks, the broker must commit the oversized batch again, which the buckets lack.
	require.NoError(t, z.Broker.Stop(ctx))
	require.NoError(t, os.Remove(filepath.Join(filepath.Dir(logDir(sync)), "replication-offset-checkpoint")))
	require.NoError(t, z.Broker.Start(ctx))
	fixture.AwaitOutput(t, status, 1, "sync-0 at offset 450", "move it to walbridge.backup.topics")
	consumer := newClient(t, c, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{sync: {0: kgo.NewOffset().At(449)}}))
	fetches := consumer.PollFetches(ctx)
	require.NoError(t, fetches.Err())
	require.EqualValues(t, 450, fetches[0].Topics[0].Partitions[0].HighWatermark)
	selectTopics(async+","+damaged+","+sync, "")
	fixture.AwaitOutput(t, status, 0, "synchronous: 0, records not uploaded yet: 0")
	selectTopics(async+","+damaged, sync)
	awaitSyncStatus(t, z, 1)
	awaitGaps(t, z, want)
	require.EqualValues(t, 704, endOffsets(t, c, sync)[0])

	for _, topic := range []string{async, sync} {
		_, err := c.Admin().DeleteTopic(ctx, topic)
		require.NoError(t, err)
		out, err := z.Daemon.Run(ctx, "backup", "replay", "--bootstrap-server", z.Broker.Address(), "--topic", topic, "--to-topic", topic+"-replayed")
		require.Equal(t, 3, exitCode(err), "%v: %s", err, out)
		require.Contains(t, string(out), "offsets 0 to 199 are missing: "+oldFormat)
		require.EqualValues(t, 503, endOffsets(t, c, topic+"-replayed")[0])
	}
}

// awaitGaps waits until verify reports exactly these gaps.
func awaitGaps(t *testing.T, z *testbed.Zone, want map[string][]catalog.Gap) {
	t.Helper()
	fixture.Eventually(t, "verify names the gaps", func(ctx context.Context) error {
		out, err := z.Daemon.Run(ctx, "backup", "verify", "--read-data", "--output", "json")
		var listing struct {
			Topics []struct {
				Topic      string
				Incomplete []catalog.Verdict
			}
		}
		if exitCode(err) != 3 || json.Unmarshal(out, &listing) != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		got := map[string][]catalog.Gap{}
		for _, topic := range listing.Topics {
			for _, verdict := range topic.Incomplete {
				got[topic.Topic] = verdict.Missing
			}
		}
		return fixture.ErrorUnless(fmt.Sprint(got) == fmt.Sprint(want), "the gaps are %v", got)
	})
}

// writeOldMessages fills the empty log of a stopped broker with messages of format v1, as Kafka 0.10 wrote them.
func writeOldMessages(t *testing.T, partitionDir string, count int) {
	var segment []byte
	for offset := range int64(count) {
		message := (&kmsg.MessageV1{Offset: offset, Magic: 1, Timestamp: time.Now().UnixMilli(), Value: []byte("old")}).AppendTo(nil)
		binary.BigEndian.PutUint32(message[recordbatch.LengthAt:], uint32(len(message)-recordbatch.LogOverhead))
		binary.BigEndian.PutUint32(message[recordbatch.LogOverhead:], crc32.ChecksumIEEE(message[recordbatch.MagicAt:]))
		segment = append(segment, message...)
	}
	require.NoError(t, os.WriteFile(filepath.Join(partitionDir, firstSegment), segment, 0o644))
}

// damageLength changes the length of one batch in a log whose batches have the same size, and one record each.
func damageLength(t *testing.T, partitionDir string, offset int64) {
	path := filepath.Join(partitionDir, firstSegment)
	batchBytes := recordbatch.LogOverhead + int64(binary.BigEndian.Uint32([]byte(fixture.ReadFile(t, path))[recordbatch.LengthAt:]))
	segment, err := os.OpenFile(path, os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = segment.WriteAt([]byte{0x10}, offset*batchBytes+recordbatch.LengthAt)
	require.NoError(t, errors.Join(err, segment.Close()))
}
