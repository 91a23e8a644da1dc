package recovery

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/internal/usage"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/recovery/replay/replaytest"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/format/recordbatch"
)

// newTableScene has a compacted topic without a copy. Its records are older than its retention, which does not apply.
func newTableScene(t *testing.T) *replayScene {
	s := newWorkingScene(t, "")
	own := s.pins.Partitions[0]
	own.BackedUp, own.Selected, own.LacksCopySinceMs, own.ReportedAtMs = false, true, new(int64(0)), time.Now().UnixMilli()
	own.Settings = settingsWith("cleanup.policy", "compact", "retention.ms", "60000")
	return s
}

// encodeTableBatch encodes the record "a=1", the tombstone "a=" with a delete horizon, the original tombstone "a=!", a record without
// a key, or the gap "_".
func encodeTableBatch(offset int64, leaderEpoch int32, word string) []byte {
	timestamp := minute(offset).UnixMilli()
	batch := kmsg.RecordBatch{FirstOffset: offset, PartitionLeaderEpoch: leaderEpoch, FirstTimestamp: timestamp, MaxTimestamp: timestamp}
	if word == "_" {
		batch.FirstTimestamp, batch.MaxTimestamp = -1, -1
		return replaytest.Encode(batch)
	}
	record := kmsg.Record{Value: []byte(word)}
	if key, value, hasKey := strings.Cut(word, "="); hasKey && value == "" {
		const deleteHorizon = 1 << 6
		batch.Attributes, batch.FirstTimestamp = deleteHorizon, time.Now().Add(24*time.Hour).UnixMilli()
		record = kmsg.Record{Key: []byte(key), TimestampDelta64: timestamp - batch.FirstTimestamp}
	} else if value == "!" {
		record = kmsg.Record{Key: []byte(key)}
	} else if hasKey {
		record.Key = []byte(key)
	}
	batch.NumRecords, batch.Records = 1, replaytest.Record(record)
	return replaytest.Encode(batch)
}

// putCopy stores a complete copy by the latest leader, newest batch first, and makes the topic's own pin match it. The word "-" is lost.
func (s *replayScene) putCopy(number int64, log string) *framev1.Pin {
	words := strings.Fields(log)
	own := s.pins.Partitions[0]
	own.HighWatermark, own.LeaderEpoch, own.RecentEpochs = int64(len(words)), s.Epochs[len(s.Epochs)-1].GetEpoch(), s.Epochs
	pin := catalogtest.CopyPin(number, own.GetLeaderEpoch(), own.GetHighWatermark())
	pin.ReportedAtMs = own.GetReportedAtMs()
	s.pins.Partitions = append(s.pins.Partitions, pin)
	for i, word := range slices.Backward(words) {
		s.Opened = s.Opened.Add(30 * time.Second)
		var epoch int32
		for _, e := range s.Epochs {
			if e.GetStartOffset() <= int64(i) {
				epoch = e.GetEpoch()
			}
		}
		if word != "-" {
			s.PutFrame(nil, s.SectionOfCopy(pin, encodeTableBatch(int64(i), epoch, word), int64(i), int64(i)))
		}
	}
	return pin
}

// lackCopy makes a new leader report that it has had no complete copy for some time.
func (s *replayScene) lackCopy(duration time.Duration, highWatermark int64) {
	own := s.pins.Partitions[0]
	own.RecentEpochs = append(slices.Clone(s.Epochs), &framev1.EpochStart{Epoch: 7, StartOffset: own.GetHighWatermark()})
	own.LeaderEpoch, own.HighWatermark, own.LacksCopySinceMs = 7, highWatermark, new(own.GetReportedAtMs()-duration.Milliseconds())
}

func TestReplayOfACompactedTopic(t *testing.T) {
	s := newTableScene(t)
	s.putCopy(1, "a=1 b=1 keyless c=1")
	s.putCopy(2, "_ b=1 keyless _ a= c=2")
	s.putCopy(3, "_ _ _ _ _ c=2").Copy.CompletedAtMs = 0
	s.commit("reader", 3, -1)

	text := s.replayOK()

	require.NotContains(t, text, "WARNING")
	require.Equal(t, "b=1 keyless  c=2", s.targetValues())
	tombstone := s.targetRecords()[2]
	require.Nil(t, tombstone.Value)
	require.Equal(t, minute(4), tombstone.Timestamp)
	require.Equal(t, " c=2", s.unread("reader"))
	require.Equal(t, map[string]string{"cleanup.policy": "compact", "retention.ms": "60000"}, s.targetOverrides())
	require.Len(t, s.list(true).Topics, 1)

	s.replayOK()
	require.Len(t, s.targetRecords(), 4)
}

