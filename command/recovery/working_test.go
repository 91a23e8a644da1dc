package recovery

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/internal/usage"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/recovery/replay/replaytest"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/groupstore"
	"github.com/walbridge/walbridge/server/backup/groupstore/groupstoretest"
)

const week = "604800000"

// newWorkingScene is a scene whose pins have the topic's settings, and that has a snapshot of the groups.
func newWorkingScene(t *testing.T, log string) *replayScene {
	s := newReplayScene(t, log)
	s.pins.Partitions[0].Settings = settingsWith("retention.ms", week)
	s.pins.TopicDefaults = map[string]string{"min.insync.replicas": "1"}
	s.pins.Partitions = append(s.pins.Partitions, &framev1.Pin{
		TopicId: bytes.Repeat([]byte{9}, 16), Topic: "__consumer_offsets", PartitionCount: 1, ReportedAtMs: s.Opened.UnixMilli(),
	})
	s.snapshot = &groupstoretest.Snapshot{Broker: 1}
	return s
}

// settingsWith returns settings with the given keys and values as overrides.
func settingsWith(pairs ...string) *framev1.TopicSettings {
	settings := &framev1.TopicSettings{ReplicationFactor: 1, OffsetsPartitions: 1, Overrides: map[string]string{}}
	for pair := range slices.Chunk(pairs, 2) {
		settings.Overrides[pair[0]] = pair[1]
	}
	return settings
}

// commit adds a group with an offset for partition 0 to the snapshot.
func (s *replayScene) commit(group string, offset int64, leaderEpoch int32) *framev1.SnapshotGroup {
	stored := groupstoretest.Group(group, catalogtest.TopicID, offset)
	stored.Topics[0].LeaderEpochs[0] = leaderEpoch
	s.snapshot.Groups = append(s.snapshot.Groups, stored)
	return stored
}

// putSnapshot stores a snapshot, or replaces it. By default, it covers the topics that were ever selected, and is as old as the first pin.
func (s *replayScene) putSnapshot(snapshot groupstoretest.Snapshot) (parts []string) {
	if snapshot.At.IsZero() && len(s.pins.Partitions) > 0 {
		snapshot.At = catalog.PinTime(s.pins.Partitions[0])
	}
	if snapshot.Topics == nil {
		for _, pin := range s.pins.Partitions {
			if catalog.IsSelected(pin) || pin.GetSettings() != nil {
				snapshot.Topics = append(snapshot.Topics, [16]byte(pin.GetTopicId()))
			}
		}
	}
	name := groupstore.ID{Broker: snapshot.Broker, StartedAtMs: snapshot.At.UnixMilli()}.PartName(catalogtest.Cluster, 0)
	for _, bucket := range s.Buckets {
		_, err := bucket.Delete(s.t.Context(), []string{name})
		require.NoError(s.t, err)
		parts = groupstoretest.Put(s.t, bucket, catalogtest.Cluster, snapshot)
	}
	return parts
}

// unread returns the values that a group gets from partition 0 of the target, or "no offset".
func (s *replayScene) unread(group string) string {
	offsets, _ := kadm.NewClient(s.client).FetchOffsets(s.t.Context(), group)
	offset, ok := offsets.Lookup(s.ToTopic, 0)
	if !ok || offset.At < 0 {
		return "no offset"
	}
	return strings.Join(s.consumeTarget()[0][offset.At:], " ")
}

// targetOverrides returns the target's own settings.
func (s *replayScene) targetOverrides() map[string]string {
	described, err := kadm.NewClient(s.client).DescribeTopicConfigs(s.t.Context(), s.ToTopic)
	require.NoError(s.t, err)
	overrides := map[string]string{}
	for _, setting := range described[0].Configs {
		if setting.Source == kmsg.ConfigSourceDynamicTopicConfig {
			overrides[setting.Key] = setting.MaybeValue()
		}
	}
	return overrides
}

func (s *replayScene) replayOK() string {
	s.t.Helper()
	report, text, err := s.replay()
	require.NoError(s.t, err)
	require.True(s.t, report.OK, text)
	return text
}

