//go:build integration && release

package upload_test

import (
	"maps"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

const (
	rf1Topic = "wal-rf1"
	rf2Topic = "wal-rf2"
)

// noHarmSuite is the state shared by the subtests of [TestNoHarm]: two brokers that require SASL, for which the agent has
// no credentials. Broker 1 leads and uploads all topics.
type noHarmSuite struct {
	*fixture.Cluster
	leader *kafka.Broker
	daemon *daemon.Daemon
	socket daemonSocket
	// baseline is the state of the idle agent before the current subtest.
	baseline mbean
}

func startNoHarmSuite(t *testing.T) *noHarmSuite {
	dir := socketdir.New(t)
	s := &noHarmSuite{
		socket: daemonSocket{path: filepath.Join(dir, "proxy.sock")},
	}
	t.Cleanup(s.socket.close)
	brokers := fixture.Security{Mechanism: "PLAIN"}.Kafka(t)
	brokers.Heap = "384m"
	s.Cluster = fixture.Start(t, testbed.Config{
		Dir: dir, Zones: 2, ZonesDir: filepath.Join(dir, "zones"), Kafka: brokers,
		Prepare: func(z *testbed.Zone) error {
			if z.Broker.ID != 1 {
				return nil
			}
			s.leader, s.daemon = z.Broker, z.Daemon
			s.connectDaemon(t)
			maps.Copy(z.Broker.Properties, upload.Settings("unix://"+s.socket.path, "wal-.*"))
			maps.Copy(z.Broker.Properties, map[string]string{
				"walbridge.backup.buffer.bytes": strconv.Itoa(4 << 20),
				"rwsm.config.copy.timeout.ms":   "2000",
				"log.segment.delete.delay.ms":   "100",
			})
			return nil
		},
	})
	createTopic(t, s.Cluster, rf1Topic, nil, 1)
	createTopic(t, s.Cluster, rf2Topic, nil, 1, 2)
	produce(t, s.Cluster, rf1Topic, rf2Topic)
	s.awaitRecovery(t)
	return s
}

// run runs a subtest, and then requires the upload to recover from it.
func (s *noHarmSuite) run(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		require.NoError(t, s.ExitErr())
		defer s.awaitRecovery(t)
		test(t)
	})
}

func (s *noHarmSuite) connectDaemon(t *testing.T) { s.socket.serve(t, proxyTo(s.daemon.Socket(), 0)) }

// awaitRecovery connects the real daemon, and waits until no partition lags and the backup has no gap.
func (s *noHarmSuite) awaitRecovery(t *testing.T) {
	s.connectDaemon(t)
	require.NoError(t, s.AwaitInSync(t.Context(), rf2Topic))
	awaitMBean(t, s.leader, "no partition lags", func(m mbean) bool { return m.LagRecords == 0 })
	s.baseline = awaitIdle(t, s.Cluster, rf1Topic, rf2Topic)
	s.awaitUploaded(t, rf1Topic, rf2Topic)
}

func (s *noHarmSuite) awaitUploaded(t *testing.T, topics ...string) {
	t.Helper()
	require.NoError(t, upload.AwaitEnd(t.Context(), s.daemon, s.Admin(), load.Partitions(partitionsPerTopic, topics...)))
}

// requireServes produces to both topics and requires a consumer to receive exactly that many records.
func (s *noHarmSuite) requireServes(t *testing.T, records int) {
	t.Helper()
	ctx := fixture.Deadline(t, time.Minute)
	starts := listOffsets(t, s.Admin().ListEndOffsets, rf1Topic, rf2Topic).KOffsets()
	require.NoError(t, load.Run(ctx, mixedLoad(s.Cluster, records, rf1Topic, rf2Topic)))
	consumer, err := kgo.NewClient(append(s.Client(), kgo.ConsumePartitions(starts),
		kgo.FetchMaxWait(100*time.Millisecond))...)
	require.NoError(t, err)
	defer consumer.Close()
	consumed := 0
	for consumed < records {
		fetches := consumer.PollFetches(ctx)
		require.NoError(t, fetches.Err(), "after %d of %d records", consumed, records)
		consumed += fetches.NumRecords()
	}
	require.Equal(t, records, consumed)
}

// appendedRecords returns how much the RF=1 topic has grown in this subtest, including transaction markers.
func (s *noHarmSuite) appendedRecords(t *testing.T) (n int64) {
	listOffsets(t, s.Admin().ListEndOffsets, rf1Topic).Each(func(o kadm.ListedOffset) {
		n += o.Offset - s.baseline.StoredEnds[partitionName(o.Topic, o.Partition)]
	})
	return n
}

// awaitUploads waits until more records have been uploaded than an earlier reading of the MBean shows.
func (s *noHarmSuite) awaitUploads(t *testing.T, before mbean) {
	t.Helper()
	awaitMBean(t, s.leader, "records are uploaded", func(m mbean) bool { return m.Records > before.Records })
}

// awaitFailure waits until more uploads have failed than an earlier reading of the MBean shows.
func (s *noHarmSuite) awaitFailure(t *testing.T, before mbean) {
	t.Helper()
	awaitMBean(t, s.leader, "an upload fails", func(m mbean) bool { return m.FailedUploadRequests > before.FailedUploadRequests })
}

// alterConfig changes the leader's dynamic configuration: "key=value" sets a key, and "key" deletes it.
func (s *noHarmSuite) alterConfig(t *testing.T, entries ...string) {
	t.Helper()
	var changes []kadm.AlterConfig
	for _, entry := range entries {
		key, value, _ := strings.Cut(entry, "=")
		changes = append(changes, kafka.Setting(key, value))
	}
	require.NoError(t, kafka.Configure(t.Context(), s.Admin(), changes, int32(s.leader.ID)))
}
