package recovery

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/groupstore/groupstoretest"
)

// inGroupsScene runs a subtest in virtual time, on a topic whose values are its offsets 0 to 9. The scene has no snapshot yet.
func inGroupsScene(t *testing.T, name string, test func(*testing.T, *replayScene)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := newWorkingScene(t, "0+1+2+3+4+5+6+7+8+9")
			s.snapshot = nil
			test(t, s)
		})
	})
}

// ago returns a time before the newest pin.
func (s *replayScene) ago(age time.Duration) time.Time { return s.Opened.Add(-age) }

// billingAt returns a snapshot of broker 1 that has the group billing.
func (s *replayScene) billingAt(age time.Duration, offset int64) groupstoretest.Snapshot {
	return groupstoretest.Snapshot{Broker: 1, At: s.ago(age), Groups: []*framev1.SnapshotGroup{groupstoretest.Group("billing", catalogtest.TopicID, offset)}}
}

// putOfLeader stores a snapshot as that of another broker and leader epoch.
func (s *replayScene) putOfLeader(broker, epoch int32, snapshot groupstoretest.Snapshot) {
	snapshot.Broker, snapshot.LeaderEpochs = broker, map[int32]int32{0: epoch}
	s.putSnapshot(snapshot)
}

// changeCoordinator makes the pins show that a leader epoch of the coordinator's partition has begun.
func (s *replayScene) changeCoordinator(epoch int32, age time.Duration) {
	pin := s.pins.Partitions[1]
	pin.LeaderEpoch = epoch
	pin.LeaderChanges = append(pin.LeaderChanges, &framev1.LeaderChange{LeaderEpoch: epoch, ReportedAtMs: s.ago(age).UnixMilli()})
}

// deleteTopicAt lists the topic as deleted, with its last pin.
func (s *replayScene) deleteTopicAt(age time.Duration) {
	s.deleteTopic()
	s.pins.DeletedTopics[0].DeletedAtMs, s.pins.Partitions[0].ReportedAtMs = s.ago(age).UnixMilli(), s.ago(age).UnixMilli()
}

// putEmptyPins stores the report of a broker that leads no partition.
func (s *replayScene) putEmptyPins(broker int32, age time.Duration) {
	for zone := range s.Buckets {
		s.Put(zone, fmt.Sprintf("c/pins/%d-1", broker), catalog.MarshalChecksummed(&framev1.PinSet{ReportedAtMs: s.ago(age).UnixMilli()}))
	}
}

// pinBilling gives the coordinator's pin the groups, as an earlier agent does. A negative offset omits the topic.
func (s *replayScene) pinBilling(offset int64) *framev1.TopicOffsets {
	topic := &framev1.TopicOffsets{TopicId: catalogtest.TopicID[:], Groups: []*framev1.GroupOffsets{
		{Group: "billing", Partitions: []int32{0}, Offsets: []int64{offset}, LeaderEpochs: []int32{-1}},
	}}
	s.pins.Partitions[1].CommittedOffsets = &framev1.CommittedOffsets{}
	if offset >= 0 {
		s.pins.Partitions[1].CommittedOffsets.Topics = []*framev1.TopicOffsets{topic}
	}
	return topic
}

// offsetOf returns a group's offset for partition 0 of the target, or -1.
func (s *replayScene) offsetOf(group string) kadm.Offset {
	offsets, _ := kadm.NewClient(s.client).FetchOffsets(s.t.Context(), group)
	if offset, isSet := offsets.Lookup(s.ToTopic, 0); isSet {
		return offset.Offset
	}
	return kadm.Offset{At: -1}
}

// verify returns the text and the result of verify.
func (s *replayScene) verify() (string, error) {
	s.storePins()
	listing, err := s.job.List(s.t.Context(), false)
	require.NoError(s.t, err)
	var text strings.Builder
	require.NoError(s.t, listing.WriteText(&text))
	_, err = listing.Verify()
	return text.String(), err
}

