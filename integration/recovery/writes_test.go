//go:build integration

package recovery_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
)

var (
	bucketLink testbed.Link
	// oneBroker has default settings. Its tests are in the package's last files, so that it does not run beside other clusters.
	oneBroker = fixture.Shared{Config: testbed.Config{
		Zones: 1, BucketOnlyZones: 2, Latency: latency.Express, BucketLink: &bucketLink, Upload: asyncTopic,
	}}
)

func TestMain(m *testing.M) {
	defer oneBroker.Close()
	m.Run()
}

// TestBackupCombines counts the daemon's writes under steady loads.
func TestBackupCombines(t *testing.T) {
	const steadyTopic, partitions, producers = "steady", 4, 10
	c := oneBroker.Get(t)
	leaders := slices.Repeat([]int32{1}, partitions)
	createTopic(t, c, steadyTopic, leaders...)
	createTopic(t, c, asyncTopic, leaders...)
	selectSyncTopics(t, c, steadyTopic)
	awaitSyncStatus(t, c.Zones[0], partitions)

	// measure returns what five seconds of a load add to the backup, and the writes per second.
	measure := func(t *testing.T, cfg load.SteadyConfig) (storedCounts, float64) {
		cfg.Partitions, cfg.Producers = partitions, producers
		cfg.Poisson, cfg.Scatter, cfg.Pipelined = true, true, true
		producer := c.Produce(t, cfg)
		require.NoError(t, producer.AwaitAcks(t.Context(), int(2*cfg.Rate))) // The broker's code is compiled meanwhile.
		start, first := time.Now(), daemonStatus(t, c).GetFramesWritten()
		require.NoError(t, producer.AwaitAcks(t.Context(), int(5*cfg.Rate)))
		writes := daemonStatus(t, c).GetFramesWritten() - first
		perSecond := float64(writes) / time.Since(start).Seconds()
		stopAndVerify(t, producer)
		stored := countStored(t, c, cfg.Topic)
		t.Logf("%.1f writes per second; %d uploads in %d frames", perSecond, stored.uploads, stored.frames)
		require.Positive(t, writes)
		return stored, perSecond
	}
	t.Run("asynchronous", func(t *testing.T) {
		_, writesPerSecond := measure(t, load.SteadyConfig{Topic: asyncTopic, Rate: 200, Bytes: 5000})
		require.LessOrEqual(t, writesPerSecond, 5.0)
	})
	t.Run("synchronous", func(t *testing.T) {
		stored, writesPerSecond := measure(t, load.SteadyConfig{Topic: steadyTopic, Rate: 500})
		require.LessOrEqual(t, writesPerSecond, 45.0)
		require.GreaterOrEqual(t, stored.uploads, 2*stored.frames)
	})
	t.Run("price", func(t *testing.T) {
		const dollarsPerWritePerSecond = 3 * 0.00113 / 1000 * 730 * 3600 // Three buckets of S3 Express, for a month.
		const dollarsPerBytePerSecond = 3 * 0.0032 / (1 << 30) * 730 * 3600
		status := daemonStatus(t, c)
		require.Positive(t, status.GetWritesPerSecond())
		require.Positive(t, status.GetWriteBytesPerSecond())
		want := dollarsPerWritePerSecond*status.GetWritesPerSecond() + dollarsPerBytePerSecond*status.GetWriteBytesPerSecond()
		require.InEpsilon(t, want, status.GetWriteDollarsPerMonth(), 1e-6)
	})
}

