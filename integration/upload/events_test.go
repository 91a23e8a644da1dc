//go:build integration

package upload_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
)

// TestUploadEvents changes leaders and logs under load. After each event, the leader's backup must equal its log.
// The simulator's sync-election, sync-log-move and sync-expiry cover elections, moves between disks and retention.
func TestUploadEvents(t *testing.T) {
	s := startEventSuite(t)
	run := func(name string, test func(t *testing.T, topic string)) {
		t.Run(name, func(t *testing.T) {
			for _, z := range s.Zones {
				if z.Broker.ExitErr() != nil {
					require.NoError(t, z.Broker.Start(t.Context()))
				}
			}
			test(t, "events."+name)
		})
	}
	run("reassignment", s.testReassignment)
	run("segment_roll", s.testSegmentRoll)
	run("delete_records", s.testDeleteRecords)
	run("recreated_topic", s.testRecreatedTopic)
	run("partition_increase", s.testPartitionIncrease)
	run("leader_failover", s.testLeaderFailover)
	run("clean_restart", func(t *testing.T, topic string) { s.testRestart(t, topic, false) })
	run("crash_restart", func(t *testing.T, topic string) { s.testRestart(t, topic, true) })
	run("unclean_leader_election", s.testUncleanLeaderElection)
	run("all_topics", s.testAllTopics)
}

// smallSegments sets Kafka's minimum segment size.
var smallSegments = map[string]string{"segment.bytes": "1048576"}

func (s *eventSuite) testReassignment(t *testing.T, topic string) {
	s.startTopic(t, topic, nil, []int32{1, 2})
	s.reassign(t, topic, 3)
	s.reassign(t, topic, 1, 3)
	s.requireBackupEqualsLog(t, topic)
}

func (s *eventSuite) testSegmentRoll(t *testing.T, topic string) {
	s.startTopic(t, topic, smallSegments, []int32{1, 3})
	s.produceMiB(t, topic, 4)
	s.requireBackupEqualsLog(t, topic)
	require.GreaterOrEqual(t, len(segmentFiles(t, s.broker(1), topic, 0)), 4, "log segments")
}

// testDeleteRecords moves the log start offset into a batch, and then makes a new leader upload from there.
func (s *eventSuite) testDeleteRecords(t *testing.T, topic string) {
	s.startTopic(t, topic, nil, []int32{3, 1})
	for range 2 {
		s.awaitProgress(t, topic)
		offset := s.produceMiB(t, topic, 1)
		deleteRecords(t, s.Cluster, kadm.OffsetsList{{Topic: topic, At: offset}}.Offsets())
		require.Equal(t, offset, s.describe(t, topic)[0].logStart)
	}
	s.reassign(t, topic, 1, 3)
	s.requireBackupEqualsLog(t, topic)
}

func (s *eventSuite) testRecreatedTopic(t *testing.T, topic string) {
	for range 2 {
		s.startTopic(t, topic, nil, []int32{1, 2})
		s.stopLoad(t, topic)
		_, err := s.Admin().DeleteTopic(t.Context(), topic)
		require.NoError(t, err)
	}
	s.startTopic(t, topic, nil, []int32{2, 1})
	s.requireBackupEqualsLog(t, topic)
}

func (s *eventSuite) testPartitionIncrease(t *testing.T, topic string) {
	s.startTopic(t, topic, nil, []int32{1, 2})
	responses, err := s.Admin().CreatePartitions(t.Context(), 3, topic)
	require.NoError(t, errors.Join(err, responses.Error()))
	fixture.Eventually(t, "the new partitions exist", func(context.Context) error {
		n := len(s.describe(t, topic))
		return fixture.ErrorUnless(n == 4, "%d partitions", n)
	})
	s.stopLoad(t, topic)
	s.startLoad(t, topic, 4)
	s.requireBackupEqualsLog(t, topic)
}

