//go:build integration

package recovery_test

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

const (
	// Each producer has its own synchronous topic, which matches producerTopics.
	javaTopic, librdkafkaTopic, idempotentTopic = "sync-java", "sync-librdkafka", "sync-librdkafka-idempotent"
	producerTopics                              = "sync-.*"
	// asyncTopic is the control, with only the asynchronous backup.
	asyncTopic                  = "async"
	zombieTopic, compactedTopic = "zombie", "compacted"

	javaPartitions, librdkafkaPartitions = 3, 1
	syncPartitions                       = javaPartitions + 2*librdkafkaPartitions
)

// TestSyncBackup restarts a stalled RF=1 broker, and then restores it twice: after the loss of its disk, and on another
// host while it is frozen. One of three buckets is lost meanwhile.
func TestSyncBackup(t *testing.T) {
	ctx := t.Context()
	c := fixture.Start(t, testbed.Config{Zones: 2, BucketOnlyZones: 1, Upload: asyncTopic, Latency: latency.Rapid})
	host := c.Zones[0]
	createTopic(t, c, javaTopic, 1, 1, 1)
	createTopic(t, c, librdkafkaTopic, 1)
	createTopic(t, c, idempotentTopic, 1)
	createTopic(t, c, asyncTopic, 1, 1, 1)
	selectSyncTopics(t, c, producerTopics)
	awaitSyncStatus(t, host, syncPartitions)

	java, control := startJavaProducer(t, c, javaTopic), startJavaProducer(t, c, asyncTopic)
	librdkafka, idempotent := startLibrdkafkaProducer(t, c, librdkafkaTopic, false), startLibrdkafkaProducer(t, c, idempotentTopic, true)
	synchronous := []*load.Steady{java, librdkafka, idempotent}
	awaitProgress(t, java, control)
	c.Buckets[2].Inject(outage)
	awaitProgress(t, java, control)

	// Without pipelining, each request waits for the previous one's write and read, and the backlog only grows.
	t.Run("librdkafka keeps up", func(t *testing.T) {
		require.NoError(t, librdkafka.AwaitAcks(ctx, 300))
		fixture.Eventually(t, "the producer has no backlog", func(context.Context) error {
			oldest := librdkafka.MaxLatency(time.Now())
			return fixture.ErrorUnless(oldest < time.Second, "a record has been in flight for %v", oldest)
		})
		require.Positive(t, fixture.PipelinedRequests(t, host.Broker))
	})

	// The logs end with several batches of each producer that are not acknowledged. Kafka's snapshots have only the last.
	require.True(t, t.Run("stalled restart", func(t *testing.T) {
		host.Daemon.Kill()
		awaitProgress(t, control)
		require.NoError(t, host.Broker.Stop(fixture.Deadline(t, time.Minute)))
		require.NoError(t, host.Daemon.Start(ctx))
		require.NoError(t, host.Broker.Start(ctx))
		awaitProgress(t, synchronous...)
		for _, p := range synchronous {
			release := p.Pause()
			err := errors.Join(p.Err(), p.Verify(fixture.Deadline(t, time.Minute)))
			release()
			require.NoError(t, err)
		}
	}))

	require.True(t, t.Run("lost disk", func(t *testing.T) {
		// The control pauses around the crash. Its uploads could otherwise leave a gap among acknowledged records, which is a loss.
		resumeControl := control.Pause()
		awaitExport(t, c, host, asyncTopic)
		// The daemon fails first, so that the broker certainly has records that no bucket has.
		host.Daemon.Kill()
		resumeControl()
		awaitProgress(t, control)
		require.NoError(t, control.Stop(fixture.Deadline(t, time.Minute)))
		host.Broker.Kill()
		for _, dir := range host.Broker.LogDirs {
			require.NoError(t, errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o755)))
		}

		runRestore(t, c, host)
		require.NoError(t, host.Daemon.Start(ctx))
		require.NoError(t, host.Broker.Start(ctx))
		awaitLeaders(t, c, javaTopic, librdkafkaTopic, idempotentTopic, asyncTopic)
		awaitProgress(t, synchronous...) // The producers retry, and continue with their sequence numbers.
		stopAndVerify(t, synchronous...)
		require.NoError(t, errors.Join(java.Err(), librdkafka.Err(), idempotent.Err()))

		anomalies, err := control.Audit(fixture.Deadline(t, time.Minute))
		require.NoError(t, err)
		require.NotEmpty(t, anomalies.Lost, "the asynchronous backup has lost nothing")
	}))

	t.Run("frozen broker", func(t *testing.T) {
		testFrozenBroker(t, c, host)
		require.NoError(t, java.Verify(fixture.Deadline(t, time.Minute)))
	})

	t.Run("power loss warning", func(t *testing.T) { testFlushWarning(t, c, c.Zones[1]) })

	t.Run("compacted topic", func(t *testing.T) {
		other := c.Zones[1]
		require.NoError(t, c.CreateTopicOn(ctx, compactedTopic, map[string]string{"cleanup.policy": "compact"}, []int32{2}))
		selectSyncTopics(t, c, compactedTopic)
		awaitSyncStatus(t, other, 1)
		require.NoError(t, other.Daemon.Pause())
		acked := make(chan error, 1)
		record := &kgo.Record{Topic: compactedTopic, Key: []byte("key")}
		newClient(t, c).Produce(ctx, record, func(_ *kgo.Record, err error) { acked <- err })
		select {
		case err := <-acked:
			t.Errorf("the ack has not waited for the daemon: %v", err)
			acked <- nil
		case <-time.After(2 * time.Second):
		}
		require.NoError(t, other.Daemon.Resume())
		fixture.Eventually(t, "the record is acknowledged", func(context.Context) error { return fixture.ErrorUnless(len(acked) > 0, "it waits") })
		require.NoError(t, <-acked)
	})

	// This fences the broker for good.
	t.Run("forged markers", func(t *testing.T) { testForgedMarkers(t, c, c.Zones[1]) })
}

