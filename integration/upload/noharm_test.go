//go:build integration && release

package upload_test

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

// TestNoHarm checks that a broker keeps serving clients however its daemon fails, and that the upload can be disabled,
// reconfigured and monitored at run time. The shim's unit tests cover malformed responses and error codes.
func TestNoHarm(t *testing.T) {
	t.Parallel()
	s := startNoHarmSuite(t)
	s.run(t, "healthy_daemon", func(t *testing.T) { s.requireServes(t, recordsPerLoad) })
	for _, fault := range []struct {
		name   string
		server server
	}{
		{"no_daemon", func(l net.Listener) { _ = l.Close() }},
		{"no_handshake", rawServer(discardInput)},
	} {
		s.run(t, fault.name, func(t *testing.T) {
			before := readMBean(t, s.leader)
			s.socket.serve(t, fault.server)
			s.requireServes(t, recordsPerLoad)
			s.awaitFailure(t, before)
			require.Equal(t, s.baseline.Records, readMBean(t, s.leader).Records, "records counted as uploaded")
		})
	}
	s.run(t, "slow_daemon", s.testSlowDaemon)
	s.run(t, "daemon_restart_loop", s.testDaemonRestartLoop)
	s.run(t, "compacted_topic", s.testCompactedTopic)
	s.run(t, "sasl_listener", s.testSASLListener)
	s.run(t, "toggle", s.testToggle)
	s.run(t, "dynamic_topics", s.testDynamicTopics)
	s.run(t, "no_leak", s.testNoLeak)
	s.run(t, "daemon_crash_under_load", s.testDaemonCrashUnderLoad)
	s.run(t, "shutdown_with_hung_daemon", s.testShutdownWithHungDaemon)
	s.run(t, "broker_restart_without_daemon", s.testBrokerRestartWithoutDaemon)
}

const topicsKey = "walbridge.backup.topics"

func (s *noHarmSuite) testSlowDaemon(t *testing.T) {
	s.socket.serve(t, proxyTo(s.daemon.Socket(), 300*time.Millisecond))
	s.requireServes(t, recordsPerLoad)
	s.awaitUploads(t, s.baseline)
}

func (s *noHarmSuite) testDaemonRestartLoop(t *testing.T) {
	var restarts sync.WaitGroup
	defer restarts.Wait()
	restarts.Go(func() {
		for range 2 {
			assert.NoError(t, s.daemon.Stop(t.Context()))
			assert.NoError(t, s.daemon.Start(t.Context()))
			s.daemon.Kill()
			assert.NoError(t, s.daemon.Start(t.Context()))
		}
	})
	s.requireServes(t, 3*recordsPerLoad)
}

func (s *noHarmSuite) testCompactedTopic(t *testing.T) {
	const topic = "wal-compacted"
	createTopic(t, s.Cluster, topic, map[string]string{"cleanup.policy": "compact"}, 1)
	m := awaitMBean(t, s.leader, "the topic is uploaded", func(m mbean) bool {
		_, isUploaded := m.StoredEnds[topic+"-0"]
		return isUploaded
	})
	require.Empty(t, m.IneligibleTopics)

	// The suite then requires that the broker uploads only its two topics again.
	deleted, err := s.Admin().DeleteTopic(t.Context(), topic)
	require.NoError(t, errors.Join(err, deleted.Err))
}

// testSASLListener shows that the agent needs no Kafka credentials to upload the exact log.
func (s *noHarmSuite) testSASLListener(t *testing.T) {
	_, err := upload.Verify(t.Context(), s.Dir, s.Testbed.Cluster, s.leader, s.daemon, []string{rf1Topic})
	require.NoError(t, err)
}

func (s *noHarmSuite) testToggle(t *testing.T) {
	s.switchOff(t)
	require.Equal(t, s.baseline.Records, readMBean(t, s.leader).Records)
	produce(t, s.Cluster, rf1Topic)
	s.switchOn(t)
	awaitMBean(t, s.leader, "each new record is uploaded exactly once", func(m mbean) bool {
		return m.LagRecords == 0 && m.Records-s.baseline.Records == s.appendedRecords(t)
	})
}

// switchOff overrides the static list of topics with an empty one.
func (s *noHarmSuite) switchOff(t *testing.T) {
	empty := []kadm.AlterConfig{{Op: kadm.SetConfig, Name: topicsKey, Value: kadm.StringPtr("")}}
	require.NoError(t, kafka.Configure(t.Context(), s.Admin(), empty, int32(s.leader.ID)))
	awaitMBean(t, s.leader, "the backup is off", func(m mbean) bool { return !m.Enabled })
	s.awaitUploadReleased(t)
}

func (s *noHarmSuite) switchOn(t *testing.T) {
	s.alterConfig(t, topicsKey)
	awaitMBean(t, s.leader, "the backup is on", func(m mbean) bool { return m.Enabled })
}

func (s *noHarmSuite) testDynamicTopics(t *testing.T) {
	const topic = "other"
	createTopic(t, s.Cluster, topic, nil, 1)
	produce(t, s.Cluster, topic)
	s.alterConfig(t, topicsKey+"=wal-.*,"+topic)
	s.awaitUploaded(t, topic, rf1Topic)
	s.alterConfig(t, topicsKey)
	require.Equal(t, []string{"wal-.*"}, awaitIdle(t, s.Cluster, rf1Topic, rf2Topic).Topics)
}

// resumeTimeout is the deadline for the upload to resume once the daemon is reachable.
const resumeTimeout = 30 * time.Second

// testDaemonCrashUnderLoad requires the uploads to resume after the daemon has been killed and restarted.
func (s *noHarmSuite) testDaemonCrashUnderLoad(t *testing.T) {
	var stop atomic.Bool
	var producer sync.WaitGroup
	defer producer.Wait()
	defer stop.Store(true)
	producer.Go(func() {
		for !stop.Load() && !t.Failed() {
			assert.NoError(t, load.Run(t.Context(), mixedLoad(s.Cluster, recordsPerLoad, rf1Topic, rf2Topic)))
		}
	})
	s.awaitUploads(t, readMBean(t, s.leader))
	before := readMBean(t, s.leader)
	s.daemon.Kill()
	s.awaitFailure(t, before)
	require.NoError(t, s.daemon.Start(t.Context()))
	s.awaitUploads(t, readMBean(t, s.leader))
}

func (s *noHarmSuite) testShutdownWithHungDaemon(t *testing.T) {
	s.socket.serve(t, rawServer(discardInput))
	produce(t, s.Cluster, rf1Topic)
	stopBroker(t, s.leader)
	assert.Empty(t, logLines(t, s.leader, "Timed out waiting for the backup to stop"))
	s.connectDaemon(t)
	require.NoError(t, s.leader.Start(t.Context()))
}

func (s *noHarmSuite) testBrokerRestartWithoutDaemon(t *testing.T) {
	s.socket.close()
	stopBroker(t, s.leader)
	require.NoError(t, s.leader.Start(t.Context()))
	produce(t, s.Cluster, rf1Topic)
	awaitMBean(t, s.leader, "all new records are reported as lag", func(m mbean) bool {
		return m.Partitions >= partitionsPerTopic && m.LagRecords >= s.appendedRecords(t)
	})

	const recovered = "Backup has recovered"
	recoveries := len(logLines(t, s.leader, recovered))
	s.connectDaemon(t)
	require.NoError(t, await.Until(t.Context(), resumeTimeout, "the upload resumes", func(context.Context) error {
		return fixture.ErrorUnless(readMBean(t, s.leader).Records > 0, "no record was uploaded")
	}))
	awaitLogLines(t, s.leader, recovered, recoveries+1)
}