// addTopic stores a topic of one partition with an ID of repeated bytes, and returns its pin.
func (s *replayScene) addTopic(name string, id byte, values ...string) *framev1.Pin {
	pin := &framev1.Pin{
		TopicId: bytes.Repeat([]byte{id}, 16), Topic: name, HighWatermark: int64(len(values)), BackedUp: true,
		Settings: settingsWith("retention.ms", week), ReportedAtMs: s.Opened.UnixMilli(),
	}
	s.storeValues(pin, values...)
	s.pins.Partitions = append(s.pins.Partitions, pin)
	return pin
}

func (s *replayScene) storeValues(pin *framev1.Pin, values ...string) {
	for offset, value := range values {
		section := s.Section(0, encodeBatch(int64(offset), value), int64(offset), int64(offset))
		section.Entry.TopicId, section.Entry.Topic = pin.GetTopicId(), pin.GetTopic()
		s.PutFrame(nil, section)
	}
}

// A group at each offset must get exactly the replayed records at or above that offset. Each value is its old offset.
func TestGroupsContinueAtEveryOffset(t *testing.T) {
	const log = "0+1+2 3@1 4+5@2 6 abort@1 8+9@1 commit@2 commit@1 12+13 14@3 15"
	for name, test := range map[string]struct {
		prepare  func(*replayScene)
		replayed []int
	}{
		"all records":     {func(*replayScene) {}, []int{0, 1, 2, 4, 5, 6, 8, 9, 12, 13, 15}},
		"deleted records": {func(s *replayScene) { s.deleteRecords(5) }, []int{5, 6, 8, 9, 12, 13, 15}},
		"a period":        {func(s *replayScene) { s.Since, s.Until = minute(2), minute(13) }, []int{2, 4, 5, 6, 8, 9, 12}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newWorkingScene(t, log)
			test.prepare(s)
			for offset := range 19 {
				s.commit(fmt.Sprint("at-", offset), int64(offset), -1)
			}
			require.Contains(t, s.replayOK(), "Set the offsets of 19 groups")
			for offset := range 19 {
				want := slices.DeleteFunc(slices.Clone(test.replayed), func(old int) bool { return old < offset })
				require.Equal(t, strings.Trim(fmt.Sprint(want), "[]"), s.unread(fmt.Sprint("at-", offset)), offset)
			}
		})
	}
}

func TestGroupRestartsWhereTheLogsDiverge(t *testing.T) {
	truncated := func(t *testing.T) *replayScene {
		s := newWorkingScene(t, "a b c")
		s.storeEarlierPins()
		s.elect(3, 1, "x+y+z")
		pin := s.pins.Partitions[0]
		pin.LeaderEpoch, pin.HighWatermark, pin.RecentEpochs = 3, 4, s.Epochs
		s.commit("before", 3, 0)
		s.commit("after", 3, 3)
		s.commit("unknown", 3, -1)
		return s
	}
	s := truncated(t)
	s.LeaderEpochs = map[string]int{"orders-0": 3}
	s.replayOK()
	require.Equal(t, []string{"x y z", "z", "z"}, []string{s.unread("before"), s.unread("after"), s.unread("unknown")})

	s = truncated(t)
	s.LeaderEpochs = map[string]int{"orders-0": 0}
	s.replayOK()
	require.Equal(t, []string{"", "b c", "b c"}, []string{s.unread("before"), s.unread("after"), s.unread("unknown")})
}

