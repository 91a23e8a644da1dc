package recovery

import (
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/recovery/inventory"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/fence"
	"github.com/walbridge/walbridge/server/backup/fork"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// baselineFile and baselineArchiveFile have the objects of a bucket and its archive that Walbridge 0.1.0 wrote for a real broker, in
// base64 by name. Never change or regenerate them: users have such buckets, and every later version must read them. Before the release,
// the pins were converted to their final format, and the first daemon's objects were merged into an hour and a day.
//
// Broker 1 had two synchronous topics with one partition and RF=1:
//
//   - orders received "expired", "first", and the transactions "committed" and "aborted". DeleteRecords removed "expired".
//     The broker then lost its disk, was restored, and received "restored".
//   - deleted received "recoverable", and was deleted.
const baselineFile, baselineArchiveFile = "testdata/bucket-0.1.0.json", "testdata/archive-0.1.0.json"

// copiesFile has a bucket with settings, groups and copies, which Walbridge 0.1.0 wrote for two real brokers. Never change or regenerate it
// either. Both topics had one partition and RF=2:
//
//   - orders received "read", the transactions "aborted" and "committed", and "last". The group billing had read the first record.
//   - table was cleaned to "c=1", the tombstone of b, "d=1", "a=3" and "e=1", and broker 1 copied it. Broker 2 took over, made a second
//     copy, and received "c=2" and the tombstone of d. The group billing had read "d=1".
const copiesFile = "testdata/bucket-0.1.0-copies.json"

// snapshotsFile has a bucket with marks, snapshots of groups and a joined table, which Walbridge 0.1.0 wrote for two real brokers. Never change
// or regenerate it either. The brokers had log.retention.ms=-1 and message.max.bytes=2000000. Both topics had one partition and RF=2:
//
//   - orders received "deleted", "first", "second" and "third". DeleteRecords removed "deleted". The group billing and the share group
//     workers had read "first". At 18:03:51, billing committed "second" too. Its metadata was "host-a", and then "host-b".
//   - table was cleaned to "b=1", "c=1", "a=1", "d=1" and some records "filler=1" before it was selected. Broker 1 copied it, and received
//     "b=2". Broker 2 took over, made a second copy, and received the tombstone of c, "a=2" and "e=1". billing had read the tombstone.
const snapshotsFile, snapshotsCluster = "testdata/bucket-0.1.0-snapshots.json", "lbn4q_6vWfebVaAS_8zb2Q"

const (
	baselineCluster = "KEIREpvDLsavq82aXE1ADg"
	// baselineRestoreEpoch is the lowest broker epoch that the restore has not fenced.
	baselineRestoreEpoch = 68
	baselineIncarnation  = 31684226
)

func loadObjects(t *testing.T, file string, buckets ...backends.Bucket) {
	content, err := os.ReadFile(file)
	require.NoError(t, err)
	var objects map[string][]byte
	require.NoError(t, json.Unmarshal(content, &objects))
	for name, object := range objects {
		for _, bucket := range buckets {
			require.NoError(t, backends.Write(t.Context(), bucket, name, object))
		}
	}
}

// loadBaseline fills the fixture's buckets, and gives the job the archive.
func loadBaseline(t *testing.T, f *catalogtest.Fixture, job *Job) {
	loadObjects(t, baselineFile, f.Buckets[:]...)
	archive := mem.New(mem.Options{})
	loadObjects(t, baselineArchiveFile, archive)
	job.Config.Archive = "archive"
	openZones := job.Open
	job.Open = func(zones []config.Zone) []backends.Zone {
		return append(openZones(zones), backends.Zone{Name: "archive", Bucket: unclosable{archive}})[:len(zones)]
	}
}

func newSceneOfTwoBrokers(t *testing.T, file string) *replayScene {
	s := newReplayScene(t, "")
	_, _, err := s.cluster.AddNode(-1, 9093)
	require.NoError(t, err)
	loadObjects(t, file, s.Buckets[:]...)
	return s
}

// replayAllAsStored replays all topics without storing the scene's own pins. It requires the exit code 0, and returns the text.
func (s *replayScene) replayAllAsStored() string {
	s.Topic, s.ToTopic, s.AllTopics = "", "", true
	report, err := s.job.Replay(s.t.Context(), s.ReplayOptions)
	require.NotNil(s.t, report, err)
	var text strings.Builder
	require.NoError(s.t, errors.Join(err, report.WriteText(&text)), &text)
	require.True(s.t, report.OK, &text)
	return text.String()
}

// TestUpgrade uses the backup of the first release. The golden vectors check that the writers still produce its format.
func TestUpgrade(t *testing.T) {
	for _, tc := range []struct {
		name, topic, want string
		includeDeleted    bool
	}{
		{name: "replay", topic: "orders", want: "first committed restored"},
		{name: "replay deleted records", topic: "orders", includeDeleted: true, want: "expired first committed restored"},
		{name: "replay a deleted topic", topic: "deleted", want: "recoverable"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := newReplayScene(t, "")
			loadBaseline(t, s.Fixture, &s.job)
			s.pins.Partitions = nil // Otherwise another cluster has the topic too.
			s.Topic = tc.topic
			s.IncludeDeleted = tc.includeDeleted
			report, text, err := s.replay()
			require.NoError(t, err)
			require.True(t, report.OK, text)
			require.Equal(t, tc.want, s.targetValues())
		})
	}

	t.Run("settings, groups and copies", func(t *testing.T) {
		s := newSceneOfTwoBrokers(t, copiesFile)
		text := s.replayAllAsStored()

		s.ToTopic = "orders"
		require.Equal(t, "read committed last", s.targetValues())
		require.Equal(t, "committed last", s.unread("billing"))
		require.Equal(t, map[string]string{"max.message.bytes": "2000000", "retention.ms": "-1"}, s.targetOverrides())
		require.Contains(t, text, "an earlier version has backed up all 2 topics")

		s.ToTopic = "table"
		require.Equal(t, []string{"c=1", "", "d=1", "a=3", "e=1", "c=2", ""}, s.consumeTarget()[0])
		require.Equal(t, "a=3 e=1 c=2 ", s.unread("billing"))
		require.Subset(t, s.targetOverrides(), map[string]string{"cleanup.policy": "compact", "segment.ms": "100"})
	})

	t.Run("a joined table", testStoredJoinedTable)
	t.Run("snapshots of groups", testStoredSnapshots)
	t.Run("marks", testStoredMarks)

	t.Run("restore", func(t *testing.T) {
		s := newScene(t)
		loadBaseline(t, s.Fixture, &s.job)
		s.job.Config.ClusterID = baselineCluster
		found, err := s.job.findTopics(t.Context(), Selection{})
		defer found.close()
		require.NoError(t, err)
		require.Len(t, found.topics, 2)
		deleted, orders := found.topics[0], found.topics[1]
		require.True(t, deleted.IsDeleted)
		pin := orders.cluster.catalog.Pins.Of(orders.ID, 0)
		require.EqualValues(t, 1_798_909_960_849, pin.GetReportedAtMs())
		require.EqualValues(t, 1, pin.GetPartitionCount())
		require.EqualValues(t, 2, pin.GetCommittedEpoch())

		s.cluster.id = baselineCluster
		s.cluster.partitions[0].topicID = orders.ID
		s.cluster.nextBrokerEpoch = 2 * baselineRestoreEpoch
		ok, output := s.restore()
		require.True(t, ok, output)
		require.Contains(t, output, "orders-0 1 to 6")
		require.NotContains(t, output, "WARNING")
	})

	t.Run("daemon", func(t *testing.T) {
		f := catalogtest.New(t)
		loadObjects(t, baselineFile, f.Buckets[:]...)
		outage := faulty.NewPlan(1) // Two buckets suffice only if they are marked as complete.
		outage.Set(faulty.Faults{Fail: 1, Err: errInjected}, faulty.Read, faulty.List)
		f.Buckets[0] = faulty.Wrap(f.Buckets[0], outage)
		zones := f.Quorum().Strict(baselineCluster)
		last, owner, err := incarnation.Last(t.Context(), zones, baselineCluster, 1)
		require.NoError(t, err)
		require.EqualValues(t, baselineIncarnation, last)
		require.NotEmpty(t, owner.Host)

		guard := fence.NewGuard(fence.Broker{Zones: zones, Cluster: baselineCluster, ID: 1}, time.Now)
		confirm := func(brokerEpoch int64) error {
			return guard.Confirm(t.Context(), []*framev1.Entry{{Restorable: true, BrokerEpoch: brokerEpoch}}, frame.Extent{})
		}
		require.ErrorIs(t, confirm(baselineRestoreEpoch-1), fence.ErrFenced)
		require.NoError(t, confirm(baselineRestoreEpoch))
	})
}

