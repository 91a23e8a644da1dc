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
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/internal/usage"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/recovery/replay"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
)

func (s *replayScene) markDeleted(pin *framev1.Pin) {
	s.pins.DeletedTopics = append(s.pins.DeletedTopics, &framev1.DeletedTopic{TopicId: pin.GetTopicId()})
}

// The target cluster has recovered the topic from cluster c, and has then deleted it.
func TestOperatorChoosesTheCluster(t *testing.T) {
	for _, allTopics := range []bool{true, false} {
		s := newWorkingScene(t, "a b")
		metadata, err := kadm.NewClient(s.client).BrokerMetadata(t.Context())
		require.NoError(t, err)
		own := &framev1.Pin{TopicId: bytes.Repeat([]byte{2}, 16), Topic: s.Topic, BackedUp: true, ReportedAtMs: s.Opened.UnixMilli()}
		pins := &framev1.PinSet{Partitions: []*framev1.Pin{own}, DeletedTopics: []*framev1.DeletedTopic{{TopicId: own.GetTopicId()}}}
		for zone := range s.Buckets {
			s.Put(zone, metadata.Cluster+"/pins/1-0", catalog.MarshalChecksummed(pins))
		}
		s.AllTopics = allTopics

		_, _, err = s.replay()
		require.True(t, usage.IsError(err), "%v", err)
		require.Equal(t, []string{
			"2 clusters have a backup of topics that this cluster lacks; choose one:",
			"--cluster-id=c has 1 topic as of 2026-12-01T12:00:00Z: orders",
			"--cluster-id=" + metadata.Cluster + " (this cluster) has 1 topic as of 2026-12-01T12:00:00Z: orders (deleted)",
		}, strings.Split(err.Error(), "\n"))
		require.Nil(t, s.cluster.TopicInfo(s.Topic))

		s.job.Config.ClusterID, s.DryRun = metadata.Cluster, true
		text := s.replayOK()
		require.True(t, strings.HasPrefix(text, "Source: the backup of cluster "+metadata.Cluster+".\n"), text)
		require.NotContains(t, text, "ACLs")

		s.job.Config.ClusterID, s.DryRun = catalogtest.Cluster, false
		require.Regexp(t, `(?s)^Source: the backup of cluster c\.\n.*\nUsers, ACLs and quotas did not return`, s.replayOK())
		require.Equal(t, "a b", s.targetValues())
	}
}

func TestChoiceOfClustersCountsEachNameOnce(t *testing.T) {
	stored := func(cluster, name string, isDeleted bool) (topic storedTopic) {
		topic.cluster, topic.Name, topic.IsDeleted = &storedCluster{id: cluster}, name, isDeleted
		return topic
	}
	r := replayRun{cluster: &replay.Cluster{}}
	err := r.checkOneCluster([]storedTopic{
		stored("a", "orders", false), stored("b", "orders", false), stored("b", "orders", true), stored("b", "table", true), stored("b", "table", true),
	})
	require.Regexp(t, `\n--cluster-id=b has 2 topics as of .*: orders, table \(deleted\)$`, err.Error())
}

func TestNamesCollideAsInKafka(t *testing.T) {
	for _, live := range []string{"orders_v1", "orders.v1"} {
		deleted := strings.NewReplacer("_", ".", ".", "_").Replace(live)
		newScene := func(t *testing.T) (*replayScene, *framev1.Pin) {
			t.Parallel()
			s := newWorkingScene(t, "a")
			s.markDeleted(s.addTopic(deleted, 2, "old"))
			s.AllTopics, s.ToTopic = true, live
			return s, s.addTopic(live, 3, "new")
		}
		hidden := "an earlier topic named " + deleted + " was deleted"
		t.Run("the live one returns", func(t *testing.T) {
			s, _ := newScene(t)
			require.Contains(t, s.replayOK(), hidden)
			require.Equal(t, "new", s.targetValues())

			s.AllTopics, s.Topic, s.ToTopic = false, deleted, deleted
			_, _, err := s.replay()
			require.True(t, usage.IsError(err), "%v", err)
			require.ErrorContains(t, err, "choose another name with --to-topic")
		})
		t.Run("the live one has no backup", func(t *testing.T) {
			s, pin := newScene(t)
			pin.TopicId, pin.BackedUp = bytes.Repeat([]byte{4}, 16), false
			s.pins.DeletedTopics = append(s.pins.DeletedTopics, &framev1.DeletedTopic{TopicId: bytes.Repeat([]byte{3}, 16)})
			require.Contains(t, s.replayOK(), hidden)
			require.Nil(t, s.cluster.TopicInfo(deleted))
		})
		t.Run("both were deleted", func(t *testing.T) {
			s, pin := newScene(t)
			s.markDeleted(pin)
			report, text, err := s.replay()
			require.NoError(t, err)
			require.False(t, report.OK)
			require.Contains(t, text, "--topic="+live+" --topic-id="+catalog.TopicID(pin.GetTopicId()).String())
			require.Len(t, report.Replays, 1)
		})
	}
}