func TestChoiceOfTheSnapshot(t *testing.T) {
	const second, day = time.Second, 24 * time.Hour
	other := [][16]byte{{7}}
	for name, test := range map[string]struct {
		prepare func(*replayScene)
		// want is the offset of billing, and unknown is a part of the reason for exit code 3.
		want    int64
		unknown string
	}{
		"the newest": {want: 5, prepare: func(s *replayScene) {
			s.putSnapshot(s.billingAt(20*second, 9))
			s.putSnapshot(s.billingAt(10*second, 5))
		}},
		"the later leader's, although an isolated one's is newer": {want: 3, prepare: func(s *replayScene) {
			s.putOfLeader(1, 0, s.billingAt(0, 9))
			s.putOfLeader(2, 1, s.billingAt(50*second, 3))
		}},
		"the later leader's, although its last one is incomplete": {want: 3, prepare: func(s *replayScene) {
			s.putOfLeader(1, 0, s.billingAt(60*second, 9))
			s.putOfLeader(2, 1, s.billingAt(20*second, 3))
			s.Put(0, "c/groups/20261201T1100/2-"+fmt.Sprint(s.ago(10*second).UnixMilli())+"-1", []byte("a second part"))
		}},
		"one whose parts are all intact": {want: 4, prepare: func(s *replayScene) {
			s.putSnapshot(s.billingAt(20*second, 4))
			split := s.billingAt(10*second, 8)
			split.IsSplit = true
			first := s.putSnapshot(split)[0]
			for zone, bucket := range s.Buckets {
				_, err := bucket.Delete(s.t.Context(), []string{first})
				require.NoError(s.t, err)
				s.Put(zone, first, []byte("corrupt"))
			}
		}},
		"none from a clock that was a day ahead": {want: 5, prepare: func(s *replayScene) {
			s.putSnapshot(s.billingAt(-day, 2))
			s.putSnapshot(s.billingAt(0, 5))
		}},
		"none":                      {want: -1, unknown: "no snapshot of 1 partition", prepare: func(*replayScene) {}},
		"one of two minutes ago":    {want: 4, prepare: func(s *replayScene) { s.putSnapshot(s.billingAt(120*second, 4)) }},
		"an older one, which fails": {want: 4, unknown: "end as early as 2026-12-01T11:57:59Z", prepare: func(s *replayScene) { s.putSnapshot(s.billingAt(121*second, 4)) }},
		"a partition has failed to load since hours": {want: 4, unknown: "end as early as", prepare: func(s *replayScene) {
			s.putSnapshot(s.billingAt(5*time.Hour+second, 4))
			for age := time.Duration(0); age < 5*time.Hour; age += time.Minute {
				s.putSnapshot(groupstoretest.Snapshot{Broker: 1, At: s.ago(age), LeaderEpochs: map[int32]int32{}})
			}
		}},
		"a partition has no snapshot": {want: 4, unknown: "no snapshot of 2 partitions", prepare: func(s *replayScene) {
			s.pins.Partitions[1].PartitionCount = 3
			s.putSnapshot(s.billingAt(0, 4))
		}},
		"the snapshots cover another topic": {want: -1, unknown: "no snapshot", prepare: func(s *replayScene) {
			s.putSnapshot(groupstoretest.Snapshot{Broker: 1, At: s.Opened, Topics: other})
		}},
		"an isolated leader's hides no silent successor": {want: 4, unknown: "only a former leader", prepare: func(s *replayScene) {
			s.putSnapshot(s.billingAt(0, 4))
			s.changeCoordinator(0, day)
			s.changeCoordinator(1, 121*second)
		}},
		"a successor gets two minutes": {want: 4, prepare: func(s *replayScene) {
			s.putSnapshot(s.billingAt(0, 4))
			s.changeCoordinator(1, 119*second)
		}},
		"a cluster without groups": {want: -1, prepare: func(s *replayScene) {
			s.pins.Partitions = s.pins.Partitions[:1]
			s.pins.Partitions[0].Settings.OffsetsPartitions = 0
		}},

		"a deleted topic's last": {want: 6, prepare: func(s *replayScene) {
			s.putSnapshot(s.billingAt(23*time.Hour+20*second, 2))
			s.putSnapshot(s.billingAt(23*time.Hour+10*second, 6))
			s.deleteTopicAt(23 * time.Hour)
			s.changeCoordinator(5, time.Hour)
			s.putSnapshot(groupstoretest.Snapshot{Broker: 1, At: s.Opened, Topics: other, Groups: []*framev1.SnapshotGroup{groupstoretest.Group("billing", other[0], 1)}})
		}},
		"a deleted topic's stale one": {want: 2, unknown: "end as early as", prepare: func(s *replayScene) {
			s.putSnapshot(s.billingAt(time.Hour+121*second, 2))
			s.deleteTopicAt(time.Hour)
		}},
		"a deleted topic's from an isolated leader": {want: 2, unknown: "only a former leader", prepare: func(s *replayScene) {
			s.putSnapshot(s.billingAt(time.Hour+second, 2))
			s.deleteTopicAt(time.Hour)
			s.changeCoordinator(1, time.Hour+121*second)
			s.changeCoordinator(2, time.Minute)
		}},
		"a topic that was deleted before the first group": {want: -1, prepare: func(s *replayScene) {
			s.deleteTopicAt(time.Hour)
			s.pins.Partitions[0].Settings.OffsetsPartitions = 0
		}},
		"a deselected topic's last": {want: 6, prepare: func(s *replayScene) {
			s.putSnapshot(s.billingAt(23*time.Hour+30*time.Minute, 6))
			pin := s.pins.Partitions[0]
			pin.BackedUp, pin.Settings.SelectionChangedAtMs = false, s.ago(23*time.Hour+29*time.Minute).UnixMilli()
			s.putSnapshot(groupstoretest.Snapshot{Broker: 1, At: s.ago(23*time.Hour + time.Minute), Topics: other})
		}},
		"a deselected topic's have expired": {want: -1, unknown: "no snapshot", prepare: func(s *replayScene) {
			pin := s.pins.Partitions[0]
			pin.BackedUp, pin.Settings.SelectionChangedAtMs = false, s.ago(2*day).UnixMilli()
			s.putSnapshot(groupstoretest.Snapshot{Broker: 1, At: s.Opened, Topics: other})
		}},

		"the pin of an earlier version": {want: 7, prepare: func(s *replayScene) { s.pinBilling(7) }},
		"such a pin without groups":     {want: -1, prepare: func(s *replayScene) { s.pinBilling(-1) }},
		"such a pin omits groups":       {want: 7, unknown: "3 groups did not fit", prepare: func(s *replayScene) { s.pinBilling(7).OmittedGroups = 3 }},
		"a snapshot after the upgrade": {want: 8, prepare: func(s *replayScene) {
			s.pinBilling(7)
			s.pins.Partitions[1].ReportedAtMs = s.ago(30 * second).UnixMilli()
			s.putSnapshot(s.billingAt(10*second, 8))
		}},
		"a topic that was deleted before the upgrade": {want: 7, prepare: func(s *replayScene) {
			s.pinBilling(7)
			s.pins.Partitions[1].ReportedAtMs = s.ago(time.Hour).UnixMilli()
			s.putPins("c/pins/1-169200")
			s.pins.Partitions[1].CommittedOffsets, s.pins.Partitions[1].ReportedAtMs = nil, s.Opened.UnixMilli()
			s.changeCoordinator(0, 30*time.Minute)
			s.deleteTopicAt(2 * time.Hour)
		}},
		"one that was deleted between the upgrades of the daemon and the agent": {want: 7, unknown: "end as early as", prepare: func(s *replayScene) {
			s.changeCoordinator(0, 2*time.Hour)
			s.pinBilling(7)
			s.pins.Partitions[1].ReportedAtMs = s.ago(time.Hour).UnixMilli()
			s.putPins("c/pins/1-169200")
			s.pinBilling(-1)
			s.pins.Partitions[1].ReportedAtMs = s.ago(second).UnixMilli()
			s.deleteTopicAt(0)
		}},
	} {
		inGroupsScene(t, name, func(t *testing.T, s *replayScene) {
			test.prepare(s)
			report, text, err := s.replay()
			require.NoError(t, err)
			require.Equal(t, test.want, s.offsetOf("billing").At, text)
			require.Equal(t, test.unknown == "", report.OK, text)
			require.Contains(t, report.Replay.UnknownGroups, test.unknown)
			require.Equal(t, test.unknown != "", strings.Contains(text, "--to-earliest"), text)

			if len(s.pins.DeletedTopics) == 0 && s.pins.Partitions[0].GetBackedUp() {
				text, err = s.verify()
				require.Equal(t, report.OK, err == nil, "verify must predict the replay: %v", err)
				require.Contains(t, text, test.unknown)
			}
		})
	}
}

