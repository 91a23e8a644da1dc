//go:build integration && release

package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/backends/file"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/internal/sim"
	"github.com/walbridge/walbridge/internal/sleep"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

const (
	// steadyTopic has long-lived verifying producers. mixedTopic receives every codec and producer type.
	steadyTopic, mixedTopic = "steady", "mixed"
	restorePartitions       = 6
)

// archiveConfig moves objects to the archive as early as the daemon allows.
const archiveConfig = `archive: file://%s
retention: 1m
combine: {object_age: 1s}
timeouts: {copy: 5s}
`

// TestRestore destroys a broker's disks under load and restores its logs while one bucket is unreachable. It first waits
// until the oldest records are archived, which takes minutes. Each round runs every case.
func TestRestore(t *testing.T) {
	t.Run("dead JBOD disk", testDeadDisk) // Its broker must restart in time, so it does not share the cores with the other cluster.
	ctx := t.Context()
	cfg := testbed.Config{
		Dir: socketdir.New(t), Upload: steadyTopic + "," + mixedTopic,
		Kafka: kafka.Config{OneController: true, LogDirs: 2, Properties: map[string]string{syncTopicsKey: ".*"}},
	}
	archive := filepath.Join(cfg.Dir, "archive")
	require.NoError(t, file.Init(archive))
	cfg.DaemonYAML = fmt.Sprintf(archiveConfig, archive)
	c := fixture.Start(t, cfg)
	random := rand.New(rand.NewPCG(sim.Seed(t), 0))
	createTopic(t, c, steadyTopic, 1, 2, 3, 1, 2, 3)
	createTopic(t, c, mixedTopic, 1, 2, 3, 1, 2, 3)
	steady := c.Produce(t, load.SteadyConfig{
		Topic: steadyTopic, Partitions: restorePartitions, Producers: 4, Rate: 100, Bytes: 3000,
	})
	produce := func(t *testing.T) {
		require.NoError(t, load.Run(ctx, load.Config{
			Brokers: c.Cluster.Addresses(), Partitions: load.Partitions(restorePartitions, mixedTopic),
			Records: 3000, Seed: random.Uint64(),
		}))
		awaitProgress(t, steady)
	}
	produce(t)
	require.True(t, t.Run("rebooted host", func(t *testing.T) { testRebootedHost(t, c) }))
	awaitArchived(t, c, steady, archive)

	cases := []struct {
		name    string
		prepare func(*testing.T, *testbed.Zone)
	}{
		{"after a reassignment", func(t *testing.T, z *testbed.Zone) {
			require.NoError(t, c.Reassign(ctx, steadyTopic, int32(z.Broker.ID)))
		}},
		{"after a temporary second replica", func(t *testing.T, z *testbed.Zone) {
			require.NoError(t, c.Reassign(ctx, steadyTopic, 3, int32(z.Broker.ID)))
			require.NoError(t, c.Reassign(ctx, steadyTopic, int32(z.Broker.ID)))
		}},
		{"after a log directory move", func(t *testing.T, z *testbed.Zone) {
			require.NoError(t, c.SwapLogDirs(ctx, z, mixedTopic))
			require.NoError(t, c.SwapLogDirs(ctx, z, steadyTopic))
		}},
		{"after DeleteRecords", func(t *testing.T, _ *testbed.Zone) {
			ends, err := c.Admin().ListEndOffsets(ctx, mixedTopic)
			require.NoError(t, errors.Join(err, ends.Error()))
			offsets := kadm.Offsets{}
			ends.Each(func(o kadm.ListedOffset) { offsets.AddOffset(o.Topic, o.Partition, o.Offset/2, -1) })
			deleted, err := c.Admin().DeleteRecords(ctx, offsets)
			require.NoError(t, errors.Join(err, deleted.Error()))
		}},
	}
	for _, tc := range slices.Repeat(cases, fixture.Rounds()) {
		victim, unreachable := c.Zones[random.IntN(2)], c.Zones[random.IntN(3)] // Broker 3 is the controller.
		passed := t.Run(tc.name, func(t *testing.T) {
			t.Logf("broker %d loses its disks; the bucket of %s is unreachable", victim.Broker.ID, unreachable.Name)
			tc.prepare(t, victim)
			awaitRestorable(t, c)
			fixture.Eventually(t, "the broker has stored the pins of its new partitions", func(ctx context.Context) error {
				_, err := victim.Restore(ctx, "--dry-run")
				return err
			})
			killed := time.Now()
			victim.Broker.Kill()
			victim.Daemon.Kill()
			unreachable.Bucket.Inject(outage)
			defer unreachable.Bucket.Heal()
			replaceDisks(t, c, victim)
			require.NoError(t, victim.Daemon.Start(ctx))
			require.NoError(t, victim.Broker.Start(ctx))
			awaitLeaders(t, c, steadyTopic, mixedTopic)
			t.Logf("serving %v after the failure", time.Since(killed))
			produce(t) // The steady producers continue with their sequence numbers.
		})
		if !passed {
			return
		}
	}
	stopAndVerify(t, steady)
	require.NoError(t, c.ExitErr())
}

