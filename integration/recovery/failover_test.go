//go:build integration

package recovery_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/internal/sim"
)

func TestFailover(t *testing.T) {
	w := startWorkload(t, testbed.Config{Kafka: kafka.Config{OneController: true}}, 1, 1)
	first, second, third := w.Zones[0], w.Zones[1], w.Zones[2]
	all := func(z *testbed.Zone) []int { return slices.Repeat([]int{z.Broker.ID}, len(w.partitions)) }
	for _, topic := range workloadTopics { // This common default takes effect while a partition has two replicas.
		require.NoError(t, kafka.ConfigureTopic(t.Context(), w.Admin(), topic, kafka.Setting("min.insync.replicas", "2")))
	}
	_, err := w.failover(t.Context(), first)
	require.ErrorContains(t, err, "the broker is in the cluster")

	w.run(t, "frozen broker", func(t *testing.T) {
		require.Equal(t, all(second), w.failOverFrozen(t, first, "--to=2"))
		require.NoError(t, w.awaitReplicas(t.Context(), 2))
	})
	require.NoError(t, w.ExitErr(), "fencing a partition must not halt a broker")

	w.run(t, "killed broker, interrupted command and killed target", func(t *testing.T) {
		kill(second)
		require.ElementsMatch(t, []int{1, 1, 3, 3}, w.requireFailover(t, second, "--dry-run"))
		require.NoError(t, w.awaitReplicas(t.Context(), 2))

		require.NoError(t, first.Daemon.Pause()) // The target cannot finish its recovery.
		ctx, interrupt := context.WithCancel(t.Context())
		result := make(chan error, 1)
		go func() { _, err := w.failover(ctx, second, "--to=1"); result <- err }()
		require.NoError(t, w.awaitPartitions(ctx, func(p kadm.PartitionDetail) bool { return p.Leader == 1 }))
		interrupt()
		require.Error(t, <-result)

		require.NoError(t, first.Daemon.Resume())
		segment := filepath.Join(first.Broker.LogDirs[0], idempotentTopic+"-0", "00000000000000000000.log")
		fixture.Eventually(t, "the target appends recovered records", func(context.Context) error {
			info, err := os.Stat(segment)
			if err == nil && info.Size() == 0 {
				return errors.New("the log is empty")
			}
			return err
		})
		kill(first)
		awaitSessionExpiry(t, w.Cluster, first.Broker)
		require.Equal(t, all(third), w.requireFailover(t, second))
		require.NoError(t, w.awaitReplicas(t.Context(), 3))
	})

	w.run(t, "broker without durable acks", func(t *testing.T) {
		first.Broker.Properties[durableAcksKey] = "false"
		require.NoError(t, first.Daemon.Start(t.Context()))
		require.Error(t, first.Broker.Start(t.Context()), "it would skip the recovery of its logs")
		require.Positive(t, countLogged(t, first.Broker, "this-log-requires-walbridge-durable-acks"))
		for _, marker := range logFiles(t, first, "*", markerFile) {
			require.NoError(t, os.Remove(marker))
		}
		require.NoError(t, first.Broker.Start(t.Context()))
		_, err := w.failover(t.Context(), second, "--to=1")
		require.ErrorContains(t, err, "target 1 is not a live broker that runs the agent")
		fixture.Eventually(t, "status reports the broker", func(ctx context.Context) error {
			status, err := third.Status(ctx)
			if got := status.GetAgent().GetReport().GetBrokersWithoutDurableAcks(); !slices.Equal(got, []int32{1}) {
				return errors.Join(err, fmt.Errorf("brokers without durable acks: %v", got))
			}
			return nil
		})
	})

	w.run(t, "old leader without durable acks", func(t *testing.T) {
		const topic = "durable-unguarded"
		ctx := fixture.Deadline(t, 3*time.Minute)
		createTopic(t, w.Cluster, topic, 1)
		producer := w.Produce(t, load.SteadyConfig{Topic: topic, Partitions: 1})
		require.NoError(t, producer.Send(ctx, 100))
		require.NoError(t, first.Broker.Stop(ctx))
		awaitSessionExpiry(t, w.Cluster, first.Broker)
		_, err := w.failover(ctx, first, "--broker=77")
		require.ErrorContains(t, err, "broker 77 is not registered")
		_, err = w.failover(ctx, first, "--timeout=5s")
		require.Error(t, err, "the target must not serve an empty log")
		fixture.Eventually(t, "status reports the loss", func(ctx context.Context) error {
			status, err := third.Status(ctx)
			return errors.Join(err, fixture.ErrorUnless(strings.Contains(status.String(), "may not have had durable acks"), "%v", status))
		})

		// The documented way back.
		require.NoError(t, first.Broker.Start(ctx))
		require.NoError(t, kafka.ConfigureTopic(ctx, w.Admin(), topic, kafka.Setting("unclean.leader.election.enable", "true")))
		require.NoError(t, w.StartReassignment(ctx, topic, func(int32) []int32 { return nil }))
		require.NoError(t, producer.Send(ctx, 100))
		require.NoError(t, producer.Verify(ctx))
	})
	w.verify(t)
}

