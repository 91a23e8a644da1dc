//go:build integration && release

package recovery_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// application is a topic with its producer.
type application struct {
	topic      string
	partitions int32
	replicas   int16
	settings   map[string]*string
	codec      string
	// isLive reports whether the producer and the topic's group run until the cluster is lost.
	isTransactional, isLive bool
}

func newApplications() (all []application) {
	settings := []map[string]*string{
		nil,
		{"retention.ms": new("-1"), "min.insync.replicas": new("2")},
		{"retention.ms": new("3600000"), "segment.ms": new("600000")},
		{"message.timestamp.type": new("LogAppendTime"), "max.message.bytes": new("20000")},
		{"retention.bytes": new("1000000000"), "unclean.leader.election.enable": new("true")},
		{"compression.type": new("producer"), "message.timestamp.before.max.ms": new("60000")},
	}
	codecs := slices.Sorted(maps.Keys(load.Codecs))
	for i := range 20 {
		all = append(all, application{
			topic: fmt.Sprintf("app.%02d", i), partitions: int32(1 + i%3), replicas: int16(3 - i%2), settings: settings[i%len(settings)],
			codec: codecs[i%len(codecs)], isTransactional: i%4 == 1, isLive: i >= 12,
		})
	}
	return all
}

// produce sends rounds of records to each partition, until ctx is done if rounds is negative. It aborts every third transaction.
func (a application) produce(ctx context.Context, c *fixture.Cluster, era string, rounds int) error {
	options := append(c.Client(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(load.Codecs[a.codec]))
	if a.isTransactional {
		options = append(options, kgo.TransactionalID(a.topic))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	defer client.Close()
	defer context.AfterFunc(ctx, client.Close)()
	for round := 0; round != rounds && err == nil; round++ {
		var records []*kgo.Record
		for i := range 3 * a.partitions {
			value := fmt.Sprintf("%-300s", fmt.Sprint(a.topic, "/", era, "/", round, "/", i))
			records = append(records, &kgo.Record{Topic: a.topic, Partition: i % a.partitions, Value: []byte(value)})
		}
		if a.isTransactional {
			err = client.BeginTransaction()
		}
		err = errors.Join(err, client.ProduceSync(ctx, records...).FirstErr())
		if a.isTransactional {
			err = errors.Join(err, client.EndTransaction(ctx, round%3 != 1))
		}
		if rounds < 0 {
			time.Sleep(100 * time.Millisecond)
		}
	}
	return err
}

// groupsCommand returns a command that consumes with librdkafka. See groups.py.
func groupsCommand(t *testing.T, c *fixture.Cluster, mode, reset string, groups []string) *exec.Cmd {
	python, err := artifact.Librdkafka()
	require.NoError(t, err)
	script := fixture.RepoPath(t, "integration/recovery/testdata/groups.py")
	args := append([]string{script, strings.Join(c.Cluster.Addresses(), ","), mode, reset}, groups...)
	return exec.CommandContext(fixture.Deadline(t, 10*time.Minute), python, args...)
}

// drain returns the sorted lines "GROUP VALUE" of the records that groups have not read.
func drain(t *testing.T, c *fixture.Cluster, reset string, groups []string) []string {
	out, err := groupsCommand(t, c, "drain", reset, groups).Output()
	require.NoError(t, err)
	return slices.Sorted(strings.Lines(string(out)))
}

// describeTopics returns what a replay must keep of the topics, apart from their records.
func describeTopics(t *testing.T, c *fixture.Cluster, topics []string) map[string]string {
	admin := kadm.NewClient(newClient(t, c))
	details, err := admin.ListTopics(t.Context(), topics...)
	require.NoError(t, err)
	configs, err := admin.DescribeTopicConfigs(t.Context(), topics...)
	require.NoError(t, err)
	described := map[string]string{}
	for _, config := range configs {
		overrides := map[string]string{}
		for _, setting := range config.Configs {
			if setting.Source == kmsg.ConfigSourceDynamicTopicConfig {
				overrides[setting.Key] = setting.MaybeValue()
			}
		}
		partitions := details[config.Name].Partitions
		described[config.Name] = fmt.Sprint(len(partitions), " partitions, RF ", partitions.NumReplicas(), overrides)
	}
	return described
}

func TestLostClusterComesBack(t *testing.T) {
	ctx := t.Context()
	lost := fixture.Start(t, testbed.Config{Upload: "app.*"})
	apps := newApplications()
	var topics, idleGroups, liveGroups []string
	var producing sync.WaitGroup
	for i, app := range apps {
		topics = append(topics, app.topic)
		_, err := lost.Admin().CreateTopic(ctx, app.partitions, app.replicas, app.settings, app.topic)
		require.NoError(t, err)
		awaitLeaders(t, lost, app.topic)
		producing.Go(func() { require.NoError(t, app.produce(fixture.Deadline(t, 3*time.Minute), lost, "old", 7)) })
		group := fmt.Sprintf("%s-readers:%s:%s", app.topic, []string{"classic", "consumer"}[i%2], app.topic)
		if app.isLive {
			liveGroups = append(liveGroups, group)
		} else {
			idleGroups = append(idleGroups, group)
		}
	}
	producing.Wait()
	require.NoError(t, lost.CreateTopic(ctx, "unselected", 1, nil))

	// The idle groups have random offsets: in aborted transactions, on markers, and at the log end.
	random := rand.New(rand.NewPCG(1, 2))
	for _, app := range apps[:len(idleGroups)] {
		offsets := kadm.Offsets{}
		ends := endOffsets(t, lost, app.topic)
		for partition := range app.partitions {
			offsets.AddOffset(app.topic, partition, random.Int64N(ends[partition]+1), -1)
		}
		fixture.Eventually(t, "the group has its offsets", func(ctx context.Context) error {
			return lost.Admin().CommitAllOffsets(ctx, app.topic+"-readers", offsets)
		})
	}
	unread := drain(t, lost, "earliest", idleGroups)
	require.NotEmpty(t, unread)
	described := describeTopics(t, lost, topics)

	loadCtx, stopLoad := context.WithCancel(ctx)
	defer stopLoad()
	for _, app := range apps[len(idleGroups):] {
		producing.Go(func() { _ = app.produce(loadCtx, lost, "live", -1) }) // It fails with the cluster.
	}
	var consumed bytes.Buffer
	following := groupsCommand(t, lost, "follow", "earliest", liveGroups)
	following.Stdout = &consumed
	require.NoError(t, following.Start())
	for _, app := range apps {
		awaitGroup(t, lost, app.topic+"-readers")
	}
	awaitMoment(t, lost)
	time.Sleep(3 * time.Second) // The groups and the producers get ahead of the pins.
	for _, z := range lost.Zones {
		z.Broker.Kill()
		z.Daemon.Kill()
	}
	stopLoad()
	require.NoError(t, following.Process.Kill())
	require.Error(t, following.Wait())
	producing.Wait()

	// The acks of one topic wait for a paused daemon, so that the first replay cannot finish.
	c := fixture.Start(t, testbed.Config{Kafka: kafka.Config{Properties: map[string]string{syncTopicsKey: apps[0].topic}}})
	replay := []string{"backup", "replay", "--all-topics", "--bootstrap-server", controller(c).Address()}
	for _, z := range c.Zones {
		require.NoError(t, z.Daemon.Pause())
	}
	killed := lost.Zones[0].Daemon.Command(ctx, replay...)
	require.NoError(t, killed.Start())
	fixture.Eventually(t, "the replay has produced records", func(ctx context.Context) error {
		ends, err := kadm.NewClient(newClient(t, c)).ListEndOffsets(ctx, topics...)
		var records int64
		ends.Each(func(end kadm.ListedOffset) { records += max(end.Offset, 0) })
		return errors.Join(err, fixture.ErrorUnless(records > 0, "none"))
	})
	require.NoError(t, killed.Process.Kill())
	require.Error(t, killed.Wait())
	for _, z := range c.Zones {
		require.NoError(t, z.Daemon.Resume())
	}
	out, err := lost.Zones[0].Daemon.Run(ctx, replay...)
	t.Logf("%s", out)
	require.NoError(t, err)
	require.Contains(t, string(out), "An earlier replay had written")
	require.Contains(t, string(out), "Set the offsets of 20 groups")
	require.Contains(t, string(out), "which have no backup: ")

	require.Equal(t, described, describeTopics(t, c, topics))
	require.Equal(t, unread, drain(t, c, "earliest", idleGroups))
	for _, app := range apps {
		require.NoError(t, app.produce(fixture.Deadline(t, time.Minute), c, "new", 1))
	}
	// Without its offsets, a group would skip to the end.
	isRead := map[string]bool{}
	for _, line := range append(drain(t, c, "latest", liveGroups), slices.Collect(strings.Lines(consumed.String()))...) {
		isRead[line] = true
	}
	for _, app := range apps {
		eras := map[string]int{}
		options := append(c.Client(), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		require.NoError(t, load.Read(ctx, options, load.Partitions(int(app.partitions), app.topic), func(r *kgo.Record) {
			value := strings.TrimSpace(string(r.Value))
			eras[strings.Split(value, "/")[1]]++
			require.True(t, !app.isLive || isRead[app.topic+"-readers "+value+"\n"], "the group has skipped %s", value)
			require.EqualValues(t, slices.Index([]string{"none", "gzip", "snappy", "lz4", "zstd"}, app.codec), r.Attrs.CompressionType(), value)
		}))
		committedRounds := 7
		if app.isTransactional {
			committedRounds = 5
		}
		require.Equal(t, committedRounds*3*int(app.partitions), eras["old"], app.topic)
		require.Equal(t, app.isLive, eras["live"] > 0, app.topic)
	}

	runPrinted(t, c.Zones[0], printedCommands(string(out))[0])
	fixture.Eventually(t, "the new cluster backs up the topics", func(ctx context.Context) error {
		verified, err := c.Zones[0].Daemon.Run(ctx, "backup", "verify")
		return errors.Join(err, fixture.ErrorUnless(strings.Contains(string(verified), "20 topics"), "%s", verified))
	})
}