func TestVerifyAwaitsTheFirstSnapshot(t *testing.T) {
	for name, begin := range map[string]func(*replayScene, time.Duration){
		"of a topic": func(s *replayScene, age time.Duration) {
			s.pins.Partitions[0].Settings.SelectionChangedAtMs = s.ago(age).UnixMilli()
		},
		"of a cluster": func(s *replayScene, age time.Duration) {
			s.pins.Partitions[1].LeaderChanges = nil
			s.changeCoordinator(0, age)
		},
	} {
		inGroupsScene(t, name, func(t *testing.T, s *replayScene) {
			begin(s, time.Minute)
			text, err := s.verify()
			require.NoError(t, err)
			require.Contains(t, text, "WARNING: orders: the first snapshots of the groups are not stored yet")
			report, _, err := s.replay()
			require.NoError(t, err)
			require.False(t, report.OK)

			begin(s, 3*time.Minute)
			text, err = s.verify()
			require.ErrorIs(t, err, ErrAtRisk)
			require.Contains(t, text, "UNKNOWN GROUPS: orders: the backup has no snapshot")
		})
	}
}

// The job billing copies orders to out. When the daemon of out's leader stops, the job has copied 3 records. It then copies 6 more.
func TestGroupsRepeatTheWorkWhoseResultsAreLost(t *testing.T) {
	loseAfter := func(s *replayScene, outage time.Duration) {
		s.addTopic("out", 2, "0", "1", "2").ReportedAtMs = s.ago(outage).UnixMilli()
		s.AllTopics = true
		before := s.billingAt(outage+10*time.Second, 3)
		before.Groups = append(before.Groups, groupstoretest.Group("reset", catalogtest.TopicID, 8), groupstoretest.Group("deleted", catalogtest.TopicID, 2))
		s.putSnapshot(before)
		straddling := s.billingAt(outage+time.Second, 4)
		straddling.Duration = 2 * time.Second
		s.putSnapshot(straddling)
		last := s.billingAt(0, 9)
		last.Groups = append(last.Groups, groupstoretest.Group("reset", catalogtest.TopicID, 1), groupstoretest.Group("young", catalogtest.TopicID, 7))
		s.putSnapshot(last)
	}
	offsets := func(s *replayScene) (all []int64) {
		for _, group := range []string{"billing", "reset", "young", "deleted"} {
			all = append(all, s.offsetOf(group).At)
		}
		return all
	}
	inGroupsScene(t, "40 seconds later", func(t *testing.T, s *replayScene) {
		loseAfter(s, 40*time.Second)
		_, err := s.verify()
		require.NoError(t, err)
		text := s.replayOK()
		require.Equal(t, []int64{3, 1, 0, -1}, offsets(s))
		require.Contains(t, text, "They are from 2026-12-01T11:59:10Z")
		require.Contains(t, text, "Rewind each one to 2026-12-01T11:59:20Z.")
		require.NotContains(t, text, "--groups-at")
	})
	inGroupsScene(t, "before any pin has shown out", func(t *testing.T, s *replayScene) {
		s.AllTopics = true
		s.putSnapshot(s.billingAt(50*time.Second, 3))
		s.putSnapshot(s.billingAt(0, 9))
		// Broker 2 has led nothing until its daemon stopped, and broker 3 has left the cluster.
		s.putEmptyPins(2, 40*time.Second)
		s.putEmptyPins(3, time.Hour)
		text := s.replayOK()
		require.EqualValues(t, 3, s.offsetOf("billing").At)
		require.Contains(t, text, "Kafka last reported its offsets at 2026-12-01T11:59:20Z")
		require.Contains(t, text, "Rewind each one to 2026-12-01T11:59:20Z.")
	})
	inGroupsScene(t, "but not if all topics are deleted", func(t *testing.T, s *replayScene) {
		s.AllTopics = true
		s.putSnapshot(s.billingAt(50*time.Second, 3))
		s.putSnapshot(s.billingAt(10*time.Second, 9))
		s.deleteTopicAt(time.Second)
		s.putEmptyPins(2, 40*time.Second)
		s.replayOK()
		require.EqualValues(t, 9, s.offsetOf("billing").At)
	})
	inGroupsScene(t, "five minutes later", func(t *testing.T, s *replayScene) {
		loseAfter(s, 5*time.Minute)
		text, err := s.verify()
		require.ErrorContains(t, err, "out is stale")
		require.Contains(t, text, "STALE: out-0: its backup ends at 2026-12-01T11:55:00Z")
		report, text, err := s.replay()
		require.NoError(t, err)
		require.False(t, report.OK)
		require.Equal(t, []int64{9, 1, 7, -1}, offsets(s), "one offline partition must not rewind everybody")
		require.Contains(t, text, "POSSIBLE DATA LOSS: out-0: its backup ends at 2026-12-01T11:55:00Z")
		require.Contains(t, text, "Rewind each one to 2026-12-01T11:55:00Z.")

		_, printed, _ := strings.Cut(text, "--groups-at=")
		s.GroupsAt, err = time.Parse(time.RFC3339, strings.Fields(printed)[0])
		require.NoError(t, err)
		report, text, err = s.replay()
		require.NoError(t, err)
		require.Equal(t, []int64{3, 1, 0, 2}, offsets(s))
		require.False(t, report.OK, "out may still lack records")
		require.NotContains(t, text, "--groups-at")
	})
	for name, selectInput := range map[string]func(*replayScene){
		"--topic": func(s *replayScene) { s.AllTopics = false },
		"--match": func(s *replayScene) { s.match("orders") },
	} {
		inGroupsScene(t, "only the input, with "+name, func(t *testing.T, s *replayScene) {
			loseAfter(s, 5*time.Minute)
			selectInput(s)
			report, text, err := s.replay()
			require.NoError(t, err)
			require.False(t, report.OK)
			require.Contains(t, text, "POSSIBLE DATA LOSS: out-0: its backup ends at 2026-12-01T11:55:00Z")
			require.Contains(t, text, "--groups-at=2026-12-01T11:55:00Z")

			s.GroupsAt = s.ago(5 * time.Minute)
			s.replayOK()
			require.Equal(t, []int64{3, 1, 0, 2}, offsets(s))
		})
	}
	inGroupsScene(t, "only the input, under another name", func(t *testing.T, s *replayScene) {
		loseAfter(s, 5*time.Minute)
		s.AllTopics, s.ToTopic = false, "copy"
		text := s.replayOK()
		require.Contains(t, text, "WARNING: out-0: its backup ends at 2026-12-01T11:55:00Z")
		require.Contains(t, text, "--groups-at=2026-12-01T11:55:00Z")

		s.GroupsAt = s.ago(5 * time.Minute)
		text = s.replayOK()
		require.Contains(t, text, "copy,0,3 ")
		require.NotContains(t, text, "out-0")
	})
	inGroupsScene(t, "a time before the first snapshot", func(t *testing.T, s *replayScene) {
		loseAfter(s, 0)
		s.GroupsAt = s.ago(time.Hour)
		report, text, err := s.replay()
		require.NoError(t, err)
		require.False(t, report.OK, "a deleted group may be missing")
		require.Contains(t, text, "no snapshot")
		require.Equal(t, []int64{0, 0, 0, -1}, offsets(s))
	})
}

