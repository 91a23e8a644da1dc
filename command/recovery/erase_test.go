package recovery

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/format/frame"
)

// eraseScene is a replayScene whose backup is that of its own cluster, and has no archive.
type eraseScene struct {
	*replayScene
	options   EraseOptions
	clusterID string
	// findings is what CheckDeletion returns for the first bucket.
	findings []backends.Finding
	log      strings.Builder
}

func newEraseScene(t *testing.T) *eraseScene {
	s := &eraseScene{replayScene: newReplayScene(t, "")}
	var err error
	s.clusterID, err = clusterID(t.Context(), kadm.NewClient(s.client))
	require.NoError(t, err)
	s.job.Config.Zones = []config.Zone{{URL: "s3://a"}, {URL: "s3://b"}, {URL: "s3://c"}}
	s.options = EraseOptions{
		Topic: catalogtest.Topic, Client: s.client,
		Logf: func(format string, args ...any) { fmt.Fprintf(&s.log, format+"\n", args...) },
		CheckDeletion: func(_ context.Context, bucketURL string) []backends.Finding {
			if bucketURL != "s3://a" {
				return nil
			}
			return s.findings
		},
	}
	return s
}

// putBackup stores a record for each value in one section, and current pins.
func (s *eraseScene) putBackup(cluster string, topic catalog.TopicID, logStart int64, isDeleted bool, values ...string) {
	var batches []byte
	for offset, value := range values {
		batches = append(batches, encodeBatch(int64(offset), value)...)
	}
	section := s.Section(0, batches, 0, int64(len(values)-1))
	section.Entry.TopicId = topic[:]
	f, err := frame.Encode(frame.Identity{ClusterID: cluster, BrokerID: 1, Incarnation: 1}, []frame.Section{section})
	require.NoError(s.t, err)
	id := frame.ObjectID{Broker: 1, Incarnation: 1, ULID: ulid.MustNew(ulid.Timestamp(time.Now()), ulid.DefaultEntropy())}
	set := &framev1.PinSet{ReportedAtMs: time.Now().UnixMilli(), Partitions: []*framev1.Pin{{
		TopicId: topic[:], Topic: catalogtest.Topic, BackedUp: true, HighWatermark: int64(len(values)),
		LogStartOffset: logStart, FirstRequiredOffset: logStart, ReportedAtMs: time.Now().UnixMilli(),
	}}}
	if isDeleted {
		set.DeletedTopics = []*framev1.DeletedTopic{{TopicId: topic[:]}}
	}
	for zone := range s.Buckets {
		s.Put(zone, id.Name(cluster), f.Bytes)
		s.Put(zone, cluster+"/pins/1-0", catalog.MarshalChecksummed(set))
	}
}

func (s *eraseScene) putDeletedTopic() {
	s.putBackup(s.clusterID, catalogtest.TopicID, 0, true, "SECRET")
}

// putTrimmedTopic creates the topic in Kafka, and deletes its first record.
func (s *eraseScene) putTrimmedTopic() {
	s.createTarget(1, nil, "SECRET", "KEPT")
	admin := kadm.NewClient(s.client)
	offsets := kadm.Offsets{}
	offsets.AddOffset(catalogtest.Topic, 0, 1, -1)
	_, err := admin.DeleteRecords(s.t.Context(), offsets)
	require.NoError(s.t, err)
	topic, err := describeTopic(s.t.Context(), admin, catalogtest.Topic)
	require.NoError(s.t, err)
	s.putBackup(s.clusterID, topic.ID, 1, false, "SECRET", "KEPT")
}

// erase returns the command's text and its error.
func (s *eraseScene) erase() (text string, _ error) {
	report, err := s.job.Erase(s.t.Context(), s.options)
	require.Equal(s.t, err == nil, report.OK)
	var out strings.Builder
	require.NoError(s.t, report.WriteText(&out))
	return out.String(), err
}