// testFrozenBroker freezes a host, restores its broker on another one, and resumes the first with a produce request waiting.
func testFrozenBroker(t *testing.T, c *fixture.Cluster, zombie *testbed.Zone) {
	ctx := t.Context()
	createTopic(t, c, zombieTopic, 1)
	selectSyncTopics(t, c, producerTopics, zombieTopic)
	awaitSyncStatus(t, zombie, syncPartitions+1)
	// This client reaches only the zombie, as if it were on its side of a network partition.
	client := newClient(t, c, kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, zombie.Broker.Address())
	}))
	require.NoError(t, client.ProduceSync(fixture.Deadline(t, time.Minute), &kgo.Record{Topic: zombieTopic}).FirstErr())

	awaitPin(t, c, zombieTopic, (*framev1.Pin).GetBackedUp)
	require.NoError(t, errors.Join(zombie.Daemon.Pause(), zombie.Broker.Pause()))
	replacement, err := zombie.Replacement(ctx)
	require.NoError(t, err)
	t.Cleanup(replacement.Close)
	runRestore(t, c, replacement)

	result := make(chan error, 1)
	client.Produce(ctx, &kgo.Record{Topic: zombieTopic}, func(_ *kgo.Record, err error) { result <- err })
	require.NoError(t, errors.Join(zombie.Broker.Resume(), zombie.Daemon.Resume()))
	awaitFencedUpload(t, zombie)
	require.NoError(t, errors.Join(zombie.Daemon.ExitErr(), zombie.Broker.ExitErr()), "a fence only rejects uploads")

	// The replacement can register only while the zombie sends no heartbeats.
	require.NoError(t, zombie.Broker.Pause())
	require.NoError(t, replacement.Broker.Start(ctx))
	require.NoError(t, zombie.Broker.Resume())
	fixture.Eventually(t, "the zombie's broker halts", func(context.Context) error {
		return fixture.ErrorUnless(zombie.Broker.ExitErr() != nil, "still running")
	})
	client.Close()
	require.Error(t, <-result, "the zombie has acknowledged a record")

	awaitLeaders(t, c, javaTopic, zombieTopic)
	require.Equal(t, map[int32]int64{0: 1}, endOffsets(t, c, zombieTopic))
}

func selectSyncTopics(t *testing.T, c *fixture.Cluster, topics ...string) {
	t.Helper()
	change := []kadm.AlterConfig{kafka.Setting(syncTopicsKey, strings.Join(topics, ","))}
	require.NoError(t, kafka.Configure(t.Context(), kadm.NewClient(newClient(t, c)), change))
}

// awaitSyncStatus waits until a daemon's status has this number of synchronous partitions.
func awaitSyncStatus(t *testing.T, z *testbed.Zone, synchronous int) {
	t.Helper()
	fixture.Eventually(t, "the status shows the selection", func(ctx context.Context) error {
		status, err := z.Status(ctx)
		report := status.GetAgent().GetReport()
		return errors.Join(err, fixture.ErrorUnless(len(report.GetSyncPartitions()) == synchronous, "report: %v", report))
	})
}

// startJavaProducer starts a verifying load, whose records a Java producer with default settings sends.
func startJavaProducer(t *testing.T, c *fixture.Cluster, topic string) *load.Steady {
	t.Helper()
	libs, err := artifact.KafkaLibs(controller(c).Version)
	require.NoError(t, err)
	program := &process.Spec{Name: topic, Log: filepath.Join(c.Dir, topic+".log"), Path: "java", Args: []string{
		"-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(libs, "*"),
		fixture.RepoPath(t, "integration/relay/testdata/Produce.java"), strings.Join(c.Cluster.Addresses(), ","), topic,
	}}
	return c.Produce(t, load.SteadyConfig{
		Topic: topic, Partitions: javaPartitions, Rate: 200, Burst: 10, Bytes: 1000, Pipelined: true, Program: program,
	})
}

// startLibrdkafkaProducer is like startJavaProducer. The records are too far apart for librdkafka to batch them, so each is
// a request. Its default is no idempotence.
func startLibrdkafkaProducer(t *testing.T, c *fixture.Cluster, topic string, isIdempotent bool) *load.Steady {
	t.Helper()
	python, err := artifact.Librdkafka()
	require.NoError(t, err)
	program := &process.Spec{Name: topic, Log: filepath.Join(c.Dir, topic+".log"), Path: python, Args: []string{
		fixture.RepoPath(t, "integration/relay/testdata/produce.py"), strings.Join(c.Cluster.Addresses(), ","), topic,
	}}
	if isIdempotent {
		program.Args = append(program.Args, "enable.idempotence=true")
	}
	return c.Produce(t, load.SteadyConfig{
		Topic: topic, Partitions: librdkafkaPartitions, Rate: 100, Pipelined: true, Program: program,
		NonIdempotent: !isIdempotent, MayReorder: !isIdempotent,
	})
}