func TestHigherOffsetInTheTarget(t *testing.T) {
	s := newWorkingScene(t, "a b c")
	s.commit("billing", 1, -1)
	s.createTarget(1, nil)
	moveToEnd := func() {
		end := kadm.OffsetsList{{Topic: s.ToTopic, At: 3, LeaderEpoch: -1}}
		require.NoError(t, kadm.NewClient(s.client).CommitAllOffsets(t.Context(), "billing", end.Offsets()))
	}
	moveToEnd()
	s.replayOK()
	require.Equal(t, "b c", s.unread("billing"), "the group cannot have read an empty topic")

	moveToEnd()
	report, text, err := s.replay()
	require.NoError(t, err)
	require.False(t, report.OK, "a consumer may have started at the end")
	require.Empty(t, s.unread("billing"), "it may also have read the records")
	require.Contains(t, text, "group billing has higher offsets already")
	require.Contains(t, text, "orders,0,1")
}

func TestPartitionWithoutAnOffsetGetsZero(t *testing.T) {
	s := newUnlikeScene(t)
	s.commit("first-only", 1, -1)
	s.commit("listed", -1, -1)
	s.replayOK()
	for group, want := range map[string][]int64{"first-only": {1, 0, 0, 0}, "listed": {0, 0, 0, 0}} {
		offsets, err := kadm.NewClient(s.client).FetchOffsets(t.Context(), group)
		require.NoError(t, err)
		var got []int64
		for _, offset := range offsets.Sorted() {
			got = append(got, offset.At)
		}
		require.Equal(t, want, got, group)
	}
}