// awaitReplicas waits until the broker is the only replica of all partitions.
func (w *workload) awaitReplicas(ctx context.Context, broker int32) error {
	return w.awaitPartitions(ctx, func(p kadm.PartitionDetail) bool {
		return slices.Equal(p.Replicas, []int32{broker})
	})
}

func (w *workload) awaitPartitions(ctx context.Context, expected func(kadm.PartitionDetail) bool) error {
	return await.Until(ctx, time.Minute, "the partitions have moved", func(ctx context.Context) error {
		topics, err := w.Admin().ListTopics(ctx, workloadTopics...)
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if !expected(p) {
				err = fmt.Errorf("%+v", p)
			}
		})
		return err
	})
}

// TestEmptyDiskRecovery wipes the disks of a combined broker and controller, which must recover without an operator.
func TestEmptyDiskRecovery(t *testing.T) {
	w := startWorkload(t, testbed.Config{Kafka: kafka.Config{LogDirs: 2}}, 1, 1, 2)
	z := w.Zones[0]
	w.run(t, "all disks", func(t *testing.T) { restartWithout(t, z, z.Broker.LogDirs...) })
	w.run(t, "one JBOD disk", func(t *testing.T) { restartWithout(t, z, z.Broker.LogDirs[1]) })
	w.verify(t)
}

// TestDurabilityChaos injects every fault once in random order, and repeats this for MINUTES in the soak tier. One
// bucket is unreachable during every other fault, and one loses its contents. All brokers are controllers too.
func TestDurabilityChaos(t *testing.T) {
	cfg := testbed.Config{Kafka: kafka.Config{LogDirs: 2}, DaemonYAML: "retention: 1m\n", Prepare: withStallAgent(t)}
	c := chaos{startWorkload(t, cfg, 1, 2, 3), rand.New(rand.NewPCG(sim.Seed(t), 0)), new(int64)}
	require.NoError(t, c.CreateTopicOn(t.Context(), expiringTopic, map[string]string{"retention.ms": "1000"}, []int32{1}))
	c.expireLog(t, nil)
	faults := []struct {
		name   string
		inject func(*testing.T, *testbed.Zone)
	}{
		{"power loss and slow start", c.slowRestart},
		{"power loss of all brokers and controllers", c.restartCluster},
		{diskLoss, c.loseDisks},
		{"reassignment", c.reassign},
		{"failover", c.failOver},
		{"dynamic configuration", c.reconfigure},
		{"expired log", c.expireLog},
		{"deselected topics", c.deselect},
		{"failback with stalled metadata", c.stallMetadata},
	}
	c.awaitRebuild(t)
	end := time.Now()
	if fixture.Soak() {
		end = end.Add(fixture.SoakDuration(t))
	}
	for round := 0; round == 0 || time.Now().Before(end); round++ {
		for i, n := range c.random.Perm(len(faults)) {
			bucket := c.Buckets[c.random.IntN(len(c.Buckets))]
			fault, emptied := faults[n], c.incompleteBucket()
			if fault.name == diskLoss && round%2 == 0 && emptied == nil {
				fault.name, fault.inject = "disk loss and bucket loss", c.loseBucket
			} else if i%2 == 1 {
				bucket = cmp.Or(emptied, bucket) // The outage of another bucket would stop all partitions.
				t.Logf("bucket %s is unreachable", bucket.Bucket())
				bucket.Inject(outage)
			}
			c.run(t, fault.name, func(t *testing.T) { fault.inject(t, c.randomLeader(t)) })
			bucket.Heal()
			require.NoError(t, c.ExitErr())
		}
	}
	c.expireLog(t, nil)
	c.verify(t)
	c.awaitRebuild(t)
}

const diskLoss, expiringTopic = "disk loss", "durable-expiring"

type chaos struct {
	*workload
	random *rand.Rand
	// expiringEnd is the end offset of expiringTopic.
	expiringEnd *int64
}

// randomLeader returns the zone that leads a random partition.
func (c chaos) randomLeader(t *testing.T) *testbed.Zone {
	p := c.partitions[c.random.IntN(len(c.partitions))]
	var leader int32
	require.NoError(t, c.awaitPartitions(t.Context(), func(d kadm.PartitionDetail) bool {
		if d.Topic == p.Topic && d.Partition == p.ID {
			leader = d.Leader
		}
		return d.Leader > 0
	}))
	t.Logf("victim: broker %d", leader)
	return c.Zones[leader-1]
}

// losePower kills hosts and discards the unflushed ends of their RF=1 logs.
func (c chaos) losePower(t *testing.T, zones ...*testbed.Zone) {
	kill(zones...)
	for _, z := range zones {
		for _, dir := range z.Broker.LogDirs {
			logs, err := filepath.Glob(filepath.Join(dir, "durable-*-[0-9]"))
			require.NoError(t, err)
			for _, log := range logs {
				damageLog(t, c.random, log)
			}
		}
		require.NoError(t, z.Daemon.Start(t.Context()))
	}
}

func (c chaos) slowRestart(t *testing.T, z *testbed.Zone) {
	c.losePower(t, z)
	startSlowly(t, z.Broker)
}