func TestGroupsThatAReplayDoesNotSet(t *testing.T) {
	s := newWorkingScene(t, "a b c")
	s.createTarget(1, nil)
	for _, group := range []string{"new", "moved", "running", "$(denied)"} {
		s.commit(group, 1, -1)
	}
	offsets := kadm.Offsets{}
	offsets.AddOffset(s.ToTopic, 0, 0, -1)
	require.NoError(t, kadm.NewClient(s.client).CommitAllOffsets(t.Context(), "moved", offsets))
	failures := map[string]*kerr.Error{"running": kerr.UnknownMemberID, "$(denied)": kerr.GroupAuthorizationFailed}
	s.cluster.ControlKey(kmsg.OffsetCommit.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		s.cluster.KeepControl()
		request := r.(*kmsg.OffsetCommitRequest)
		if failures[request.Group] == nil {
			return nil, nil, false
		}
		response := r.ResponseKind().(*kmsg.OffsetCommitResponse)
		response.Topics = []kmsg.OffsetCommitResponseTopic{{
			Topic: s.ToTopic, TopicID: request.Topics[0].TopicID,
			Partitions: []kmsg.OffsetCommitResponseTopicPartition{{ErrorCode: failures[request.Group].Code}},
		}}
		return response, nil, true
	})

	report, text, err := s.replay()
	require.NoError(t, err)
	require.False(t, report.OK, "a running group may skip records")
	require.Equal(t, []string{"b c", "a b c", "no offset"}, []string{s.unread("new"), s.unread("moved"), s.unread("running")})
	require.Contains(t, text, "group moved has lower offsets already")
	require.Contains(t, text, "group running is not set, because it is running")
	require.Contains(t, text, `printf '%s\n' orders,0,1 >"$csv" && kafka-consumer-groups.sh  --group='$(denied)' --reset-offsets`)

	delete(failures, "running")
	report, _, err = s.replay()
	require.NoError(t, err)
	require.False(t, report.OK, "so may a denied one")
	clear(failures)
	s.replayOK()
	require.Equal(t, "b c", s.unread("running"))
}

func TestGroupsOfACopyAreOnlyPrinted(t *testing.T) {
	for _, isDryRun := range []bool{true, false} {
		s := newWorkingScene(t, "a b c")
		s.commit("billing", 1, -1)
		if s.DryRun = isDryRun; !isDryRun {
			s.ToTopic = "copy"
		}
		require.Regexp(t, `(?m)^billing +`+s.ToTopic+` +2 +0:1$`, s.replayOK())
		require.Equal(t, "no offset", s.unread("billing"))
	}
}

// The records are two hours old.
func TestReplayRestoresTheSettings(t *testing.T) {
	const hour, twoDays = "3600000", "172800000"
	proven := func(s *replayScene) { s.storeEarlierPins() }
	for name, test := range map[string]struct {
		settings *framev1.TopicSettings
		prepare  func(*replayScene)
		want     []string
		text     string
	}{
		"overrides that conflict with a replay": {
			settings: settingsWith("retention.ms", week, "message.timestamp.type", "LogAppendTime", "max.message.bytes", "60",
				"compression.type", "gzip", "retention.bytes", "5000", "segment.ms", hour),
		},
		"an inherited retention": {
			settings: &framev1.TopicSettings{Defaults: map[string]string{"retention.ms": "-1"}}, want: []string{"retention.ms", "-1"},
		},
		"a wrong retention": {
			settings: settingsWith("retention.ms", hour), want: []string{"retention.ms", twoDays}, text: "--add-config retention.ms=" + hour,
		},
		"a retention that ends in minutes": {settings: settingsWith("retention.ms", "7500000"), want: []string{"retention.ms", twoDays}},
		"a wrong size":                     {settings: settingsWith("retention.ms", week, "retention.bytes", "1"), want: []string{"retention.ms", week, "retention.bytes", "73"}},
		"a wrong policy":                   {settings: settingsWith("retention.ms", week, "cleanup.policy", "compact"), want: []string{"retention.ms", week, "cleanup.policy", "delete"}},
		"a segment that is too small": {
			settings: settingsWith("retention.ms", "7170000", "segment.bytes", "60"), prepare: proven,
			want: []string{"retention.ms", "7170000", "segment.bytes", "512"}, text: "--add-config segment.bytes=60",
		},
		"a proven retention": {settings: settingsWith("retention.ms", "7170000"), prepare: proven},
		"a proven retention, and an unread record": {
			settings: settingsWith("retention.ms", "7170000"), want: []string{"retention.ms", twoDays},
			prepare: func(s *replayScene) { proven(s); s.commit("lagging", 0, -1) },
		},
		"a proven retention, and no new record": {settings: settingsWith("retention.ms", hour), prepare: proven, want: []string{"retention.ms", twoDays}},
		"deleted records get the earlier settings": {
			settings: settingsWith("retention.ms", week), want: []string{"retention.ms", week},
			prepare: func(s *replayScene) {
				proven(s)
				s.pins.Partitions[0].Settings, s.IncludeDeleted = settingsWith("retention.ms", "1"), true
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newWorkingScene(t, "")
				start := time.Now().Add(-2 * time.Hour)
				for offset := range int64(3) {
					batch := replaytest.Compress(kgo.NoCompression(), replaytest.Record(kmsg.Record{Value: []byte("a")}), 1)
					batch.FirstOffset, batch.FirstTimestamp = offset, start.Add(time.Duration(offset)*10*time.Minute).UnixMilli()
					s.PutFrame(nil, s.Section(0, replaytest.Encode(batch), offset, offset))
				}
				s.pins.Partitions[0].Settings = test.settings
				want := test.settings.GetOverrides()
				if test.want != nil {
					want = settingsWith(test.want...).GetOverrides()
				}
				if test.prepare != nil {
					test.prepare(s)
				}
				s.DryRun = true
				plan, _, err := s.replay()
				require.NoError(t, err)
				require.Equal(t, want, plan.Replay.Settings.Overrides)

				s.DryRun = false
				require.Contains(t, s.replayOK(), test.text)
				require.Equal(t, want, s.targetOverrides())
				require.Equal(t, start.UnixMilli(), s.targetRecords()[0].Timestamp.UnixMilli())
				require.NotContains(t, s.replayOK(), "the other settings", "a second run finds nothing to do")
			})
		})
	}
}