func testStoredJoinedTable(t *testing.T) {
	s := newSceneOfTwoBrokers(t, snapshotsFile)
	found, err := s.job.findTopics(t.Context(), Selection{Topic: "table"})
	defer found.close()
	require.NoError(t, err)
	log := found.topics[0].Logs[0]
	require.True(t, log.IsCopy())
	require.EqualValues(t, 11, log.OwnFrom(), "the second copy ends before b=2")

	s.replayAllAsStored()

	s.ToTopic = "table"
	var rows []string
	for _, record := range s.targetRecords() {
		rows = append(rows, string(record.Key)+"="+string(record.Value))
	}
	require.Equal(t, "b=1 c=1 a=1 d=1 filler=1 b=2 c= a=2 e=1", strings.Join(slices.Compact(rows), " "))
	require.Equal(t, "2 1", s.unread("billing"))
	require.Subset(t, s.targetOverrides(), map[string]string{"cleanup.policy": "compact", "min.compaction.lag.ms": "86400000"})
}

func testStoredSnapshots(t *testing.T) {
	for _, tc := range []struct {
		groupsAt         time.Time
		unread, metadata string
	}{
		{unread: "third", metadata: "host-b"},
		{groupsAt: time.Date(2027, 1, 8, 18, 3, 50, 0, time.UTC), unread: "second third", metadata: "host-a"},
	} {
		s := newSceneOfTwoBrokers(t, snapshotsFile)
		s.GroupsAt = tc.groupsAt
		require.Contains(t, s.replayAllAsStored(), "max.message.bytes is 1048588 instead of 2000000")

		s.ToTopic = "orders"
		require.Equal(t, "first second third", s.targetValues())
		require.Equal(t, tc.unread, s.unread("billing"))
		workers, err := kadm.NewClient(s.client).DescribeShareGroupOffsets(t.Context(), "workers")
		require.NoError(t, err)
		require.EqualValues(t, 1, workers["workers"].Offsets["orders"][0].StartOffset)
		require.Equal(t, "-1", s.targetSetting("retention.ms"), "the topic has inherited it")

		// A replay drops the metadata, because the offsets change.
		found, err := s.job.findTopics(t.Context(), Selection{Topic: "orders"})
		require.NoError(t, err)
		t.Cleanup(found.close)
		orders := found.topics[0]
		source := inventory.GroupSource{Store: s.Quorum(), Cluster: snapshotsCluster, Pins: orders.cluster.catalog.Pins}
		groups, err := source.ReadOne(t.Context(), "billing", tc.groupsAt)
		require.NoError(t, err)
		_, commit := groups[orders.ID].Known[0].Continuation(&orders.Logs[0])
		require.Equal(t, tc.metadata, commit.Metadata)
	}
}

// A daemon continues the backup for a broker whose metadata log has the marked batches, and refuses a clone.
func testStoredMarks(t *testing.T) {
	f := catalogtest.New(t)
	loadObjects(t, snapshotsFile, f.Buckets[:]...)
	pins, err := catalog.ReadPins(t.Context(), f.Quorum(), snapshotsCluster)
	require.NoError(t, err)
	marked := &framev1.Mark{Offset: 129, Epoch: 1, AppendTimeMs: 1_799_431_443_363, Crc: 261315743}
	otherBatch := proto.CloneOf(marked)
	otherBatch.Crc++

	for want, batch := range map[fork.Verdict]*framev1.Mark{fork.Continues: marked, fork.Forked: otherBatch} {
		detector := fork.NewDetector(snapshotsCluster, 1, nil, slog.New(slog.DiscardHandler))
		detector.Confirm(pins.Marks(), nil)
		detector.Observe(&walbridgev1.BrokerProcess{Id: []byte{1}, ReadsMarks: true, Applied: batch, Found: []*framev1.Mark{batch}})
		require.Equal(t, want, detector.Status().Verdict)
	}
}