func (c chaos) restartCluster(t *testing.T, _ *testbed.Zone) {
	c.losePower(t, c.Zones...)
	require.NoError(t, c.Cluster.Cluster.Start(t.Context()))
}

func (c chaos) loseDisks(t *testing.T, z *testbed.Zone) {
	dirs := z.Broker.LogDirs
	restartWithout(t, z, [][]string{dirs, dirs[:1], dirs[1:]}[c.random.IntN(3)]...)
}

// loseBucket stores records in only two buckets, empties one of them, and restarts the leader with empty disks while the
// other is unreachable. The recovery must wait for that bucket. The rebuild runs during the faults that follow.
func (c chaos) loseBucket(t *testing.T, z *testbed.Zone) {
	order := c.random.Perm(len(c.Buckets))
	behind, emptied, intact := c.Buckets[order[0]], c.Buckets[order[1]], c.Buckets[order[2]]
	t.Logf("bucket %s is emptied, and %s is unreachable", emptied.Bucket(), intact.Bucket())
	behind.Inject(outage)
	awaitProgress(t, c.producers...)
	intact.Inject(outage)
	defer intact.Heal()
	emptied.Clear()
	behind.Heal()
	restartWithout(t, z, z.Broker.LogDirs...)
	time.Sleep(3 * time.Second) // Time for a recovery that wrongly relies on the emptied bucket.
}

// incompleteBucket returns a bucket that is not marked as complete, or nil.
func (c chaos) incompleteBucket() *s3test.Server {
	cluster := c.Cluster.Cluster.ID
	for _, bucket := range c.Buckets {
		id, _, _ := bucket.Object(quorum.IDName(cluster))
		if _, _, ok := bucket.Object(quorum.CompleteMarker(cluster, string(id))); !ok {
			return bucket
		}
	}
	return nil
}

// awaitRebuild waits until all buckets are complete. In the soak tier, that involves copying an hour of small objects.
func (c chaos) awaitRebuild(t *testing.T) {
	require.NoError(t, await.Until(t.Context(), 10*time.Minute, "all buckets are complete", func(context.Context) error {
		if bucket := c.incompleteBucket(); bucket != nil {
			return fmt.Errorf("bucket %s is incomplete", bucket.Bucket())
		}
		return nil
	}))
}

// reassign moves a topic to another broker. The faults that follow hit a log that this broker did not upload.
func (c chaos) reassign(t *testing.T, z *testbed.Zone) {
	topic := workloadTopics[c.random.IntN(len(workloadTopics))]
	require.NoError(t, c.Reassign(t.Context(), topic, int32(z.Broker.ID%len(c.Zones)+1)))
}

func (c chaos) failOver(t *testing.T, z *testbed.Zone) {
	if c.random.IntN(2) == 0 {
		require.NotEmpty(t, c.failOverFrozen(t, z))
		return
	}
	kill(z)
	require.NotEmpty(t, c.requireFailover(t, z))
	start(t, z)
}

// reconfigure restarts the upload. From its next start on, the broker depends on the dynamic configuration.
func (c chaos) reconfigure(t *testing.T, z *testbed.Zone) {
	for _, enable := range []string{"false", "true"} {
		require.NoError(t, kafka.Configure(t.Context(), c.Admin(), []kadm.AlterConfig{
			kafka.Setting(enableKey, enable), kafka.Setting(topicsKey, fmt.Sprint("durable-.*,other-", c.random.Int())),
		}))
		time.Sleep(time.Duration(c.random.Int64N(int64(2 * time.Second))))
	}
	z.Broker.Properties[enableKey], z.Broker.Properties[topicsKey] = "false", ""
}

// expireLog appends to a log, and waits until it is empty. The faults that follow must not reset its offsets.
func (c chaos) expireLog(t *testing.T, _ *testbed.Zone) {
	const records = 10
	produceAt(t, newClient(t, c.Cluster), expiringTopic, *c.expiringEnd, records)
	*c.expiringEnd += records
	fixture.Eventually(t, "the records have expired", func(ctx context.Context) error {
		starts, err := c.Admin().ListStartOffsets(ctx, expiringTopic)
		return cmp.Or(err, fixture.ErrorUnless(starts[expiringTopic][0].Offset == *c.expiringEnd, "%v", starts))
	})
}

// deselect ends durable acks for a while, and waits until the records of that time are backfilled.
func (c chaos) deselect(t *testing.T, z *testbed.Zone) {
	for _, topics := range []string{"other", "durable-.*"} {
		require.NoError(t, kafka.Configure(t.Context(), c.Admin(), []kadm.AlterConfig{kafka.Setting(topicsKey, topics)}))
		awaitMarker(t, z, "durable-*", topics != "other")
		awaitProgress(t, c.producers...)
	}
	for _, each := range c.Zones {
		awaitBackfill(t, each)
	}
}

func (c chaos) stallMetadata(t *testing.T, z *testbed.Zone) {
	target := c.Zones[z.Broker.ID%len(c.Zones)]
	c.failOverAndBack(t, z, target, func() { awaitProgress(t, c.producers...) })
	time.Sleep(3 * time.Second)
	start(t, target)
}