func TestMetadataReturnsOnlyIfItHoldsNoOffset(t *testing.T) {
	const streams, withValues = "AgAAAaL0kdXG", "AgAAAaL0kdXGAAAAAWEAAAGi9JHVxg=="
	for logStart, want := range map[int64][]string{0: {"40,x", streams, withValues, streams + "AA=="}, 3: {"", streams, withValues, ""}} {
		s := newWorkingScene(t, "0+1+2+3+4+5+6+7+8+9")
		s.deleteRecords(logStart)
		for i, metadata := range []string{"40,x", streams, withValues, streams + "AA=="} {
			s.commit(fmt.Sprint("g", i), 8, -1).Topics[0].Metadata[0] = metadata
		}
		text := s.replayOK()
		for i := range want {
			offset := s.offsetOf(fmt.Sprint("g", i))
			require.Equal(t, 8-logStart, offset.At)
			require.Equal(t, want[i], offset.Metadata)
		}
		require.Equal(t, logStart > 0, strings.Contains(text, "lack their metadata strings, which may contain old offsets: g0, g3\n"), text)
	}
}

func TestShareGroupGetsItsQueue(t *testing.T) {
	newScene := func(t *testing.T) *replayScene {
		s := newWorkingScene(t, "0+1+2+3+4+5+6+7+8+9")
		s.deleteRecords(2)
		s.commit("workers", 5, -1).Share = true
		return s
	}
	start := func(s *replayScene) int64 {
		described, err := kadm.NewClient(s.client).DescribeShareGroupOffsets(t.Context(), "workers")
		require.NoError(t, err)
		return described["workers"].Offsets["orders"][0].StartOffset
	}
	t.Run("and keeps its progress", func(t *testing.T) {
		s := newScene(t)
		s.before("producing", func() { require.EqualValues(t, 3, start(s)) })
		require.Regexp(t, `(?m)^workers \(share\) +orders +5 +0:3$`, s.replayOK())
		s.job.Progress = func(func() string) func() { return func() {} }
		progress := kadm.Offsets{}
		progress.AddOffset("orders", 0, 6, -1)
		_, err := kadm.NewClient(s.client).AlterShareGroupOffsets(t.Context(), "workers", progress)
		require.NoError(t, err)
		report, text, err := s.replay()
		require.NoError(t, err)
		require.False(t, report.OK, text)
		require.EqualValues(t, 6, start(s))
	})
	for want, cause := range map[string]*kerr.Error{
		"it is running": kerr.NonEmptyGroup, "that needs Read": kerr.GroupAuthorizationFailed, "the cluster has no share groups": kerr.UnsupportedVersion,
	} {
		t.Run("unless "+want, func(t *testing.T) {
			s := newScene(t)
			s.cluster.ControlKey(kmsg.AlterShareGroupOffsets.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
				response := r.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse)
				response.ErrorCode = cause.Code
				return response, nil, true
			})
			report, text, err := s.replay()
			require.NoError(t, err)
			require.False(t, report.OK)
			require.Contains(t, text, "workers is not set, because "+want)
		})
	}
	t.Run("unless Kafka lacks the request", func(t *testing.T) {
		s := newScene(t)
		s.cluster.ControlKey(kmsg.ApiVersions.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			s.cluster.KeepControl()
			response := r.ResponseKind().(*kmsg.ApiVersionsResponse)
			kversion.V3_9_0().EachMaxKeyVersion(func(key, version int16) {
				response.ApiKeys = append(response.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key, MaxVersion: version})
			})
			return response, nil, true
		})
		report, text, err := s.replay()
		require.NoError(t, err)
		require.False(t, report.OK)
		require.Contains(t, text, "the cluster has no share groups")
		require.Equal(t, "2 3 4 5 6 7 8 9", s.targetValues())
	})
}