// grep reports whether a value is in the bytes of any bucket.
func (s *eraseScene) grep(value string) bool {
	for _, b := range s.Buckets {
		for o, err := range b.List(s.t.Context(), "") {
			require.NoError(s.t, err)
			content := make([]byte, o.Size)
			require.NoError(s.t, b.ReadAt(s.t.Context(), o.Name, content, 0))
			if strings.Contains(string(content), value) {
				return true
			}
		}
	}
	return false
}

func TestEraseLeavesNoTraceOfADeletedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newEraseScene(t)
		s.putDeletedTopic()
		s.options.DryRun = true
		text, err := s.erase()
		require.NoError(t, err)
		require.Contains(t, text, "Nothing was changed. An erasure would rewrite 1 window with records")
		require.True(t, s.grep("SECRET"))

		s.options.DryRun = false
		s.log.Reset()
		text, err = s.erase()
		require.NoError(t, err)
		require.Equal(t, `Searching for records of orders, which Kafka does not have.
Round 1: searched 1 window, found such records in 1, and rewrote 0.
Waiting until 2000-01-01T00:15:30Z, so that the remaining windows accept no more uploads when they are rewritten.
Round 2: searched 1 window, found such records in 1, and rewrote 1.
Waiting until 2000-01-01T00:30:30Z, so that any copy that a daemon is still writing arrives before the next search.
Round 3: searched 0 windows, found such records in 0, and rewrote 0.
OK: the backup has no records of orders, which Kafka does not have.
Searched the cluster kfake in s3://a, s3://b, s3://c (no archive is configured).
`, s.log.String()+text)
		require.False(t, s.grep("SECRET"))

		listing, err := s.job.List(t.Context(), true)
		require.NoError(t, err)
		require.Empty(t, listing.Topics)
		_, err = s.job.Replay(t.Context(), s.ReplayOptions)
		require.ErrorContains(t, err, "no data found for topic orders")

		text, err = s.erase()
		require.NoError(t, err)
		require.NotContains(t, text, "WARNING", "a repetition has the right name")

		s.options.Topic = "misspelled"
		text, err = s.erase()
		require.NoError(t, err)
		require.Contains(t, text, "WARNING: there was nothing to erase under this name")
	})
}

func TestErasedOffsetsAreNotLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newEraseScene(t)
		s.putTrimmedTopic()
		text, err := s.erase()
		require.NoError(t, err)
		require.Contains(t, text, "OK: the backup has no record batches of orders-0 before offset 1")
		require.False(t, s.grep("SECRET"))

		listing, err := s.job.List(t.Context(), true)
		require.NoError(t, err)
		_, err = listing.Verify()
		require.NoError(t, err)
		s.ToTopic = "copy"
		s.IncludeDeleted = true
		report, err := s.job.Replay(t.Context(), s.ReplayOptions)
		require.NoError(t, err)
		require.True(t, report.OK, "%+v", report.Partitions)
		require.Equal(t, "KEPT", s.targetValues())
		report, err = s.job.Export(t.Context(), ExportOptions{Selection: s.Selection, Dir: t.TempDir(), EndOffset: 9})
		require.NoError(t, err)
		require.True(t, report.OK, "%+v", report.Partitions)
	})
}

func TestEraseRequiresKafkasWord(t *testing.T) {
	for want, prepare := range map[string]func(*eraseScene){
		"the bootstrap server belongs to another cluster": func(s *eraseScene) { s.job.Config.ClusterID = "other" },
		"grant this client Describe on it":                func(s *eraseScene) { denyTopics(s.cluster, "orders") },
		"wait until that partition has a leader": func(s *eraseScene) {
			s.cluster.ControlKey(int16(kmsg.ListOffsets), func(r kmsg.Request) (kmsg.Response, error, bool) {
				s.cluster.KeepControl()
				response := r.ResponseKind().(*kmsg.ListOffsetsResponse)
				response.Topics = []kmsg.ListOffsetsResponseTopic{{
					Topic: catalogtest.Topic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{{ErrorCode: kerr.LeaderNotAvailable.Code}},
				}}
				return response, nil, true
			})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newEraseScene(t)
			s.putTrimmedTopic()
			prepare(s)
			start := time.Now()
			text, err := s.erase()
			require.ErrorContains(t, err, want)
			require.Empty(t, text)
			require.LessOrEqual(t, time.Since(start), probeTimeout)
			require.True(t, s.grep("SECRET"))
		})
	}
}