func TestReplayNamesRejectedSettings(t *testing.T) {
	s := newWorkingScene(t, "a")
	s.pins.Partitions[0].Settings = settingsWith("retention.ms", week, "remote.storage.enable", "true")
	s.pins.Partitions[0].Settings.ReplicationFactor = 3
	s.pins.Partitions[0].Settings.OmittedKeys = []string{"long"}
	s.createPolicy = func(topic kmsg.CreateTopicsRequestTopic) string {
		for _, setting := range topic.Configs {
			if setting.Name == "remote.storage.enable" {
				return "tiered storage is disabled"
			}
			if setting.Name == "retention.ms" && len(*setting.Value) > len(week) {
				return "the retention is too long"
			}
		}
		if topic.ReplicationFactor > 1 {
			return "only 1 broker"
		}
		return ""
	}

	text := s.replayOK()

	require.Contains(t, text, "replication factor is 1 instead of 3 in orders, because the cluster rejects 3: only 1 broker")
	require.Contains(t, text, "remote.storage.enable is unset instead of true in orders, because the cluster rejects true: tiered storage is disabled")
	require.Contains(t, text, "long is unset instead of the old value in orders, because its value was too long")
	require.Equal(t, map[string]string{"retention.ms": week}, s.targetOverrides())
}

func TestReplayAltersOnlyItsOwnTopic(t *testing.T) {
	t.Run("an existing topic", func(t *testing.T) {
		s := newWorkingScene(t, "a")
		s.pins.Partitions[0].Settings = settingsWith("retention.ms", week, "min.insync.replicas", "2")
		s.pins.Partitions[0].Settings.ReplicationFactor = 3
		s.createTarget(1, map[string]*string{"segment.ms": new("5000000")})
		text := s.replayOK()
		require.Contains(t, text, "--alter --topic orders --add-config min.insync.replicas=2 --delete-config segment.ms\n")
		require.Contains(t, text, "replication factor is 1 instead of 3 in orders")
		require.Equal(t, map[string]string{"segment.ms": "5000000"}, s.targetOverrides())
	})
	t.Run("without AlterConfigs", func(t *testing.T) {
		s := newWorkingScene(t, "a")
		s.rejectAlters(kerr.TopicAuthorizationFailed, "")
		require.Contains(t, s.replayOK(), "--add-config retention.ms="+week+" --delete-config max.compaction.lag.ms,message.timestamp.type\n")
		require.Equal(t, "a", s.targetValues())
	})
}

