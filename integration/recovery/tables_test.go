//go:build integration && release

package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// tableCluster has two brokers, and buckets in a directory.
type tableCluster struct {
	*fixture.Cluster
	buckets string
}

func startTableCluster(t *testing.T, selected string) tableCluster {
	buckets := t.TempDir()
	properties := map[string]string{"log.retention.check.interval.ms": "500", "log.initial.task.delay.ms": "0", syncTopicsKey: "synchronous"}
	maps.Copy(properties, fastCleaner.Properties)
	return tableCluster{fixture.Start(t, testbed.Config{
		Zones: 2, BucketOnlyZones: 1, ZonesDir: buckets, Upload: selected, Kafka: kafka.Config{Properties: properties},
		DaemonYAML: "combine: {object_age: 1s}\ntimeouts: {copy: 5s}\n", // This allows for a short pause in an erasure.
	}), buckets}
}

// table is a topic of one partition, each of whose batches starts a segment.
type table struct {
	tableCluster
	t        *testing.T
	name     string
	client   *kgo.Client
	replicas []int32
}

func (c tableCluster) create(t *testing.T, name string, settings ...string) *table {
	config := map[string]string{"segment.ms": "1", "min.cleanable.dirty.ratio": "0", "delete.retention.ms": "0"}
	for pair := range slices.Chunk(settings, 2) {
		config[pair[0]] = pair[1]
	}
	b := &table{tableCluster: c, t: t, name: name, replicas: []int32{1, 2}}
	b.client = newClient(t, c.Cluster, kgo.ProducerBatchCompression(kgo.NoCompression()))
	require.NoError(t, c.CreateTopicOn(t.Context(), name, config, b.replicas))
	return b
}

// write produces records such as "a=1", and tombstones such as "a".
func (b *table) write(words string) {
	for word := range strings.FieldsSeq(words) {
		key, value, hasValue := strings.Cut(word, "=")
		record := &kgo.Record{Topic: b.name, Key: []byte(key)}
		if hasValue {
			record.Value = []byte(value)
		}
		time.Sleep(3 * time.Millisecond)
		require.NoError(b.t, b.client.ProduceSync(fixture.Deadline(b.t, time.Minute), record).FirstErr())
	}
}

func (b *table) configure(key, value string) {
	altered, err := b.Admin().AlterTopicConfigs(b.t.Context(), []kadm.AlterConfig{kafka.Setting(key, value)}, b.name)
	require.NoError(b.t, err)
	require.NoError(b.t, altered[0].Err)
}

// lead reassigns the partition, and returns the leader epoch in which the first replica leads it.
func (b *table) lead(replicas ...int32) (leaderEpoch int32) {
	b.replicas = replicas
	require.NoError(b.t, b.Reassign(b.t.Context(), b.name, replicas...))
	fixture.Eventually(b.t, "the preferred replica leads", func(ctx context.Context) error {
		_, electErr := b.Admin().ElectLeaders(ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{b.name: {0: {}}})
		metadata, err := b.Admin().Metadata(kadm.WithAuthorizedOps(ctx), b.name) // This option bypasses the client's cache.
		partition := metadata.Topics[b.name].Partitions[0]
		leaderEpoch = partition.LeaderEpoch
		return errors.Join(electErr, err, fixture.ErrorUnless(partition.Leader == replicas[0], "broker %d leads", partition.Leader))
	})
	return leaderEpoch
}

func (b *table) elect() (leaderEpoch int32) { return b.lead(b.replicas[1], b.replicas[0]) }

// awaitCleaned writes further records until no replica's log has a text.
func (b *table) awaitCleaned(text string) {
	fixture.Eventually(b.t, "the cleaner has removed "+text, func(context.Context) error {
		b.write("filler=1")
		for _, broker := range b.replicas {
			segments, _ := filepath.Glob(filepath.Join(findLog(b.t, b.Zones[broker-1].Broker.LogDirs, b.name+"-0"), "*.log"))
			for _, segment := range segments {
				if content, err := os.ReadFile(segment); err != nil || strings.Contains(string(content), text) {
					return errors.Join(err, fmt.Errorf("%s has it", segment))
				}
			}
		}
		return nil
	})
}