func (s *eventSuite) testLeaderFailover(t *testing.T, topic string) {
	s.startTopic(t, topic, nil, []int32{3, 1}, []int32{3, 2})
	s.broker(3).Kill()
	s.awaitSoleLeader(t, topic, 1)
	s.awaitProgress(t, topic)
	s.requireBackupEqualsLog(t, topic)
}

// testRestart requires the upload to resume from its checkpoint, both for an RF=1 partition and for one that had another
// leader during the restart.
func (s *eventSuite) testRestart(t *testing.T, prefix string, crash bool) {
	const id = 2
	alone, replicated := prefix+".rf1", prefix+".rf2"
	topics := []string{alone, replicated}
	s.startTopic(t, alone, nil, []int32{id})
	s.startTopic(t, replicated, nil, []int32{id, 1})
	uploadedEnd, oldEpoch := map[string]int64{}, int64(0)
	for _, topic := range topics {
		s.produceMiB(t, topic, 4)
		uploadedEnd[topic], oldEpoch = s.awaitUploaded(t, topic)
	}

	if crash {
		// The first checkpoint may have been in progress already.
		awaitCheckpoint(t, s.broker(id), topics)
		awaitCheckpoint(t, s.broker(id), topics)
		s.broker(id).Kill()
	} else {
		stopBroker(t, s.broker(id))
	}
	s.awaitSoleLeader(t, replicated, 1)
	s.awaitProgress(t, replicated)
	s.rejoin(t, id, topics...)
	s.requireBackupEqualsLog(t, topics...)

	for _, p := range s.describe(t, topics...) {
		var uploadedBytes int64
		for _, e := range p.entries(s.listBackup(t, id)) {
			if e.BrokerEpoch > oldEpoch {
				require.GreaterOrEqual(t, e.LastOffset, uploadedEnd[p.Topic], "%s: section uploaded twice", p.Topic)
				uploadedBytes += int64(e.Length)
			}
		}
		require.Positive(t, uploadedBytes, "%s: bytes uploaded after the restart", p.Topic)
		t.Logf("%s: %d bytes uploaded after the restart", p.Topic, uploadedBytes)
	}
}

// awaitCheckpoint waits for the agent's next checkpoint in each log directory that holds one of the topics.
func awaitCheckpoint(t *testing.T, b *kafka.Broker, topics []string) {
	start := time.Now()
	for _, topic := range topics {
		logDir := filepath.Dir(filepath.Dir(segmentFiles(t, b, topic, 0)[0]))
		fixture.Eventually(t, "the agent writes a checkpoint", func(context.Context) error {
			info, err := os.Stat(filepath.Join(logDir, "walbridge-checkpoint"))
			if err != nil {
				return err
			}
			return fixture.ErrorUnless(info.ModTime().After(start), "last written at %v", info.ModTime())
		})
	}
}

// testUncleanLeaderElection makes a broker truncate records that it has uploaded, and then become leader again.
func (s *eventSuite) testUncleanLeaderElection(t *testing.T, topic string) {
	const leader, follower = 1, 2
	configs := map[string]string{"unclean.leader.election.enable": "true", "min.insync.replicas": "1"}
	s.startTopic(t, topic, configs, []int32{leader, follower})
	s.broker(follower).Kill()
	s.awaitSoleLeader(t, topic, leader)
	s.awaitProgress(t, topic)
	s.awaitUploaded(t, topic)

	s.broker(leader).Kill()
	require.NoError(t, s.broker(follower).Start(t.Context()))
	require.NoError(t, s.ElectUnclean(t.Context(), topic, follower))
	s.awaitProgress(t, topic)
	s.rejoin(t, leader, topic)
	require.Positive(t, s.requireBackupEqualsLog(t, topic), "uploaded batches that the election truncated")
}

// testAllTopics verifies the topics of earlier subtests again, after all restarts and elections.
func (s *eventSuite) testAllTopics(t *testing.T, topic string) {
	s.startTopic(t, topic, nil, []int32{1, 2, 3})
	topics, err := s.Admin().ListTopics(t.Context())
	require.NoError(t, err)
	s.requireBackupEqualsLog(t, topics.Names()...)
}