// Each run is killed at another request, which the cluster still executes.
func TestReplayIsKilledAtEveryRequest(t *testing.T) {
	const requestsOfARun = 45
	var completed atomic.Int32
	t.Cleanup(func() { require.Positive(t, completed.Load(), "the test must reach the last request") })
	for killAt := range int32(requestsOfARun) {
		t.Run(fmt.Sprint(killAt), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newWorkingScene(t, "a b@1 abort@1 c d")
				s.pins.Partitions[0].Settings = settingsWith("retention.ms", week, "message.timestamp.type", "LogAppendTime")
				s.commit("billing", 3, 0)
				s.storePins()
				ctx, kill := context.WithCancel(t.Context())
				defer kill()
				var requests atomic.Int32
				s.cluster.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
					if requests.Add(1) == killAt+1 {
						kill()
					}
					return nil, nil, false
				})
				if _, err := s.job.Replay(ctx, s.ReplayOptions); err == nil {
					completed.Add(1)
				}
				synctest.Wait()

				s.replayOK()
				require.Equal(t, []string{"a c d", "c d"}, []string{s.targetValues(), s.unread("billing")})
				require.Equal(t, s.pins.Partitions[0].GetSettings().GetOverrides(), s.targetOverrides())
			})
		})
	}
}

func TestRecordsKeepTheirCodec(t *testing.T) {
	codecs := []kgo.CompressionCodec{
		kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression(),
	}
	s := newWorkingScene(t, "")
	for i, codec := range codecs {
		pin := s.addTopic(fmt.Sprint("codec-", i), byte(20+i))
		batch := replaytest.Compress(codec, replaytest.Record(kmsg.Record{Value: make([]byte, 5000)}), 1)
		section := s.Section(0, replaytest.Encode(batch), 0, 0)
		section.Entry.TopicId, section.Entry.Topic = pin.GetTopicId(), pin.GetTopic()
		s.PutFrame(nil, section)
	}
	s.AllTopics = true
	s.replayOK()
	for i := range codecs {
		s.ToTopic = fmt.Sprint("codec-", i)
		require.EqualValues(t, i, s.targetRecords()[0].Attrs.CompressionType())
	}
}

func TestReplayKeepsTheZeroTime(t *testing.T) {
	s := newWorkingScene(t, "")
	batch := replaytest.Compress(kgo.NoCompression(), replaytest.Record(kmsg.Record{Value: []byte("a")}), 1)
	batch.FirstTimestamp = time.Time{}.UnixMilli()
	s.PutFrame(nil, s.Section(0, replaytest.Encode(batch), 0, 0))
	s.replayOK()
	require.Equal(t, batch.FirstTimestamp, s.targetRecords()[0].Timestamp.UnixMilli())
	s.replayOK()
}

func TestReplayOfAllTopics(t *testing.T) {
	s := newWorkingScene(t, "a b")
	s.commit("billing", 1, 0)
	s.addTopic("dotted.name", 2, "c").Settings.Synchronous = true
	s.addTopic("refused", 3, "d")
	s.addTopic("recreated", 4, "old")
	s.addTopic("recreated", 5, "new")
	s.addTopic("ambiguous", 6, "first")
	s.addTopic("ambiguous", 7, "second")
	s.addTopic("unselected", 8).BackedUp = false
	compacted := s.addTopic("_schemas", 10)
	compacted.BackedUp, compacted.Selected = false, true
	s.addTopic("expired", 11, "e")
	deleted := func(id byte) *framev1.DeletedTopic {
		return &framev1.DeletedTopic{TopicId: bytes.Repeat([]byte{id}, 16)}
	}
	s.pins.DeletedTopics = []*framev1.DeletedTopic{deleted(11)}
	s.storeEarlierPins()
	s.pins.DeletedTopics = append(s.pins.DeletedTopics, deleted(4), deleted(6), deleted(7))
	s.ToTopic = "refused"
	s.createTarget(1, nil, "x")
	s.AllTopics, s.ToolFlags = true, "FLAGS"

	for range 2 { // The second run continues the first.
		report, text, err := s.replay()
		require.NoError(t, err)
		require.False(t, report.OK)
		for topic, want := range map[string]string{"orders": "a b", "dotted.name": "c", "refused": "x", "recreated": "new", "ambiguous": "", "expired": ""} {
			s.ToTopic = topic
			require.Equal(t, want, s.targetValues(), topic)
		}
		require.Regexp(t, `(?m)^orders +1 +\d +2 +retention.ms=`+week+`$`, text)
		require.Regexp(t, `(?m)^billing +orders +1 +0:1$`, text)
		require.Contains(t, text, "NOT REPLAYED: refused: refused-0 has other records")
		require.Contains(t, text, "ambiguous: 2 topics had this name")
		require.Contains(t, text, "--topic=recreated --topic-id="+catalog.TopicID(deleted(4).GetTopicId()).String())
		require.Less(t, strings.Index(text, "To back up"), strings.Index(text, "NOT REPLAYED"))
		require.Contains(t, text, "_schemas: the topic is compacted")
		require.Contains(t, text, "which have no backup: unselected\n")
		require.Contains(t, text, `--add-config 'walbridge.backup.sync.topics=[dotted\.name],walbridge.backup.topics=[orders,recreated,refused]'`)
	}
}