func TestGroupAtAnEarlierTime(t *testing.T) {
	inGroupsScene(t, "", func(t *testing.T, s *replayScene) {
		s.pins.Partitions[0].PartitionCount, s.pins.Partitions[1].PartitionCount = 2, 2 // The other coordinator has no snapshots.
		s.addTopic("young", 2).Settings.SelectionChangedAtMs = s.ago(time.Minute).UnixMilli()
		gone := s.addTopic("gone", 3).GetTopicId()
		before := s.billingAt(time.Hour, 7)
		before.Topics = [][16]byte{catalogtest.TopicID, [16]byte(gone)}
		before.Groups = append(before.Groups, groupstoretest.Group("billing", [16]byte(gone), 1), groupstoretest.Group("audit", catalogtest.TopicID, 2))
		s.putSnapshot(before)
		s.putSnapshot(s.billingAt(0, 10))
		s.pins.DeletedTopics = []*framev1.DeletedTopic{{TopicId: gone}}
		s.storePins()
		csvAt := func(at time.Time) (string, map[string]string) {
			group, err := s.job.Group(t.Context(), "billing", at)
			require.NoError(t, err)
			var csv bytes.Buffer
			require.NoError(t, group.WriteCSV(&csv))
			return csv.String(), group.Unknown
		}

		csv, unknown := csvAt(s.ago(59 * time.Minute))
		require.Equal(t, "orders,0,7\norders,1,0\n", csv)
		require.Empty(t, unknown)
		csv, unknown = csvAt(time.Time{})
		require.Equal(t, "orders,0,10\norders,1,0\n", csv)
		require.Empty(t, unknown)
		_, unknown = csvAt(s.ago(30 * time.Minute))
		require.Contains(t, unknown["orders"], "end as early as 2026-12-01T11:00:00Z")
		_, err := s.job.Group(t.Context(), "billing", s.ago(2*time.Hour))
		require.ErrorContains(t, err, "no offsets of group billing at that time")

		pin := s.pins.Partitions[0]
		pin.LeaderEpoch, pin.RecentEpochs = 1, []*framev1.EpochStart{{}, {Epoch: 1, StartOffset: 4}}
		truncated := s.billingAt(time.Second, 9)
		truncated.Groups[0].Topics[0].LeaderEpochs[0] = 0
		s.putSnapshot(truncated)
		s.storePins()
		csv, _ = csvAt(catalog.PinTime(pin).Add(-time.Second))
		require.Equal(t, "orders,0,4\norders,1,0\n", csv, "an unclean election has truncated the log since")
	})
}

