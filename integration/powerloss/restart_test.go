package powerloss_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/integration/harness/upload"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

const (
	enableKey = "remote.log.wal.storage.system.enable"
	topicsKey = "walbridge.upload.topics"
	// acked is the number of records that each topic has when the power fails.
	acked = 10
)

// A combined broker and controller replays stale metadata after a power failure, in which it still leads its partitions, and applies
// its dynamic configuration only afterwards. The subtests share one broker to save time.
func TestRecoveryAfterRestart(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a real broker")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	n := startNode(ctx, t)

	t.Run("slow start with static configuration", func(t *testing.T) {
		topics := n.losePower(ctx, t, "durable-static")
		n.startSlowly(ctx, t)
		n.checkRecovered(ctx, t, topics)
	})
	// Without its record of stored objects the agent does not upload a recovered log again, so the next recovery needs objects
	// that the new record does not list.
	t.Run("second power failure after a start without a record", func(t *testing.T) {
		record := filepath.Join(n.broker.LogDirs[0], "walbridge-needed")
		topics := n.losePower(ctx, t, "durable-twice")
		n.daemon.Kill()
		require.NoError(t, errors.Join(os.RemoveAll(record), n.daemon.Start(ctx), n.broker.Start(ctx)))
		n.checkRecovered(ctx, t, topics)
		require.NoError(t, n.broker.Stop(ctx)) // Writes the record.
		require.FileExists(t, record)
		require.NoError(t, os.Remove(filepath.Join(n.broker.LogDirs[0], ".kafka_cleanshutdown")))
		n.truncate(t, topics)
		require.NoError(t, n.broker.Start(ctx))
		for _, topic := range topics {
			require.EqualValues(t, acked+1, n.produce(ctx, t, topic, 1), "the next offset of %s", topic)
		}
	})
	t.Run("slow start with dynamic topics", func(t *testing.T) {
		n.configure(ctx, t, topicsKey, "durable-.*")
		n.broker.Properties[topicsKey] = ""
		topics := n.losePower(ctx, t, "durable-topics")
		n.startSlowly(ctx, t)
		n.checkRecovered(ctx, t, topics)
	})
	t.Run("upload enabled dynamically", func(t *testing.T) {
		n.configure(ctx, t, enableKey, "true")
		n.broker.Properties[enableKey] = "false"
		topics := n.losePower(ctx, t, "durable-enable")
		require.NoError(t, n.broker.Start(ctx))
		n.checkRecovered(ctx, t, topics)
	})
	t.Run("invalid configuration and deselected topics", func(t *testing.T) {
		const lingerKey = "walbridge.upload.linger.ms"
		require.NoError(t, kafka.CreateTopic(ctx, n.client, "other", nil, []int32{1}))
		topics := n.losePower(ctx, t, "durable-invalid")
		n.broker.Properties[lingerKey] = "invalid"
		require.NoError(t, n.broker.Start(ctx))
		n.produce(ctx, t, "other", 1)
		n.checkRejected(ctx, t, topics[0])
		if n.countLogged(t, "Durable acks are unavailable") == 0 {
			t.Error("the broker did not log why it rejects records")
		}
		n.configure(ctx, t, topicsKey, "none")
		n.checkRejected(ctx, t, topics[1])
		n.configure(ctx, t, lingerKey, "10")
		n.checkRecovered(ctx, t, topics)
	})
	t.Run("durable acks override an exclusion", func(t *testing.T) {
		topics := []string{"disabled", "excluded"}
		n.configure(ctx, t, topicsKey, "disabled,excluded")
		n.configure(ctx, t, "walbridge.topics.exclude", "ex.*")
		for _, topic := range topics {
			require.NoError(t, kafka.CreateTopic(ctx, n.client, topic, nil, []int32{1}))
			n.produce(ctx, t, topic, 1)
		}
		require.NoError(t, kafka.ConfigureTopic(ctx, kadm.NewClient(n.client), "disabled",
			kadm.AlterConfig{Name: "remote.wal.storage.enable", Value: new("False")}))
		require.NoError(t, await.Until(ctx, 15*time.Second, "the conflict is reported", func(ctx context.Context) error {
			status, err := n.daemon.Client().GetStatus(ctx, &walbridgev1.GetStatusRequest{})
			if got := status.GetAgent().GetReport().GetConflictingTopics(); !slices.Equal(got, topics) {
				return errors.Join(err, fmt.Errorf("conflicts: %q", got))
			}
			return nil
		}))
		n.produce(ctx, t, "disabled", 1)
	})
}

// node is a combined broker and controller with durable acks, and its daemon.
type node struct {
	broker *kafka.Broker
	daemon *daemon.Daemon
	client *kgo.Client
}