// TestBackupIsolation selects two old topics behind a slow link, and times the acks of a third. One of the old logs is corrupt.
func TestBackupIsolation(t *testing.T) {
	const (
		probeTopic, backlogTopic, corruptTopic = "probe", "backlog", "corrupt"
		recordBytes                            = 50_000
		backlogBytes, corruptBytes             = 40_000_000, 4_000_000
	)
	c := oneBroker.Get(t)
	for topic, bytes := range map[string]int{backlogTopic: backlogBytes, corruptTopic: corruptBytes} {
		createTopic(t, c, topic, 1)
		producer := c.Produce(t, load.SteadyConfig{Topic: topic, Partitions: 1, Bytes: recordBytes})
		require.NoError(t, producer.Send(fixture.Deadline(t, time.Minute), bytes/recordBytes))
	}
	afterCorruptBatch := corruptFirstBatch(t, filepath.Join(c.Zones[0].Broker.LogDirs[0], corruptTopic+"-0"))

	// An ack takes two delays. Each MB of the backlog takes 120 ms to reach three buckets.
	bucketLink.Limit(25e6, 50*time.Millisecond)
	createTopic(t, c, probeTopic, 1)
	selectSyncTopics(t, c, probeTopic)
	awaitSyncStatus(t, c.Zones[0], 1)
	probe := c.Produce(t, load.SteadyConfig{Topic: probeTopic, Partitions: 1, Rate: 20})
	require.NoError(t, probe.AwaitAcks(t.Context(), 15))
	control := meanLatency(probe.Acks(time.Time{})[5:]) // The first acks wait for new connections.

	before := daemonStatus(t, c).GetBytesWritten()
	start := time.Now()
	selectSyncTopics(t, c, probeTopic, backlogTopic, corruptTopic)
	fixture.Eventually(t, "the backlog is stored", func(context.Context) error {
		written := daemonStatus(t, c).GetBytesWritten() - before
		return fixture.ErrorUnless(written >= backlogBytes, "%d bytes", written)
	})
	require.NoError(t, probe.Stop(fixture.Deadline(t, time.Minute)))
	beside := meanLatency(probe.Acks(start))
	t.Logf("mean ack: %v alone, %v beside the backlog, which took %v", control, beside, time.Since(start))
	bucketLink.Limit(0, 0)
	require.NoError(t, probe.Err())
	require.Less(t, beside, 3*control)

	awaitPin(t, c, corruptTopic, func(pin *framev1.Pin) bool { return len(pin.GetSkipped()) > 0 })
	fixture.Eventually(t, "the records behind the corrupt batch are stored", func(context.Context) error {
		report := daemonStatus(t, c).GetAgent().GetReport()
		return fixture.ErrorUnless(len(report.GetUnrestorable())+len(report.GetRejectedSections()) == 0, "report: %v", report)
	})
	out, err := c.Zones[0].Daemon.Run(t.Context(), "backup", "export", "--topic", corruptTopic, "--dir", t.TempDir(), "--output", "json")
	require.Equal(t, 3, exitCode(err), "%s", out)
	var report restoreReport
	require.NoError(t, json.Unmarshal(out, &report), "%s", out)
	corrupt := catalog.Gap{Range: storedlog.Range{Last: afterCorruptBatch - 1}, Reason: "they are corrupt in the leader's log", IsSkipped: true}
	require.Equal(t, []catalog.Gap{corrupt}, report.Partitions[0].Missing)
	require.LessOrEqual(t, countStored(t, c, corruptTopic).bytes, 2*corruptBytes)
	require.LessOrEqual(t, countStored(t, c, backlogTopic).bytes, 2*backlogBytes)
}

// corruptFirstBatch changes the records at the start of a partition's log, but not their batch's header. It returns the offset
// after that batch.
func corruptFirstBatch(t *testing.T, partitionDir string) int64 {
	t.Helper()
	path := filepath.Join(partitionDir, "00000000000000000000.log")
	var batch kmsg.RecordBatch
	require.NoError(t, batch.ReadFrom([]byte(fixture.ReadFile(t, path))))
	segment, err := os.OpenFile(path, os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = segment.WriteAt([]byte("corrupt"), 1000)
	require.NoError(t, errors.Join(err, segment.Close()))
	return batch.FirstOffset + int64(batch.LastOffsetDelta) + 1
}

func meanLatency(acks []load.Ack) time.Duration {
	var total time.Duration
	for _, ack := range acks {
		total += ack.Latency
	}
	return total / time.Duration(len(acks))
}

func daemonStatus(t *testing.T, c *fixture.Cluster) *walbridgev1.GetStatusResponse {
	t.Helper()
	status, err := c.Zones[0].Status(t.Context())
	require.NoError(t, err)
	return status
}

// storedCounts describes the frames that have sections of one topic. bytes is the size of those sections.
type storedCounts struct{ frames, uploads, bytes int }

func countStored(t *testing.T, c *fixture.Cluster, topic string) (counts storedCounts) {
	t.Helper()
	stream, err := c.Zones[0].Daemon.Client().ListFrames(t.Context(), &walbridgev1.ListFramesRequest{Topic: topic})
	require.NoError(t, err)
	for {
		frame, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return counts
		}
		require.NoError(t, err)
		uploads := map[string]bool{}
		for _, entry := range frame.GetIndex().GetEntries() {
			if entry.GetTopic() == topic {
				uploads[string(entry.GetSegmentId()[:8])] = true // The sections of an upload share the first half of their ids.
				counts.bytes += int(entry.GetLength())
			}
		}
		counts.frames++
		counts.uploads += len(uploads)
	}
}