// testDeadDisk restarts a broker with a dead disk, and replaces that disk later.
func testDeadDisk(t *testing.T) {
	const topic, partitions = "jbod", 12
	// Kafka creates blank logs only if the broker is back before its session expires. That must also hold on a slow machine.
	properties := map[string]string{syncTopicsKey: topic, "broker.session.timeout.ms": "30000"}
	c := fixture.Start(t, testbed.Config{Zones: 2, Kafka: kafka.Config{OneController: true, LogDirs: 2, Properties: properties}})
	ctx, z := t.Context(), c.Zones[0]
	createTopic(t, c, topic, slices.Repeat([]int32{1}, partitions)...)
	producer := c.Produce(t, load.SteadyConfig{Topic: topic, Partitions: partitions, Rate: 100})
	awaitProgress(t, producer)
	awaitPin(t, c, topic, (*framev1.Pin).GetBackedUp)
	survivor, dead := z.Broker.LogDirs[0], z.Broker.LogDirs[1]
	countLogs := func() int {
		logs, err := filepath.Glob(filepath.Join(survivor, topic+"-*"))
		require.NoError(t, err)
		return len(logs)
	}
	intact := countLogs()

	z.Broker.Kill()
	deleteDirs(t, dead)
	require.NoError(t, os.Symlink(dead, dead)) // Like on a dead disk, every access fails, but not with ENOENT.
	require.NoError(t, z.Broker.Start(ctx))
	require.Greater(t, countLogs(), intact, "Kafka has created no blank log, so this test shows nothing")

	require.NoError(t, z.Broker.Stop(fixture.Deadline(t, time.Minute)))
	deleteDirs(t, dead)
	out, err := z.StartAfterRestore(ctx)
	require.NoError(t, err, "%s", out)
	awaitLeaders(t, c, topic)
	stopAndVerify(t, producer)
}

// testRebootedHost lets the old host return and acknowledge records while a new disk is being restored.
func testRebootedHost(t *testing.T, c *fixture.Cluster) {
	const topic, exitFailed = "reboot", 1
	ctx, z := t.Context(), c.Zones[0]
	createTopic(t, c, topic, 1)
	producer := c.Produce(t, load.SteadyConfig{Topic: topic, Partitions: 1, Rate: 100})
	awaitProgress(t, producer)
	awaitPin(t, c, topic, (*framev1.Pin).GetBackedUp)
	z.Broker.Kill()

	newDisk := z.Broker.LogDirs[0] + ".new"
	args := []string{"backup", "restore", "--broker", "1", "--log-dir", newDisk, "--bootstrap-server", controller(c).Address()}
	var output strings.Builder
	restore := z.Daemon.Command(ctx, args...)
	restore.Stdout, restore.Stderr = &output, &output
	for _, bucket := range c.Buckets { // The restore begins to write with a listing, so it cannot finish before it is stopped.
		bucket.Inject(s3test.Fault{Op: s3test.ListObjects, Kind: s3test.Slow, Times: -1})
	}
	require.NoError(t, restore.Start())
	fixture.Eventually(t, "the restore is writing", func(context.Context) error {
		_, err := os.Stat(filepath.Join(newDisk, "walbridge-restore"))
		return err
	})
	require.NoError(t, restore.Process.Signal(syscall.SIGSTOP))
	healBuckets(c)

	require.NoError(t, z.Broker.Start(ctx))
	awaitLeaders(t, c, topic, steadyTopic, mixedTopic)
	awaitProgress(t, producer)
	z.Broker.Kill()
	awaitSessionExpiry(t, c, z.Broker)
	require.NoError(t, restore.Process.Signal(syscall.SIGCONT))
	require.Equal(t, exitFailed, exitCode(restore.Wait()), output.String())
	require.Contains(t, output.String(), "the old broker has led")

	out, err := z.Daemon.Run(ctx, args...)
	require.NoError(t, err, "%s", out)
	deleteDirs(t, z.Broker.LogDirs...)
	require.NoError(t, os.Rename(newDisk, z.Broker.LogDirs[0]))
	out, err = z.StartAfterRestore(ctx)
	require.NoError(t, err, "%s", out)
	awaitLeaders(t, c, topic, steadyTopic, mixedTopic)
	stopAndVerify(t, producer)
	_, err = c.Admin().DeleteTopic(ctx, topic) // The later cases count the partitions.
	require.NoError(t, err)
}