func TestGroupGetsZeroInALaterTopic(t *testing.T) {
	inGroupsScene(t, "", func(t *testing.T, s *replayScene) {
		later := s.addTopic("later", 2)
		later.PartitionCount = 2
		s.addTopic("unread", 3)
		s.putSnapshot(s.billingAt(time.Hour, 7))
		accident := s.billingAt(0, 10)
		accident.Groups = append(accident.Groups, groupstoretest.Group("billing", [16]byte(later.GetTopicId()), 5))
		s.putSnapshot(accident)
		s.storePins()

		group, err := s.job.Group(t.Context(), "billing", s.ago(59*time.Minute))
		require.NoError(t, err)
		require.Equal(t, []StoredOffset{{"later", 0, 0}, {"later", 1, 0}, {"orders", 0, 7}}, group.Offsets)
		require.Empty(t, group.Unknown)
		require.Contains(t, group.Note(), "only later offsets of it in later. They are printed as 0")

		group, err = s.job.Group(t.Context(), "billing", s.ago(30*time.Minute))
		require.NoError(t, err)
		require.Contains(t, group.Unknown, "later")
		require.Empty(t, group.LaterTopics, "the group may have had offsets there")
	})
}

func TestReplaySaysThatItsAcksStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newWorkingScene(t, "a")
		s.cluster.ControlKey(kmsg.Produce.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			s.cluster.SleepControl(func() { time.Sleep(35 * time.Second) })
			return nil, nil, false
		})
		connect := s.Connect
		s.Connect = func(opts ...kgo.Opt) (*kgo.Client, error) {
			return connect(append(opts, kgo.ProduceRequestTimeout(time.Minute))...)
		}
		started, waits := time.Now(), map[string]time.Duration{}
		s.OnWait = func(reason string) { waits[reason] = time.Since(started) }
		s.replayOK()
		require.Len(t, waits, 1)
		for reason, after := range waits {
			require.Contains(t, reason, "walbridge status")
			require.InDelta(t, 30, after.Seconds(), 2)
		}
	})
}