func TestEraseSucceedsIfTheOtherBackupIsDeletedMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newEraseScene(t)
		s.putBackup("old", catalog.TopicID{7}, 0, false, "FOREIGN")
		s.putDeletedTopic()
		time.AfterFunc(time.Minute, func() {
			for _, b := range s.Buckets {
				for o, err := range b.List(t.Context(), "old") {
					_, deleteErr := b.Delete(t.Context(), []string{o.Name})
					assert.NoError(t, errors.Join(err, deleteErr))
				}
			}
		})
		text, err := s.erase()
		require.NoError(t, err)
		require.Contains(t, text, "OK")
		require.Contains(t, s.log.String(), "WARNING: this command will fail at its end")
	})
}

func TestEraseNamesAnotherClustersBackup(t *testing.T) {
	for age, wantsDeletion := range map[time.Duration]bool{0: false, time.Hour: true} {
		synctest.Test(t, func(t *testing.T) {
			s := newEraseScene(t)
			s.job.Config.ClusterID = s.clusterID
			s.putBackup("old", catalog.TopicID{7}, 0, false, "FOREIGN")
			time.Sleep(age)
			s.putDeletedTopic()
			text, err := s.erase()
			require.ErrorContains(t, err, `the cluster "old" has a topic orders too, and its last pins are from 2000-01-01T00:00:00Z: `+
				"run walbridge backup erase against that cluster")
			require.Equal(t, wantsDeletion, strings.Contains(err.Error(), `delete the prefix "old/"`), err)
			require.ErrorContains(t, err, " is lost, ")
			require.NotContains(t, text, "OK")
			require.Regexp(t, `^WARNING: this command will fail at its end.* "old" has a topic`, s.log.String())
			require.False(t, s.grep("SECRET"))
			require.True(t, s.grep("FOREIGN"))

			s.options.IgnoresOtherClusters = true
			text, err = s.erase()
			require.NoError(t, err)
			require.Contains(t, text, "Not checked, and may keep the records: the backups of other clusters.\n")
		})
	}
}

func TestEraseFailsIfABucketKeepsDeletedObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newEraseScene(t)
		s.putDeletedTopic()
		s.findings = []backends.Finding{{Verdict: backends.Problem, Check: backends.CheckSoftDelete, Detail: "enabled", Remedy: "disable it"}}
		text, err := s.erase()
		require.ErrorContains(t, err, "nothing was erased")
		require.ErrorContains(t, err, "s3://a may keep deleted records (soft delete: enabled): disable it")
		require.Empty(t, text+s.log.String())
		require.True(t, s.grep("SECRET"))

		// Only the erasure's own deletes leave versions.
		s.findings = nil
		logf := s.options.Logf
		s.options.Logf = func(string, ...any) { s.findings = []backends.Finding{backends.OldVersion("window")} }
		text, err = s.erase()
		require.ErrorContains(t, err, `s3://a may keep deleted records (retained objects: "window" has a noncurrent version): disable or`)
		require.NotContains(t, text, "OK")
		require.False(t, s.grep("SECRET"))

		// The operator deletes the versions during the next run.
		s.options.Logf = func(format string, args ...any) {
			logf(format, args...)
			s.findings = nil
		}
		text, err = s.erase()
		require.NoError(t, err)
		require.Contains(t, text, "OK")
		require.True(t, strings.HasPrefix(s.log.String(), "WARNING: this command will fail at its end"))
		s.options.Logf = logf

		s.findings = []backends.Finding{{Verdict: backends.Skipped, Check: "versioning", Detail: "access denied"}}
		text, err = s.erase()
		require.NoError(t, err)
		require.True(t, strings.HasSuffix(text, "\nNot checked, and may keep the records: the versioning of s3://a (access denied).\n"), text)
	})
}
