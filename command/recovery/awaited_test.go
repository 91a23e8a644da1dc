package recovery

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

// await makes broker 1 list the selected topic out, which has two partitions.
func (s *replayScene) await(age time.Duration) []byte {
	id := bytes.Repeat([]byte{5}, 16)
	s.pins.ReportedAtMs = s.Opened.UnixMilli()
	s.pins.AwaitedTopics = []*framev1.Pin{{TopicId: id, Topic: "out", PartitionCount: 2, ReportedAtMs: s.ago(age).UnixMilli()}}
	return id
}

// The daemon of broker 2 has stopped ten minutes before the loss. The job billing has since written its results to the topic out there.
func TestTopicOfASilentBrokerIsReported(t *testing.T) {
	const outage = 10 * time.Minute
	unselectedPin := func(s *replayScene, id []byte, partition int32, age time.Duration) {
		s.pins.Partitions = append(s.pins.Partitions, &framev1.Pin{
			TopicId: id, Topic: "out", Partition: partition, PartitionCount: partition + 1, ReportedAtMs: s.ago(age).UnixMilli(),
		})
	}
	for name, test := range map[string]struct {
		prepare func(*replayScene)
		// stale is the partition that the commands must report, or empty.
		stale string
	}{
		"a new topic": {stale: "out-0", prepare: func(s *replayScene) { s.await(outage) }},
		"one with the name of a deleted topic": {stale: "out-0", prepare: func(s *replayScene) {
			s.pins.DeletedTopics = []*framev1.DeletedTopic{{TopicId: s.addTopic("out", 2, "old").GetTopicId()}}
			s.await(outage)
		}},
		"its second partition": {stale: "out-1", prepare: func(s *replayScene) {
			s.await(outage)
			s.addTopic("out", 5, "0")
		}},
		"an empty one that was selected later": {stale: "out-0", prepare: func(s *replayScene) {
			unselectedPin(s, s.await(time.Minute), 0, outage)
			s.pins.AwaitedTopics[0].PartitionCount = 1
		}},
		"such a topic's second partition": {stale: "out-1", prepare: func(s *replayScene) {
			unselectedPin(s, s.addTopic("out", 2, "0").GetTopicId(), 1, outage)
		}},

		"not if its running leader does not select it": {prepare: func(s *replayScene) {
			unselectedPin(s, s.await(outage), 0, 0)
			unselectedPin(s, s.await(outage), 1, 0)
		}},
		"not if its leader has stored it since": {prepare: func(s *replayScene) {
			s.await(outage)
			s.addTopic("out", 5, "0")
			s.pins.AwaitedTopics[0].PartitionCount = 1
		}},
		"not if it is deleted": {prepare: func(s *replayScene) { s.pins.DeletedTopics = []*framev1.DeletedTopic{{TopicId: s.await(outage)}} }},
		"not if only a retired broker lists it": {prepare: func(s *replayScene) {
			s.await(2 * time.Hour)
			retired := &framev1.PinSet{ReportedAtMs: s.ago(time.Hour).UnixMilli(), AwaitedTopics: s.pins.GetAwaitedTopics()}
			s.pins.AwaitedTopics = nil
			for zone := range s.Buckets {
				s.Put(zone, "c/pins/3-1", catalog.MarshalChecksummed(retired))
			}
		}},
	} {
		for _, selection := range []string{"--all-topics", "--topic"} {
			inGroupsScene(t, name+" "+selection, func(t *testing.T, s *replayScene) {
				s.putEmptyPins(2, outage)
				test.prepare(s)
				for age, offset := range map[time.Duration]int64{outage + time.Second: 3, 0: 9} {
					snapshot := s.billingAt(age, offset)
					for _, pin := range s.pins.GetPartitions() {
						snapshot.Topics = append(snapshot.Topics, [16]byte(pin.GetTopicId()))
					}
					s.putSnapshot(snapshot)
				}
				s.AllTopics = selection == "--all-topics"
				verified, err := s.verify()
				if test.stale == "" {
					require.NoError(t, err, verified)
					s.replayOK()
					require.EqualValues(t, 9, s.offsetOf("billing").At)
					return
				}
				require.ErrorIs(t, err, ErrAtRisk)
				require.Contains(t, verified, "STALE: "+test.stale)
				report, text, err := s.replay()
				require.NoError(t, err)
				require.False(t, report.OK, text)
				require.Empty(t, report.WithoutBackup)
				require.NotContains(t, text, "may have had more")
				require.NotContains(t, text, "deselected")
				require.Contains(t, text, "POSSIBLE DATA LOSS: "+test.stale+": its backup ends at 2026-12-01T11:50:00Z")
				require.Contains(t, text, "--groups-at=2026-12-01T11:50:00Z")

				s.GroupsAt = s.ago(outage)
				_, text, err = s.replay()
				require.NoError(t, err)
				require.EqualValues(t, 3, s.offsetOf("billing").At, text)
			})
		}
	}
}

func TestDeletedTopicDoesNotPassForItsSilentSuccessor(t *testing.T) {
	for name, addSuccessor := range map[string]func(*replayScene){
		"without a pin": func(s *replayScene) { s.await(time.Minute) },
		"with a stale pin of no records": func(s *replayScene) {
			s.addTopic("out", 5).ReportedAtMs = s.ago(10 * time.Minute).UnixMilli()
		},
	} {
		inGroupsScene(t, name, func(t *testing.T, s *replayScene) {
			s.pins.DeletedTopics = []*framev1.DeletedTopic{{TopicId: s.addTopic("out", 2, "old").GetTopicId()}}
			addSuccessor(s)
			s.Topic, s.ToTopic = "out", "out"
			_, _, err := s.replay()
			require.ErrorContains(t, err, "2 topics had the name out; choose one with --topic-id")
		})
	}
}

func TestYoungAwaitedTopicLowersTheMoment(t *testing.T) {
	inGroupsScene(t, "of a broker that is long silent", func(t *testing.T, s *replayScene) {
		s.AllTopics = true
		s.putEmptyPins(2, time.Hour)
		s.await(40 * time.Second)
		s.putSnapshot(s.billingAt(50*time.Second, 3))
		s.putSnapshot(s.billingAt(0, 9))
		report, text, err := s.replay()
		require.NoError(t, err)
		require.False(t, report.OK)
		require.Contains(t, text, "out-1: "+catalog.NoPin)
		require.EqualValues(t, 3, s.offsetOf("billing").At)
	})
}

func TestBrokerWithoutPartitionsShowsThatTheOthersAreStale(t *testing.T) {
	inGroupsScene(t, "after ten minutes", func(t *testing.T, s *replayScene) {
		s.putSnapshot(s.billingAt(0, 9))
		s.putEmptyPins(2, -10*time.Minute)
		text, err := s.verify()
		require.ErrorIs(t, err, ErrAtRisk)
		require.Contains(t, text, "STALE: orders-0")
	})
}

func TestShardsReportAnAwaitedTopic(t *testing.T) {
	inShardScene(t, secondLog, func(t *testing.T, s *shardScene) {
		s.await(10 * time.Minute)
		s.store()
		for _, part := range []string{"0/2", "1/2", "finish"} {
			result := s.run(t.Context(), part, nil)
			require.NoError(t, result.err, result.text)
			require.Equal(t, part == "1/2", result.OK, result.text)
			require.Equal(t, part != "1/2", strings.Contains(result.text, "out-1"), result.text)
			require.Equal(t, part == "finish", strings.Contains(result.text, "run every shard and then --finish again"), result.text)
		}
	})
}
