//go:build integration && release

package recovery_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// TestRestoreAfterAsyncBackup replaces a broker whose backup is asynchronous, as the restore guide describes. The new
// broker's logs have exactly the uploaded records.
func TestRestoreAfterAsyncBackup(t *testing.T) {
	const topic, partitions = "orders", 3
	ctx := t.Context()
	c := fixture.Start(t, testbed.Config{Zones: 2, BucketOnlyZones: 1, Upload: topic})
	lost := c.Zones[0]
	createTopic(t, c, topic, 1, 1, 1)
	producer := c.Produce(t, load.SteadyConfig{Topic: topic, Partitions: partitions, Producers: 4, Rate: 200, Bytes: 10_000})
	awaitProgress(t, producer)
	awaitProgress(t, producer) // Each log has now rolled a segment.

	resume := sync.OnceFunc(producer.Pause())
	defer resume()
	awaitExport(t, c, lost, topic)
	uploaded := endOffsets(t, c, topic)

	// Without its daemon, the broker acknowledges records that never reach the backup.
	lost.Daemon.Kill()
	client := newClient(t, c, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for partition := range int32(partitions) {
		record := &kgo.Record{Topic: topic, Partition: partition, Value: []byte("not uploaded")}
		require.NoError(t, client.ProduceSync(fixture.Deadline(t, time.Minute), record).FirstErr())
		require.Equal(t, uploaded[partition], record.Offset)
	}
	lost.Broker.Kill()

	replacement, err := lost.Replacement(ctx)
	require.NoError(t, err)
	t.Cleanup(replacement.Close)
	restored := map[int32]int64{}
	for _, p := range runRestore(t, c, replacement).Partitions {
		require.Empty(t, p.Missing)
		restored[p.Partition] = p.Next
		name := fmt.Sprint(topic, "-", p.Partition)
		_, extraBytes, err := testbed.CompareLogs(findLog(t, replacement.Broker.LogDirs, name), findLog(t, lost.Broker.LogDirs, name))
		require.NoError(t, err, name)
		require.Negative(t, extraBytes, "the restored %s must be a proper prefix of the original", name)
	}
	require.Equal(t, uploaded, restored, "the end offsets in the report")

	require.NoError(t, replacement.Broker.Start(ctx))
	awaitLeaders(t, c, topic)
	require.Equal(t, uploaded, endOffsets(t, c, topic), "the end offsets on the new broker")
	resume()
	awaitProgress(t, producer) // The producers continue with their sequence numbers.
	stopAndVerify(t, producer)

	t.Run("crash under load", func(t *testing.T) { testAsyncCrash(t, c, replacement, topic, partitions) })
}

// testAsyncCrash loses a host while its uploads are in flight. A log may then lack its end, but any other loss must be named.
func testAsyncCrash(t *testing.T, c *fixture.Cluster, z *testbed.Zone, topic string, partitions int) {
	before := endOffsets(t, c, topic)
	producer := c.Produce(t, load.SteadyConfig{Topic: topic, Partitions: partitions, Producers: 4, Rate: 400, Bytes: 10_000, Pipelined: true})
	require.NoError(t, producer.AwaitAcks(t.Context(), 2000))
	z.Daemon.Kill()
	z.Broker.Kill()
	producer.Close()

	newDisk := t.TempDir()
	out, err := z.Daemon.Run(t.Context(), "backup", "restore", "--broker", fmt.Sprint(z.Broker.ID), "--log-dir", newDisk,
		"--bootstrap-server", controller(c).Address(), "--accept-data-loss", "--output", "json")
	require.NoError(t, err, "%s", out)
	var report restoreReport
	require.NoError(t, json.Unmarshal(out, &report))
	require.Len(t, report.Partitions, partitions)
	for _, p := range report.Partitions {
		name := fmt.Sprint(topic, "-", p.Partition)
		require.Greater(t, p.Next, before[p.Partition], "%s has no record of the load", name)
		if len(p.Missing) > 0 {
			require.True(t, report.Accepted, "%s has a gap, so the restore must need the operator's consent", name)
			continue
		}
		_, extraBytes, err := testbed.CompareLogs(filepath.Join(newDisk, name), findLog(t, z.Broker.LogDirs, name))
		require.NoError(t, err, name)
		require.LessOrEqual(t, extraBytes, int64(0), "the restored %s must be a prefix of the original", name)
	}
}