// A consumer has created the deleted table again, with the brokers' default of three partitions.
func TestKeysDoNotMoveIntoMorePartitions(t *testing.T) {
	s := newTableScene(t)
	s.putCopy(1, "a=1 b=1")
	s.createTarget(3, nil)
	_, _, err := s.replay()
	require.True(t, usage.IsError(err), "%v", err)
	s.ReplacedIDs = []string{catalog.TopicID(s.cluster.TopicInfo(s.ToTopic).TopicID).String()}
	require.ErrorContains(t, err, "--replace-topic-id="+s.ReplacedIDs[0])
	s.replayOK()
	require.Len(t, s.cluster.PartitionInfos(s.ToTopic), 1)

	s.ReplacedIDs, s.ToTopic = nil, "chosen"
	s.createTarget(3, nil)
	require.Contains(t, s.replayOK(), "partitions is 3 instead of 1 in chosen")
}

func TestPrintedSelectionEndsNoBackup(t *testing.T) {
	list := func(key, value string) kmsg.DescribeConfigsResponseResourceConfig {
		return kmsg.DescribeConfigsResponseResourceConfig{Name: key, Value: &value, Source: kmsg.ConfigSourceDynamicDefaultBrokerConfig}
	}
	ofOneBroker := list(asyncTopicsKey, "own")
	ofOneBroker.Source = kmsg.ConfigSourceDynamicBrokerConfig
	longest := strings.Repeat("x", 32_767-len(",orders"))
	type lists = []kmsg.DescribeConfigsResponseResourceConfig
	for name, test := range map[string]struct {
		lists               lists
		code                int16
		isSync              bool
		unselected, command string
	}{
		"no list":              {unselected: "orders", command: "walbridge.backup.topics=[orders]"},
		"all topics":           {lists: lists{list(asyncTopicsKey, ".*")}},
		"the synchronous list": {lists: lists{list(syncTopicsKey, "a, ord.*")}},
		"other topics":         {lists: lists{list(asyncTopicsKey, `own,app\..*`)}, unselected: "orders", command: `walbridge.backup.topics=[own,app\..*,orders]`},
		"a synchronous topic": {
			lists: lists{list(asyncTopicsKey, ".*"), list(syncTopicsKey, "own")}, isSync: true, unselected: "orders",
			command: "walbridge.backup.sync.topics=[own,orders]",
		},
		"the longest value":     {lists: lists{list(asyncTopicsKey, longest)}, unselected: "orders", command: "walbridge.backup.topics=[" + longest + ",orders]"},
		"a longer one":          {lists: lists{list(asyncTopicsKey, longest+"x")}, unselected: "orders"},
		"a character class":     {lists: lists{list(asyncTopicsKey, "own-[0-9]")}, unselected: "orders"},
		"Java's syntax":         {lists: lists{list(asyncTopicsKey, "(?!tmp).*")}, unselected: "orders"},
		"a broker's own list":   {lists: lists{ofOneBroker}, unselected: "orders"},
		"a hidden value":        {lists: lists{{Name: asyncTopicsKey, IsSensitive: true}}, unselected: "orders"},
		"a missing permission ": {code: kerr.ClusterAuthorizationFailed.Code, unselected: "orders"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newWorkingScene(t, "a")
			s.pins.Partitions[0].Settings.Synchronous = test.isSync
			s.describeBrokersAs(test.code, test.lists...)
			s.AllTopics, s.DryRun = true, true
			report, text, err := s.replay()
			require.NoError(t, err)
			require.Equal(t, test.unselected, strings.Join(report.UnselectedTopics, ","))
			_, command, _ := strings.Cut(report.SelectCommand, "--add-config ")
			require.Equal(t, test.command, strings.Trim(command, "'"))
			require.Equal(t, test.unselected != "" && test.command == "", strings.Contains(text, "has a pattern for orders"), text)
		})
	}
}

// newCollidingScene replays all topics into a cluster that has c_x, and so refuses c.x.
func newCollidingScene(t *testing.T) *replayScene {
	s := newWorkingScene(t, "a")
	s.addTopic("c.x", 2, "b")
	s.AllTopics, s.ToTopic = true, "c_x"
	s.createTarget(1, nil)
	return s
}

func TestSelectionOmitsARefusedTopicUnlessItCanBeReplaced(t *testing.T) {
	s := newCollidingScene(t)
	s.addTopic("recreated", 3, "c")
	s.ToTopic = "recreated"
	s.createTarget(1, nil, "other")
	report, text, err := s.replay()
	require.NoError(t, err)
	require.Contains(t, text, "NOT REPLAYED: c.x: ")
	require.Contains(t, text, "NOT REPLAYED: recreated: ")
	require.Equal(t, []string{"orders", "recreated"}, report.UnselectedTopics)
	require.Contains(t, report.SelectCommand, "=[orders,recreated]")
}