// A replayed record is old, so it can leave the disks before the operator has selected its topic.
func TestReplayNamesTheTieredTopicsToSelect(t *testing.T) {
	s := newWorkingScene(t, "a")
	s.addTopic("tiered", 2, "b").Settings = settingsWith("retention.ms", week, "remote.storage.enable", "true")
	s.AllTopics, s.DryRun = true, true
	require.Contains(t, s.replayOK(), "Records of tiered that leave the disks before")
}

func TestFailingTopicStopsNoOther(t *testing.T) {
	s := newWorkingScene(t, "a b")
	s.addTopic("overtaken", 2, "c")
	s.AllTopics = true
	s.before("producing", func() {
		require.NoError(t, s.client.ProduceSync(t.Context(), &kgo.Record{Topic: "overtaken"}).FirstErr())
	})
	_, text, err := s.replay()
	require.ErrorContains(t, err, "the replay of overtaken has failed")
	require.Contains(t, text, "got offset 1 instead of 0")
	require.Equal(t, "a b", s.targetValues())
	require.Equal(t, map[string]string{"retention.ms": week}, s.targetOverrides())
}

// A client has created the deleted topic again. The old one had two partitions.
func TestReplaceARecreatedTopic(t *testing.T) {
	newScene := func(t *testing.T, partitions int32, backedUp ...string) *replayScene {
		s := newWorkingScene(t, "a b")
		s.pins.Partitions[0].PartitionCount = 2
		s.pins.Partitions = append(s.pins.Partitions, &framev1.Pin{TopicId: catalogtest.TopicID[:], Partition: 1, BackedUp: true})
		s.commit("billing", 1, 0)
		s.deleteTopic()
		s.createTarget(partitions, nil, "x", "y")
		pin := s.addTopic(s.ToTopic, 2)
		id := s.cluster.TopicInfo(s.ToTopic).TopicID
		pin.TopicId = id[:]
		for partition := int32(1); partition < partitions; partition++ {
			s.pins.Partitions = append(s.pins.Partitions, &framev1.Pin{TopicId: id[:], Topic: s.ToTopic, Partition: partition, BackedUp: true})
		}
		s.storeValues(pin, backedUp...)

		_, _, err := s.replay()
		require.True(t, usage.IsError(err), "%v", err)
		flags := regexp.MustCompile(`--topic-id=(\S+) --replace-topic-id=(\S+)$`).FindStringSubmatch(err.Error())
		require.Equal(t, []string{catalog.TopicID(catalogtest.TopicID).String(), catalog.TopicID(id).String()}, flags[1:])
		s.TopicID, s.ReplacedIDs = flags[1], flags[2:]
		return s
	}
	t.Run("all of its records are in the backup", func(t *testing.T) {
		t.Parallel()
		s := newScene(t, 2, "x", "y")
		s.DryRun = true
		_, text, err := s.replay()
		require.NoError(t, err)
		require.Contains(t, text, "Would delete the topic with ID "+s.ReplacedIDs[0])
		require.Equal(t, "x y", s.targetValues())
		s.DryRun = false
		for range 2 { // The second run finds the topic of the first.
			require.Contains(t, s.replayOK(), "The offsets have changed in orders.")
			require.Equal(t, []string{"a b x y", "b x y"}, []string{s.targetValues(), s.unread("billing")})
			require.Len(t, s.cluster.PartitionInfos(s.ToTopic), 2)
		}
		s.ReplacedIDs = nil
		_, _, err = s.replay()
		require.ErrorContains(t, err, "has other records")
		require.NotContains(t, err.Error(), "--replace-topic-id", "that would repeat the old records")
	})
	t.Run("a group has read only the new topic", func(t *testing.T) {
		t.Parallel()
		s := newScene(t, 2, "x", "y")
		id := s.cluster.TopicInfo(s.ToTopic).TopicID
		s.snapshot.Groups = append(s.snapshot.Groups, groupstoretest.Group("newcomer", id, 1), groupstoretest.Group("billing", id, 2))
		s.replayOK()
		require.Equal(t, []string{"a b x y", "b x y"}, []string{s.unread("newcomer"), s.unread("billing")})
	})
	t.Run("the groups of the new topic are unknown", func(t *testing.T) {
		t.Parallel()
		s := newScene(t, 2, "x", "y")
		s.snapshot.Topics = [][16]byte{catalogtest.TopicID}
		report, text, err := s.replay()
		require.NoError(t, err)
		require.False(t, report.OK, text)
		require.Contains(t, report.Replay.UnknownGroups, "no snapshot")
	})
	t.Run("the new topic changes the key that has blocked the deleted one", func(t *testing.T) {
		t.Parallel()
		s := newScene(t, 2, "x", "y")
		var wasSet atomic.Bool
		s.cluster.ControlKey(kmsg.CreateTopics.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			for _, config := range r.(*kmsg.CreateTopicsRequest).Topics[0].Configs {
				wasSet.CompareAndSwap(false, config.Name == "max.message.bytes")
			}
			return nil, nil, false
		})
		s.replayOK()
		require.True(t, wasSet.Load())
		require.NotContains(t, s.cluster.TopicInfo(s.ToTopic).Configs, "max.message.bytes")
	})
	for _, partitions := range []int32{1, 3} {
		t.Run(fmt.Sprint("with ", partitions, " partitions"), func(t *testing.T) {
			t.Parallel()
			s := newScene(t, partitions, "x", "y")
			second := "orders-new-" + s.ReplacedIDs[0]
			s.DryRun = true
			require.Contains(t, s.replayOK(), "Would create topic "+second)
			require.Nil(t, s.cluster.TopicInfo(second))
			s.DryRun = false
			for range 2 {
				s.ToTopic = "orders"
				require.Contains(t, s.replayOK(), "instead of 2, so its 2 records are in "+second+" and not in orders")
				require.Equal(t, []string{"a b", "b"}, []string{s.targetValues(), s.unread("billing")})
				require.Len(t, s.cluster.PartitionInfos(s.ToTopic), 2)
				s.ToTopic = second
				require.Equal(t, "x y", s.targetValues())
				require.Len(t, s.cluster.PartitionInfos(second), int(partitions))
			}
		})
	}
	for name, test := range map[string]struct {
		settings    *framev1.TopicSettings
		differences []string
	}{
		"inherited limits": {
			&framev1.TopicSettings{Defaults: map[string]string{"cleanup.policy": "delete", "retention.ms": week, "retention.bytes": "5000"}},
			[]string{"retention.bytes is -1 instead of 5000", "retention.ms is -1 instead of " + week},
		},
		"its own limits": {
			settingsWith("cleanup.policy", "compact,delete", "retention.ms", week),
			[]string{"cleanup.policy is delete instead of compact,delete", "retention.ms is -1 instead of " + week},
		},
		"no stored settings": {},
	} {
		t.Run("its second topic keeps the records despite "+name, func(t *testing.T) {
			t.Parallel()
			s := newScene(t, 1, "x", "y")
			s.pins.Partitions[3].Settings = test.settings // The new topic's pin.
			second := "orders-new-" + s.ReplacedIDs[0]
			for range 2 {
				s.ToTopic = "orders"
				text := s.replayOK()
				require.Contains(t, text, "\nIn orders, with retention.ms="+week+", the oldest replayed record expires at ")
				require.Contains(t, text, "\nIn "+second+", with retention.ms=-1, no replayed record expires by age.\n")
				for _, difference := range test.differences {
					require.Contains(t, text, difference+" in "+second+", because that topic must keep its records")
				}
				require.NotContains(t, text, "kafka-configs.sh")
				s.ToTopic = second
				require.Equal(t, map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"}, s.targetOverrides())
			}
		})
	}
	t.Run("its second topic cannot be created", func(t *testing.T) {
		t.Parallel()
		s := newScene(t, 1, "x", "y")
		s.createPolicy = func(topic kmsg.CreateTopicsRequestTopic) string {
			return strings.TrimPrefix(topic.Topic, "orders")
		}
		_, _, err := s.replay()
		require.ErrorContains(t, err, "topic orders is not replaced, because its records cannot move")
		require.Equal(t, "x y", s.targetValues())
	})
	t.Run("the backup lacks its added partition", func(t *testing.T) {
		t.Parallel()
		s := newScene(t, 2, "x", "y")
		_, err := kadm.NewClient(s.client).CreatePartitions(t.Context(), 1, s.ToTopic)
		require.NoError(t, err)
		_, _, err = s.replay()
		require.ErrorContains(t, err, "it has 3 partitions, and its backup 2")
		require.Equal(t, "x y", s.targetValues())
	})
	t.Run("the backup lacks its last record", func(t *testing.T) {
		t.Parallel()
		s := newScene(t, 1, "x")
		_, _, err := s.replay()
		require.ErrorContains(t, err, "the backup lacks some of its records")
		require.Equal(t, "x y", s.targetValues())
		require.Nil(t, s.cluster.TopicInfo("orders-new-"+s.ReplacedIDs[0]))
	})
	t.Run("a producer writes after the first check", func(t *testing.T) {
		t.Parallel()
		s := newScene(t, 2, "x", "y")
		s.cluster.ControlKey(kmsg.IncrementalAlterConfigs.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			s.cluster.DropControl()
			s.cluster.SleepControl(func() {
				require.NoError(t, s.client.ProduceSync(t.Context(), &kgo.Record{Topic: s.ToTopic, Value: []byte("z")}).FirstErr())
			})
			return nil, nil, false
		})
		_, _, err := s.replay()
		require.ErrorContains(t, err, "partition 0 ends at offset 3, and its backup at 2")
		require.Equal(t, "x y z", s.targetValues())
		require.Empty(t, s.targetOverrides(), "the topic accepts records again")
	})
}