func startNode(ctx context.Context, t *testing.T) *node {
	dir := socketdir.New(t)
	agent, err := upload.Option()
	require.NoError(t, err)
	cluster, err := kafka.New(ctx, kafka.Config{
		Dir: filepath.Join(dir, "kafka"), Version: os.Getenv("KAFKA"), Heap: "384m",
		Options: []string{agent, "-XX:TieredStopAtLevel=1"},
	})
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	d, err := daemon.New(ctx, daemon.Config{Dir: dir, ClusterID: cluster.ID, BrokerID: 1})
	require.NoError(t, err)
	t.Cleanup(d.Close)
	require.NoError(t, d.Start(ctx))
	b := cluster.Brokers[0]
	b.Properties = upload.Settings(d.Target(), "durable-.*")
	b.Properties["walbridge.durable.acks.enable"] = "true"
	b.Properties["broker.session.timeout.ms"], b.Properties["broker.heartbeat.interval.ms"] = "3000", "300"
	require.NoError(t, cluster.Start(ctx))
	client, err := kafka.NewClient(cluster.Addresses(), kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.UnknownTopicRetries(-1))
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return &node{broker: b, daemon: d, client: client}
}

func (n *node) configure(ctx context.Context, t *testing.T, key, value string) {
	t.Helper()
	require.NoError(t, kafka.Configure(ctx, kadm.NewClient(n.client), []kadm.AlterConfig{{Name: key, Value: &value}}))
}

// produce sends count batches of one record with acks=all, and returns the last offset.
func (n *node) produce(ctx context.Context, t *testing.T, topic string, count int) (last int64) {
	t.Helper()
	for range count {
		r, err := n.client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("value")}).First()
		require.NoError(t, err)
		last = r.Offset
	}
	return last
}

// losePower fills two new topics, kills the broker, and truncates one log to zero length and the other to half.
func (n *node) losePower(ctx context.Context, t *testing.T, prefix string) (topics []string) {
	t.Helper()
	topics = []string{prefix + "-empty", prefix + "-half"}
	for _, topic := range topics {
		require.NoError(t, kafka.CreateTopic(ctx, n.client, topic, nil, []int32{1}))
		n.produce(ctx, t, topic, acked)
	}
	n.broker.Kill()
	n.truncate(t, topics)
	return topics
}

func (n *node) truncate(t *testing.T, topics []string) {
	t.Helper()
	for halves, topic := range topics {
		segment := filepath.Join(n.broker.LogDirs[0], topic+"-0", "00000000000000000000.log")
		info, err := os.Stat(segment)
		require.NoError(t, err)
		require.NoError(t, os.Truncate(segment, info.Size()*int64(halves)/2))
	}
}

// startSlowly starts the broker, and stalls log loading until it has registered, as a large amount of data does. To that end it
// replaces a checkpoint file with a FIFO.
func (n *node) startSlowly(ctx context.Context, t *testing.T) {
	t.Helper()
	const registered = "Successfully registered broker"
	before := n.countLogged(t, registered)
	checkpoint := filepath.Join(n.broker.LogDirs[0], "log-start-offset-checkpoint")
	require.NoError(t, os.Remove(checkpoint))
	require.NoError(t, syscall.Mkfifo(checkpoint, 0o600))
	started := make(chan error, 1)
	go func() { started <- n.broker.Start(ctx) }()
	require.NoError(t, await.Until(ctx, time.Minute, "the broker registers while it loads its logs", func(context.Context) error {
		if n.countLogged(t, registered) == before {
			return errors.New("not registered")
		}
		fifo, err := os.OpenFile(checkpoint, os.O_WRONLY|syscall.O_NONBLOCK, 0) // Fails until the broker reads it.
		if err != nil {
			return err
		}
		return errors.Join(os.Remove(checkpoint), os.WriteFile(checkpoint, nil, 0o600), fifo.Close())
	}))
	require.NoError(t, <-started)
}

func (n *node) countLogged(t *testing.T, message string) int {
	t.Helper()
	log, err := os.ReadFile(n.broker.LogFile())
	require.NoError(t, err)
	return bytes.Count(log, []byte(message))
}

func (n *node) checkRecovered(ctx context.Context, t *testing.T, topics []string) {
	t.Helper()
	for _, topic := range topics {
		if offset := n.produce(ctx, t, topic, 1); offset != acked {
			t.Errorf("%s: the record after %d acknowledged ones has offset %d", topic, acked, offset)
		}
	}
}

func (n *node) checkRejected(ctx context.Context, t *testing.T, topic string) {
	t.Helper()
	client, err := kafka.NewClient([]string{n.broker.Address()}, kgo.DisableIdempotentWrite(), kgo.RecordRetries(0))
	require.NoError(t, err)
	defer client.Close()
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr(); !errors.Is(err, kerr.NotEnoughReplicas) {
		t.Errorf("%s: produce returned %v, want NOT_ENOUGH_REPLICAS", topic, err)
	}
}