// An earlier version dropped the settings of a deselected topic.
func TestATableWithoutSettingsDoesNotExpire(t *testing.T) {
	s := newTableScene(t)
	s.putCopy(1, "a=1 b=1")
	s.pins.Partitions[0].Settings = nil

	report, text, err := s.replay()

	require.NoError(t, err)
	require.False(t, report.OK)
	require.Equal(t, map[string]string{"retention.ms": "-1"}, s.targetOverrides())
	require.Contains(t, text, "no replayed record expires by age")
}

func TestRetentionDoesNotApplyToATable(t *testing.T) {
	s := newTableScene(t)
	s.putCopy(1, "a=1 b=1")
	text := s.replayOK()
	require.Contains(t, text, "Topic orders is compacted, so its records do not expire.")
	require.NotContains(t, text, "retention.ms=-1")
}

func TestReplayIntoAnExistingCompactedTopic(t *testing.T) {
	for log, refusal := range map[string]string{"a=1 b=": "", "a=1 keyless": "would reject the records without a key"} {
		s := newTableScene(t)
		s.putCopy(1, log)
		s.createTarget(1, map[string]*string{"cleanup.policy": new("compact"), "retention.ms": new("60000")})
		if refusal == "" {
			s.replayOK()
			require.Len(t, s.targetRecords(), 2)
			continue
		}
		_, _, err := s.replay()
		require.ErrorContains(t, err, refusal)
	}
}

func TestWhichCopyAReplayTakes(t *testing.T) {
	const mayReturn = "deleted keys may return"
	for name, test := range map[string]struct {
		prepare func(*replayScene)
		values  string
		// problem is in the text unless the replay is OK.
		problem  string
		isAtRisk bool
	}{
		"none yet": {prepare: func(s *replayScene) { s.lackCopy(time.Minute, 3) }, problem: "offsets 0 to 2 are missing: no complete copy"},
		"none for an hour": {
			prepare: func(s *replayScene) { s.putCopy(1, "_ b=1 a=2").Copy.CompletedAtMs = 0; s.lackCopy(time.Hour, 3) },
			problem: "offsets 0 to 2 are missing", isAtRisk: true,
		},
		"a stale one": {
			prepare: func(s *replayScene) { s.putCopy(1, "a=1 b=1"); s.lackCopy(59*time.Minute, 3) }, values: "a=1 b=1", problem: mayReturn,
		},
		"stale for an hour": {
			prepare: func(s *replayScene) { s.putCopy(1, "a=1 b=1"); s.lackCopy(time.Hour, 3) }, values: "a=1 b=1", problem: mayReturn, isAtRisk: true,
		},
		"a former leader's, without new records": {
			prepare: func(s *replayScene) { s.putCopy(1, "a=1 b=1"); s.lackCopy(time.Minute, 2) }, values: "a=1 b=1",
		},
		"a damaged one": {
			prepare: func(s *replayScene) { s.putCopy(1, "a=1 - b=1"); s.lackCopy(time.Minute, 3) }, values: "a=1 b=1", problem: mayReturn, isAtRisk: true,
		},
		"the intact one before a damaged one": {
			prepare: func(s *replayScene) { s.putCopy(1, "a=1 a=2 b=1"); s.putCopy(2, "_ - b=1") }, values: "a=1 a=2 b=1",
		},
		"not an expired one": {
			prepare: func(s *replayScene) {
				s.pins.DeletedTopics = []*framev1.DeletedTopic{{TopicId: s.putCopy(1, "a=1 a=2 b=1").GetTopicId()}}
				s.storeEarlierPins()
				s.putCopy(2, "_ - b=1")
			},
			values: "b=1", problem: mayReturn, isAtRisk: true,
		},
		"that of a deleted topic": {
			prepare: func(s *replayScene) {
				copyID := s.putCopy(1, "a=1 b=1").GetTopicId()
				s.deleteTopic()
				s.pins.DeletedTopics = append(s.pins.DeletedTopics, &framev1.DeletedTopic{TopicId: copyID})
			},
			values: "a=1 b=1",
		},
		"the last one that was complete at --until": {
			prepare: func(s *replayScene) {
				s.Until = minute(2)
				first := s.putCopy(1, "a=1 b=1 a=bad")
				first.ReportedAtMs, first.Copy.CompletedAtMs = minute(3).UnixMilli(), minute(1).UnixMilli()
				s.putCopy(2, "_ b=1 a=bad c=1").Copy.CompletedAtMs = minute(3).UnixMilli()
			},
			values: "a=1 b=1",
		},
		"none that was complete only after --until": {
			prepare: func(s *replayScene) {
				s.Until = minute(2)
				s.putCopy(1, "_ b=1 a=bad").Copy.CompletedAtMs = minute(3).UnixMilli()
			},
			problem: "offsets 0 to 2 are missing",
		},
		"that of an empty disk": {
			prepare: func(s *replayScene) {
				s.putCopy(1, "a=1 b=1")
				s.Epochs = []*framev1.EpochStart{{Epoch: 2}}
				s.putCopy(2, "x=1 y=1 z=1")
			},
			values: "x=1 y=1 z=1", problem: "offsets 0 to 1 are superseded; export and replay return them with --leader-epoch orders-0=0",
		},
		"the one before an empty disk": {
			prepare: func(s *replayScene) {
				s.putCopy(1, "a=1 b=1")
				s.Epochs, s.LeaderEpochs = []*framev1.EpochStart{{Epoch: 2}}, map[string]int{"orders-0": 0}
				s.putCopy(2, "x=1")
			},
			values: "a=1 b=1",
		},
		"a former leader's, whose successor knows fewer epochs": {
			prepare: func(s *replayScene) {
				s.Epochs = []*framev1.EpochStart{{}, {Epoch: 1, StartOffset: 1}, {Epoch: 2, StartOffset: 2}}
				s.putCopy(1, "a=1 b=1 b=2 b=3")
				s.Epochs = []*framev1.EpochStart{{}, {Epoch: 2, StartOffset: 3}}
				s.lackCopy(time.Minute, 4)
			},
			values: "a=1 b=1 b=2 b=3",
		},
		"a former leader's, whose successor knows an epoch's earlier start": {
			prepare: func(s *replayScene) {
				s.Epochs = []*framev1.EpochStart{{}, {Epoch: 1, StartOffset: 3}}
				s.putCopy(1, "a=1 _ _ b=3")
				s.Epochs = []*framev1.EpochStart{{}, {Epoch: 1, StartOffset: 1}}
				s.lackCopy(time.Minute, 4)
			},
			values: "a=1 b=3",
		},
		"never mixed with the topic's own sections": {
			prepare: func(s *replayScene) { s.storeValues(s.pins.Partitions[0], "own", "own"); s.putCopy(1, "_ b=1 c=1") }, values: "b=1 c=1",
		},
		"the own sections once the policy is delete again": {
			prepare: func(s *replayScene) {
				s.putCopy(1, "a=1 b=1")
				own := s.pins.Partitions[0]
				own.BackedUp, own.LacksCopySinceMs, own.Settings = true, nil, settingsWith("retention.ms", week)
				s.storeValues(own, "own", "own")
			},
			values: "own own",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newTableScene(t)
			test.prepare(s)
			s.pins.ReportedAtMs = 0 // No command waits for a cluster that is lost.

			report, text, err := s.replay()

			require.NoError(t, err)
			require.Equal(t, test.values, s.targetValues())
			require.Equal(t, test.problem == "", report.OK, text)
			require.Contains(t, text, test.problem)
			listing := s.list(false)
			require.Len(t, listing.Topics, 1)
			if _, err := listing.Verify(); !listing.Topics[0].Deleted {
				require.Equal(t, test.isAtRisk, err != nil, err)
			}
		})
	}
}