// hasCopy reports whether a bucket has the pin of a complete copy from a leader epoch on.
func (b *table) hasCopy(leaderEpoch int32) bool {
	objects, _ := filepath.Glob(filepath.Join(b.buckets, "*", "*", "pins", "*"))
	return slices.ContainsFunc(objects, func(object string) bool {
		const checksumBytes = 4
		var set framev1.PinSet
		content, _ := os.ReadFile(object)
		return proto.Unmarshal(content[:max(0, len(content)-checksumBytes)], &set) == nil &&
			slices.ContainsFunc(set.GetPartitions(), func(pin *framev1.Pin) bool {
				return pin.GetTopic() == b.name && pin.GetLeaderEpoch() >= leaderEpoch && pin.GetCopy().GetCompletedAtMs() > 0
			})
	})
}

func (b *table) awaitCopy(leaderEpoch int32) {
	fixture.Eventually(b.t, "a copy of "+b.name+" is complete", func(context.Context) error {
		return fixture.ErrorUnless(b.hasCopy(leaderEpoch), "no pin shows one in leader epoch %d", leaderEpoch)
	})
}

func (b *table) awaitBackup() { awaitExport(b.t, b.Cluster, b.Zones[0], b.name) }

func (b *table) read(topic string) map[string]string {
	rows, _, err := readTable(b.t.Context(), b.Cluster, topic, 1)
	require.NoError(b.t, err)
	return rows
}

// replay requires the exit code 0, and returns the table.
func (b *table) replay(flags ...string) map[string]string {
	target := fmt.Sprint("replayed-", time.Now().UnixNano())
	args := []string{"backup", "replay", "--topic", b.name, "--to-topic", target, "--bootstrap-server", controller(b.Cluster).Address()}
	out, err := b.Zones[0].Daemon.Run(b.t.Context(), append(args, flags...)...)
	require.NoError(b.t, err, "%s", out)
	return b.read(target)
}

func rows(count int) (words string) {
	for i := range count {
		words += fmt.Sprintf("row-%d=%d ", i, i)
	}
	return words
}

func TestTablesThroughAccidents(t *testing.T) {
	const selected = "emptied,trimmed,erased,moved"
	c := startTableCluster(t, selected)
	t.Run("while the daemons run", func(t *testing.T) {
		for name, test := range map[string]func(*testing.T, tableCluster){
			"retention empties a table":             testEmptiedTable,
			"DeleteRecords and an election":         testTrimmedTable,
			"a value from before compact":           testErasedKey,
			"a synchronous topic, compact and back": testSynchronousTable,
			"a new replica leads":                   testNewReplica,
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				test(t, c)
			})
		}
	})

	t.Run("the backup ends during a copy", func(t *testing.T) {
		b := c.create(t, "slow", "cleanup.policy", "compact", "min.compaction.lag.ms", "3600000")
		b.write("a=1 b=1 " + rows(60)) // A copy takes one write for each segment.
		require.NoError(t, kafka.Configure(t.Context(), c.Admin(), []kadm.AlterConfig{kafka.Setting("walbridge.backup.topics", selected+",slow")}))
		b.awaitCopy(0)
		leaderEpoch := b.elect()
		b.write("a=2 b c=1")
		b.awaitBackup()
		for _, z := range c.Zones {
			z.Daemon.Kill()
		}
		require.False(t, b.hasCopy(leaderEpoch), "the copy was too fast for this test")

		replayed := b.replay()
		require.Equal(t, b.read(b.name), replayed)
		require.Equal(t, []string{"2", "", "1"}, []string{replayed["a"], replayed["b"], replayed["c"]})
	})
}

// writeAroundACopy leaves 100 rows, of which a copy has the first half.
func (b *table) writeAroundACopy() (want map[string]string) {
	words := strings.Fields(rows(100))
	b.write("row-0=OLD " + strings.Join(words[:50], " "))
	b.awaitCleaned("OLD")
	b.awaitCopy(b.elect())
	b.write(strings.Join(words[50:], " "))
	b.awaitBackup()
	return b.read(b.name)
}

func (b *table) requireDeletedRows(want map[string]string) {
	fixture.Eventually(b.t, "the log is empty", func(ctx context.Context) error {
		// A consumer would wait for the records that retention deletes while it reads.
		partitions := load.Partitions(1, b.name)
		ranges, err := load.Ranges(ctx, b.Admin(), partitions)
		offsets := ranges[partitions[0]]
		return errors.Join(err, fixture.ErrorUnless(offsets.Start == offsets.End, "offsets %v", offsets))
	})
	b.configure("retention.ms", "-1")
	b.elect()
	b.write("new=1")
	b.awaitBackup()
	want["new"] = "1"
	require.Equal(b.t, want, b.replay("--include-deleted"))
}

func testEmptiedTable(t *testing.T, c tableCluster) {
	b := c.create(t, "emptied", "cleanup.policy", "compact")
	want := b.writeAroundACopy()
	b.configure("cleanup.policy", "delete")
	b.configure("retention.ms", "1")
	b.requireDeletedRows(want)
}