func TestRefusalAmongAllTopicsAdvisesFlagsThatWork(t *testing.T) {
	s := newCollidingScene(t)
	s.ToTopic = "orders"
	s.createTarget(1, nil, "other")
	_, text, err := s.replay()
	require.NoError(t, err)
	for _, name := range []string{"c.x", "orders"} {
		require.Contains(t, text, "choose another name with --topic "+name+" --to-topic, instead of --all-topics")
	}

	s.AllTopics, s.Topic, s.ToTopic = false, "c.x", "copy"
	s.replayOK()
	require.Equal(t, "b", s.targetValues())
}

func TestBrokersWithDifferentListsGetNoCommand(t *testing.T) {
	lists := brokerLists{{Value: new("a,b")}, {Value: new("a")}}
	require.True(t, lists.matcher()("a"))
	require.False(t, lists.matcher()("b"))
	require.Empty(t, lists.with([]string{"b"}))
}

func TestReplayNamesTheTopicsWithNewOffsets(t *testing.T) {
	for name, test := range map[string]struct {
		log        string
		logStart   int64
		hasChanged bool
	}{
		"the same offsets":  {log: "a+b c"},
		"no records":        {},
		"a log start":       {log: "a b c", logStart: 1, hasChanged: true},
		"an emptied log":    {log: "a b", logStart: 2, hasChanged: true},
		"a last marker":     {log: "a@1 commit@1", hasChanged: true},
		"an aborted record": {log: "a@1 abort@1 b", hasChanged: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newWorkingScene(t, test.log)
			s.deleteRecords(test.logStart)
			s.addTopic("plain", 2, "x", "y")
			s.AllTopics = true
			report, text, err := s.replay()
			require.NoError(t, err)
			require.NotContains(t, text, "WARNING", "deleted records are routine")
			require.Equal(t, test.hasChanged, fmt.Sprint(report.OffsetsChanged) == "[orders]", report.OffsetsChanged)
			require.NotContains(t, report.OffsetsChanged, "plain")
			_, advice, _ := strings.Cut(text, "\nStill to do:\n")
			require.Equal(t, test.hasChanged, strings.Contains(advice, "The offsets have changed in orders. A job that keeps its own offsets"))
		})
	}
	s := newTableScene(t)
	s.putCopy(1, "a=1 _ b=1")
	require.Contains(t, s.replayOK(), "The offsets have changed in orders.", "compaction")
}

func TestWaitForRereadsSaysWhy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newWorkingScene(t, "a -")
		s.pins.ReportedAtMs = time.Now().UnixMilli()
		var lines []string
		s.OnWait = func(reason string) { lines = append(lines, reason) }
		start := time.Now()
		s.DryRun = true
		_, _, err := s.replay()
		require.NoError(t, err)
		require.Equal(t, 12*time.Second, time.Since(start).Truncate(time.Second))
		const reason = "waiting up to 12 seconds, because the backup of orders looks incomplete, and its brokers may still be uploading"
		require.Equal(t, []string{reason}, lines)

		s.job.Progress = func(line func() string) func() {
			lines = append(lines, line())
			return func() {}
		}
		lines = nil
		s.list(false)
		require.Contains(t, lines, reason)
	})
}

// From Kafka 4.5 on, only a principal with ClusterAction may list log end offsets.
func TestDeniedLogEndOffsetsNameThePermission(t *testing.T) {
	s := newWorkingScene(t, "a")
	s.createTarget(1, nil)
	s.cluster.ControlKey(kmsg.ListOffsets.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		s.cluster.KeepControl()
		response := r.ResponseKind().(*kmsg.ListOffsetsResponse)
		response.Topics = []kmsg.ListOffsetsResponseTopic{
			{Topic: s.ToTopic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{{ErrorCode: kerr.ClusterAuthorizationFailed.Code}}},
		}
		return response, nil, true
	})
	_, _, err := s.replay()
	require.ErrorContains(t, err, "ClusterAction")
}

func TestAdviceSaysWhereTheNewRecordsGo(t *testing.T) {
	for partitions, want := range map[int32]string{1: "and then the new ones:\n", 2: "so its records go to a second topic:\n"} {
		s := newWorkingScene(t, "a")
		s.createTarget(partitions, nil, "other")
		_, _, err := s.replay()
		require.ErrorContains(t, err, want)
	}
}

func TestUnknownClusterIDIsNamed(t *testing.T) {
	for allTopics, subject := range map[bool]string{true: "any topic", false: "topic orders"} {
		s := newWorkingScene(t, "a")
		s.AllTopics, s.job.Config.ClusterID = allTopics, "AAAA"
		_, _, err := s.replay()
		require.ErrorContains(t, err, "no data found for "+subject+` under the cluster ID "AAAA" in `)
	}
}

// Kafka creates these topics only when it needs them, and would keep the partitions and settings of a replay.
func TestTargetIsNoneOfKafkasOwnTopics(t *testing.T) {
	for _, name := range []string{"__consumer_offsets", "__transaction_state", "__remote_log_metadata"} {
		s := newWorkingScene(t, "a")
		s.ToTopic = name
		_, _, err := s.replay()
		require.True(t, usage.IsError(err), "%s: %v", name, err)
		require.ErrorContains(t, err, "is not a valid name for the target topic")
	}
}
