//go:build integration && release

package recovery_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// megabit is 1 Mbit/s in bytes per second.
const megabit = 1e6 / 8

// TestBackupCatchesUp disturbs a backup that keeps up with a steady load. The load continues, and the backup must catch up.
func TestBackupCatchesUp(t *testing.T) {
	// The bucket is four times as slow as a regional one, so 11 MB/s stand for 45. That exceeds the rate of a log's initial upload.
	t.Run("restart", func(t *testing.T) {
		c := fixture.Start(t, testbed.Config{Zones: 1, Latency: latency.Standard.Scaled(4), Upload: asyncTopic})
		forBothBackups(t, c, 11e6, func(t *testing.T, l steadyLoad) {
			require.NoError(t, c.Zones[0].Daemon.Stop(t.Context()))
			require.NoError(t, c.Zones[0].Daemon.Start(t.Context()))
			l.awaitCaughtUp(t)
		})
	})

	// Each record crosses the link to three buckets, so 4.5 MB/s use 72 % of it.
	t.Run("slow_link", func(t *testing.T) {
		const linkRate, loadRate = 150 * megabit, 4.5e6
		var link testbed.Link
		link.Limit(linkRate, 0)
		c := fixture.Start(t, testbed.Config{Zones: 1, BucketOnlyZones: 2, Latency: latency.Express, BucketLink: &link, Upload: asyncTopic})
		forBothBackups(t, c, loadRate, func(t *testing.T, l steadyLoad) {
			require.NoError(t, c.Zones[0].Daemon.Pause())
			time.Sleep(5 * time.Second)
			require.NoError(t, c.Zones[0].Daemon.Resume())
			l.awaitCaughtUp(t)
		})

		t.Run("overloaded", func(t *testing.T) {
			const slowRate = 40 * megabit
			l := startSteadyLoad(t, c, asyncTopic, loadRate)
			status := []string{"status", "--target", c.Zones[0].Daemon.Target()}
			link.Limit(slowRate, 0)
			start, before := time.Now(), daemonStatus(t, c).GetBytesWritten()
			t.Log(fixture.AwaitOutput(t, status, 1, "the backup is falling behind"))
			linkShare := 3 * float64(daemonStatus(t, c).GetBytesWritten()-before) / time.Since(start).Seconds() / slowRate
			t.Logf("stored frames have used %.0f %% of the link", 100*linkShare)
			require.Greater(t, linkShare, 0.5, "a slow link only limits the throughput")

			link.Limit(0, 0)
			l.awaitCaughtUp(t)
			fixture.AwaitOutput(t, status, 0)
		})
	})
}

// forBothBackups runs a test beside a steady load on the asynchronous backup, and then on the synchronous one.
func forBothBackups(t *testing.T, c *fixture.Cluster, bytesPerSecond float64, test func(*testing.T, steadyLoad)) {
	const synchronousTopic = "awaited"
	leaders := slices.Repeat([]int32{1}, steadyPartitions)
	replicas := slices.Collect(slices.Chunk(leaders, 1))
	require.NoError(t, c.CreateTopicOn(t.Context(), asyncTopic, nil, replicas...))
	require.NoError(t, c.CreateTopicOn(t.Context(), synchronousTopic, nil, replicas...))
	selectSyncTopics(t, c, synchronousTopic)
	awaitSyncStatus(t, c.Zones[0], steadyPartitions)
	warmUp := startSteadyLoad(t, c, asyncTopic, bytesPerSecond/3) // A cold JVM would be a disturbance too.
	require.NoError(t, warmUp.Stop(t.Context()))
	t.Run("asynchronous", func(t *testing.T) { test(t, startSteadyLoad(t, c, asyncTopic, bytesPerSecond)) })
	t.Run("synchronous", func(t *testing.T) { test(t, startSteadyLoad(t, c, synchronousTopic, bytesPerSecond)) })
}

const steadyPartitions = 12

// steadyLoad is a group of producers that do not slow down if their acks are late.
type steadyLoad struct {
	*load.Steady
	cluster          *fixture.Cluster
	recordsPerSecond float64
}

// startSteadyLoad returns once the backup keeps up with the load. The load ends with the test, and no record may have failed.
func startSteadyLoad(t *testing.T, c *fixture.Cluster, topic string, bytesPerSecond float64) steadyLoad {
	t.Helper()
	const recordBytes = 20_000
	rate := bytesPerSecond / recordBytes
	producers := c.Produce(t, load.SteadyConfig{
		Topic: topic, Partitions: steadyPartitions, Rate: rate, Bytes: recordBytes, Burst: 5, Sticky: true, Pipelined: true,
		Producers: 6, // One connection has only 4 MiB in flight.
		Client:    append(c.Client(), kgo.ProducerBatchMaxBytes(256<<10)),
	})
	t.Cleanup(func() { require.NoError(t, producers.Err()) })
	l := steadyLoad{Steady: producers, cluster: c, recordsPerSecond: rate}
	l.awaitCaughtUp(t)
	return l
}

// awaitCaughtUp waits until, for five seconds in a row, neither the acks nor the uploads are more than two seconds behind.
func (l steadyLoad) awaitCaughtUp(t *testing.T) {
	t.Helper()
	const maxDelay, steadyTime = 2 * time.Second, 5 * time.Second
	start := time.Now()
	lastBehind := start
	fixture.Eventually(t, "the backup keeps up", func(ctx context.Context) error {
		status, err := l.cluster.Zones[0].Status(ctx)
		if err != nil {
			return err
		}
		uploadDelay := time.Duration(float64(status.GetAgent().GetReport().GetLagRecords()) / l.recordsPerSecond * float64(time.Second))
		ackDelay := l.MaxLatency(time.Now())
		if !status.GetAgentConnected() || max(uploadDelay, ackDelay) > maxDelay {
			lastBehind = time.Now()
		}
		return fixture.ErrorUnless(time.Since(lastBehind) > steadyTime, "the uploads are %v behind, and the acks %v", uploadDelay, ackDelay)
	})
	t.Logf("the backup has kept up after %v", lastBehind.Sub(start).Round(time.Second))
}