// replaceDisks empties the broker's log directories, restores them, and compares the result with the original logs.
func replaceDisks(t *testing.T, c *fixture.Cluster, z *testbed.Zone) {
	var originals []string
	for _, dir := range z.Broker.LogDirs {
		lost := dir + ".lost"
		require.NoError(t, errors.Join(os.RemoveAll(lost), os.Rename(dir, lost), os.Mkdir(dir, 0o755)))
		originals = append(originals, lost)
	}
	for _, p := range runRestore(t, c, z).Partitions {
		name := fmt.Sprint(p.Topic, "-", p.Partition)
		_, extraBytes, err := testbed.CompareLogs(findLog(t, z.Broker.LogDirs, name), findLog(t, originals, name))
		require.NoError(t, err, name)
		require.LessOrEqual(t, extraBytes, int64(0), "the restored %s must be a prefix of the original", name)
	}
}

// awaitRestorable waits for a new report from each agent in which all its logs are restorable.
func awaitRestorable(t *testing.T, c *fixture.Cluster) {
	since := time.Now()
	fixture.Eventually(t, "all logs are restorable", func(ctx context.Context) error {
		topics, err := c.Admin().ListTopics(ctx, steadyTopic, mixedTopic)
		if err != nil {
			return err
		}
		leaderCounts := map[int]int{}
		topics.EachPartition(func(p kadm.PartitionDetail) { leaderCounts[int(p.Leader)]++ })
		for _, z := range c.Zones {
			status, err := z.Status(ctx)
			if err != nil {
				return err
			}
			agent, want := status.GetAgent(), leaderCounts[z.Broker.ID]
			if report := agent.GetReport(); !agent.GetTime().AsTime().After(since) || int(report.GetPartitions()) != want ||
				report.GetLagRecords() > 100 || len(report.GetUnrestorable()) > 0 {
				return fmt.Errorf("broker %d leads %d partitions; agent status: %v", z.Broker.ID, want, agent)
			}
		}
		return nil
	})
}

// awaitArchived pauses the producer until GC has archived a window of every broker. GC stores the window's summary only after it has
// deleted the objects from the zonal buckets.
func awaitArchived(t *testing.T, c *fixture.Cluster, producer *load.Steady, archive string) {
	defer producer.Pause()()
	for _, z := range c.Zones {
		require.NoError(t, await.Until(t.Context(), 5*time.Minute, "a window is archived", func(ctx context.Context) error {
			summaries, err := filepath.Glob(filepath.Join(archive, "*", strconv.Itoa(z.Broker.ID), "*", "*", "summary-*"))
			if len(summaries) == 0 {
				return errors.Join(fmt.Errorf("no window of broker %d", z.Broker.ID), err, sleep.For(ctx, 5*time.Second))
			}
			return nil
		}))
	}
}

// TestRestoreOfAllBrokers destroys the disks of all brokers that have partitions. Broker 3 has the controller, and stands for the
// spare broker of the restore guide.
func TestRestoreOfAllBrokers(t *testing.T) {
	const replicatedTopic = "replicated"
	ctx := t.Context()
	properties := map[string]string{syncTopicsKey: steadyTopic + "," + replicatedTopic}
	c := fixture.Start(t, testbed.Config{Kafka: kafka.Config{OneController: true, Properties: properties}})
	createTopic(t, c, steadyTopic, 1, 2)
	require.NoError(t, c.CreateTopicOn(ctx, replicatedTopic, nil, []int32{1, 2}))
	steady := c.Produce(t, load.SteadyConfig{Topic: steadyTopic, Partitions: 2, Rate: 100, Bytes: 1000, Pipelined: true})
	awaitProgress(t, steady)
	awaitPin(t, c, replicatedTopic, (*framev1.Pin).GetBackedUp)
	for partition := range int32(2) { // Each has another leader, which stores its own pins.
		awaitPin(t, c, steadyTopic, func(pin *framev1.Pin) bool { return pin.GetPartition() == partition && pin.GetBackedUp() })
	}

	lost := c.Zones[:2]
	for _, z := range lost {
		z.Broker.Kill()
		deleteDirs(t, z.Broker.LogDirs...)
	}
	for _, z := range lost {
		awaitSessionExpiry(t, c, z.Broker)
	}
	for _, z := range lost {
		out, err := z.StartAfterRestore(ctx)
		require.NoError(t, err, "%s", out)
	}
	awaitLeaders(t, c, steadyTopic, replicatedTopic)
	awaitProgress(t, steady)
	stopAndVerify(t, steady)
}