func testTrimmedTable(t *testing.T, c tableCluster) {
	b := c.create(t, "trimmed", "cleanup.policy", "compact,delete")
	want := b.writeAroundACopy()
	deleted, err := c.Admin().DeleteRecords(t.Context(), kadm.Offsets{b.name: {0: {Topic: b.name, At: -1}}})
	require.NoError(t, errors.Join(err, deleted.Error()))
	b.requireDeletedRows(want)
}

func testErasedKey(t *testing.T, c tableCluster) {
	b := c.create(t, "erased")
	b.write("alice=SECRET bob=KEPT")
	b.awaitBackup()
	b.configure("cleanup.policy", "compact")
	b.write("alice")
	b.awaitCleaned("SECRET")
	require.True(t, hasText(t, c.buckets, "SECRET"))
	b.elect()

	require.NoError(t, eraseWithShortPause(t, c.Zones[0], b.client, b.name))

	require.False(t, hasText(t, c.buckets, "SECRET"))
	require.Equal(t, map[string]string{"bob": "KEPT", "filler": "1"}, b.replay())
}

func testSynchronousTable(t *testing.T, c tableCluster) {
	b := c.create(t, "synchronous")
	b.write("doomed=1 kept=1")
	b.configure("cleanup.policy", "compact")
	b.elect()
	b.write("doomed")
	b.awaitCleaned("doomed")
	b.configure("cleanup.policy", "delete")
	leaderEpoch := b.elect()
	b.write("last=1")

	want := map[string]string{"kept": "1", "filler": "1", "last": "1"}
	require.Equal(t, want, b.replay())
	b.awaitCopy(leaderEpoch)
	require.Equal(t, want, b.replay())
}

// The cleaner removes every record of the first leader epoch, so the new replica does not learn of that epoch.
func testNewReplica(t *testing.T, c tableCluster) {
	b := c.create(t, "moved", "cleanup.policy", "compact")
	b.write("a=OLD")
	b.awaitCopy(0)
	b.elect()
	b.write("a=1")
	b.awaitCleaned("OLD")
	b.awaitCopy(b.lead(2))
	b.awaitCopy(b.lead(1))
	b.write("b=1")
	b.awaitBackup()
	require.Equal(t, map[string]string{"a": "1", "b": "1", "filler": "1"}, b.replay())
}

// The daemons are new, and the agents are upgraded one after the other. Each kind of agent takes over from the other.
func TestTablesOfTheReleasedAgent(t *testing.T) {
	ctx := t.Context()
	released, err := artifact.Released()
	require.NoError(t, err)
	current, err := artifact.AgentJar()
	require.NoError(t, err)
	installed := filepath.Join(t.TempDir(), "walbridge-agent.jar")
	require.NoError(t, os.Symlink(released.AgentJar, installed))
	t.Setenv("TEST_AGENT", installed)
	c := startTableCluster(t, "table")
	b := c.create(t, "table", "cleanup.policy", "compact")
	changeAndReplay := func(round int) {
		b.write(fmt.Sprintf("doomed-%[1]d=1 a=%[1]d row-%[1]d=1 doomed-%[1]d", round))
		b.awaitCleaned("doomed")
		b.awaitCopy(b.elect())
		b.write(fmt.Sprintf("last=%d", round))
		b.awaitBackup()
		require.Equal(t, b.read(b.name), b.replay())
	}
	changeAndReplay(0)

	export := func(binary string) []byte {
		dir := t.TempDir()
		out, runErr := exec.CommandContext(ctx, binary, "backup", "export", "--config", c.Zones[0].Daemon.ConfigFile(), "--topic", b.name, "--dir", dir).CombinedOutput()
		require.NoError(t, runErr, "%s", out)
		segment, readErr := os.ReadFile(filepath.Join(dir, "table-0", "00000000000000000000.log"))
		require.NoError(t, readErr)
		return segment
	}
	cli, err := artifact.Daemon()
	require.NoError(t, err)
	require.Equal(t, export(released.Daemon), export(cli))

	require.NoError(t, errors.Join(os.Remove(installed), os.Symlink(current, installed)))
	require.NoError(t, c.Zones[0].Broker.Stop(fixture.Deadline(t, time.Minute)))
	require.NoError(t, c.Zones[0].Broker.Start(ctx))
	require.NoError(t, c.AwaitInSync(ctx, b.name))
	for round := range 3 {
		changeAndReplay(round + 1)
	}
}