func TestListShowsACopyInProgress(t *testing.T) {
	s := newTableScene(t)
	s.lackCopy(time.Minute, 3)
	listing := s.list(false)
	var text strings.Builder
	require.NoError(t, listing.WriteText(&text))
	require.False(t, listing.Topics[0].Complete)
	require.Regexp(t, `orders .* copying`, text.String())
	require.Contains(t, text.String(), "the copy of 1 compacted partition is not complete yet")
	topics, err := listing.Verify()
	require.NoError(t, err)
	require.Equal(t, "the backup of 0 topics is complete, and that of 1 compacted topic is still being copied", listing.Summary(topics))
}

func TestSinceIsRefusedForATable(t *testing.T) {
	s := newTableScene(t)
	s.putCopy(1, "a=1 b=1")
	s.Since = minute(1)
	_, _, err := s.replay()
	require.True(t, usage.IsError(err), "%v", err)
	require.Empty(t, s.targetValues())
}

func TestExportOfACopyHasTheTopicsID(t *testing.T) {
	s := newTableScene(t)
	s.putCopy(1, "_ b=1 _ a=2")
	s.storePins()
	dir := t.TempDir()
	report, err := s.job.Export(t.Context(), ExportOptions{Selection: s.Selection, StartOffset: -1, EndOffset: storedlog.MaxOffset, Dir: dir})
	require.NoError(t, err)
	require.True(t, report.OK)
	metadata, err := os.ReadFile(filepath.Join(dir, "orders-0", "partition.metadata"))
	require.NoError(t, err)
	require.Contains(t, string(metadata), "AQEBAQEBAQEBAQEBAQEBAQ")
	segment, err := os.ReadFile(filepath.Join(dir, "orders-0", "00000000000000000000.log"))
	require.NoError(t, err)
	var withRecords []int64
	for batch, header := range recordbatch.All(segment) {
		if binary.BigEndian.Uint32(batch[recordbatch.HeaderSize-4:]) > 0 {
			withRecords = append(withRecords, header.BaseOffset)
		}
	}
	require.Equal(t, []int64{1, 3}, withRecords)
}