// Many partitions of two topics are divided among the workers and the rounds.
func TestReplayKeepsTheOrderOfEachPartition(t *testing.T) {
	const partitions, batches = 11, 30
	s := newWorkingScene(t, "")
	s.pins.Partitions[0].PartitionCount = partitions
	random := rand.New(rand.NewPCG(1, 1))
	want := map[int32][]string{}
	for range partitions * batches {
		partition := random.Int32N(partitions)
		offset := int64(len(want[partition]))
		value := fmt.Sprintf("%d:%-200000d", partition, offset)
		want[partition] = append(want[partition], value)
		s.PutFrame(nil, s.Section(partition, encodeBatch(offset, value), offset, offset))
	}
	_, _, err := s.replay()
	require.NoError(t, err)
	got := s.consumeTarget()
	for partition := range want {
		require.True(t, slices.Equal(want[partition], got[partition]), "partition %d", partition)
	}
}

func TestListShowsWhenADeletedTopicExpires(t *testing.T) {
	s := newReplayScene(t, "a")
	s.deleteTopic()
	s.pins.DeletedTopics[0].Sequence = 172800 - 3600
	require.Zero(t, s.list(false).Topics[0].Expiry, "the cluster is lost, so its backup does not expire")

	now := time.Now().Truncate(time.Second)
	s.pins.ReportedAtMs = now.UnixMilli()
	listing := s.list(false)
	var text strings.Builder
	require.NoError(t, listing.WriteText(&text))
	require.Contains(t, text.String(), formatTime(now.Add(23*time.Hour)))
}
