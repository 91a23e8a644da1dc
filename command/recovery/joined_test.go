package recovery

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
)

// lead makes a leader store original batches under the topic's own ID, from an offset on. Its history has pairs of a leader epoch and
// its start offset. Each word is a section, whose batches are separated by commas.
func (s *replayScene) lead(first int64, log string, history ...int64) {
	s.Epochs = nil
	for i := 0; i < len(history); i += 2 {
		s.Epochs = append(s.Epochs, &framev1.EpochStart{Epoch: int32(history[i]), StartOffset: history[i+1]})
	}
	next := first
	for word := range strings.FieldsSeq(log) {
		var batches []byte
		start := next
		for record := range strings.SplitSeq(word, ",") {
			batches = append(batches, encodeTableBatch(next, storedlog.EpochAt(storedlog.EpochsOf(s.Epochs), next), record)...)
			next++
		}
		s.Opened = s.Opened.Add(30 * time.Second)
		s.PutFrame(nil, s.Section(0, batches, start, next-1))
	}
	own := s.pins.Partitions[0]
	own.LeaderEpoch, own.RecentEpochs, own.HighWatermark = s.Epochs[len(s.Epochs)-1].GetEpoch(), s.Epochs, next
}

func (s *replayScene) startLogAt(offset int64) {
	s.LogStart, s.pins.Partitions[0].LogStartOffset = offset, offset
}

func (s *replayScene) stopCompacting() {
	own := s.pins.Partitions[0]
	own.BackedUp, own.LacksCopySinceMs, own.Settings = true, nil, settingsWith("cleanup.policy", "delete", "retention.ms", "-1")
}

// compactByMistake has a topic whose history has a gap at offset 3, and a copy without that history.
func (s *replayScene) compactByMistake() {
	s.lead(0, "a=1 a=2 a=3", 0, 0)
	s.putCopy(1, "_ _ _ a=4").Copy.CompletedAtMs = minute(4).UnixMilli()
	s.lead(4, "b=1", 0, 0)
	s.pins.Partitions[0].CompactedAtMs, s.IncludeDeleted = minute(3).UnixMilli(), true
}

func TestACopyAndTheOwnSectionsAboveIt(t *testing.T) {
	for name, test := range map[string]struct {
		prepare func(*replayScene)
		values  string
		// problem is in the text unless the replay is OK.
		problem string
	}{
		"records after an election, before the next copy": {values: "a=1 b=1 a=2  c=1", prepare: func(s *replayScene) {
			s.putCopy(1, "a=1 b=1")
			s.lead(2, "a=2 b=! c=1", 0, 0, 1, 2)
			own := s.pins.Partitions[0]
			own.HighWatermark, own.LacksCopySinceMs = 2, new(own.GetReportedAtMs())
		}},
		"no own section below the copy's end": {values: "b=1 c=1", prepare: func(s *replayScene) {
			s.lead(0, "a=SECRET", 0, 0)
			s.putCopy(1, "_ b=1 _")
			s.lead(3, "c=1", 0, 0)
		}},
		"only the upper part of an own section across it": {values: "b=1 c=1", prepare: func(s *replayScene) {
			s.lead(0, "a=SECRET,b=1,a=!,c=1", 0, 0)
			s.putCopy(1, "_ b=1 _")
			s.pins.Partitions[0].HighWatermark = 4
		}},
		"no own section in a hole of the copy": {values: "b=1 c=1", problem: "offsets 0 to 0 are missing", prepare: func(s *replayScene) {
			s.lead(0, "a=SECRET", 0, 0)
			s.putCopy(1, "- b=1 _")
			s.lead(3, "c=1", 0, 0)
		}},
		"the own sections alone, if the copy has a hole": {values: "a=1 a=2 c=1", prepare: func(s *replayScene) {
			s.putCopy(1, "_ -")
			s.lead(0, "a=1 a=2 c=1", 0, 0)
		}},
		"a tombstone that was cleaned during an outage": {values: "a=1 c=1", problem: "deleted keys may return", prepare: func(s *replayScene) {
			s.putCopy(1, "a=1")
			s.lead(2, "c=1", 0, 0)
		}},
		"a cleaned batch of an earlier version": {values: "a=1 c=1", problem: "was cleaned before its upload", prepare: func(s *replayScene) {
			s.putCopy(1, "a=1")
			s.lead(1, "_ c=1", 0, 0)
		}},
		"a new replica that lacks an epoch": {values: "a=1 b=1 b=2 b=3 b=4 c=1", prepare: func(s *replayScene) {
			s.putCopy(1, "a=1")
			s.lead(1, "b=1 b=2", 0, 0, 1, 1)
			s.lead(3, "b=3 b=4", 0, 0, 1, 1, 2, 3)
			s.lead(5, "c=1", 0, 0, 2, 4, 3, 5)
		}},
		"an unclean election below the copy's high watermark": {
			values: "b=1 c=1 d=1", problem: "its cleaner may have removed older values",
			prepare: func(s *replayScene) {
				s.putCopy(1, "_ b=1").HighWatermark = 3 // The cleaner has removed a=1 because of a=2.
				s.HighWatermark = new(int64(2))
				s.lead(2, "a=2", 0, 0)
				s.lead(2, "c=1 d=1", 0, 0, 1, 2)
			},
		},
		"a lost record below the copy's high watermark, which the next leader has not reached": {
			values: "b=1", problem: "offsets 2 to 2 are missing",
			prepare: func(s *replayScene) {
				s.putCopy(1, "_ b=1").HighWatermark = 3 // The cleaner has removed a=1 because of a=2.
				s.lead(2, "", 0, 0, 1, 3)
			},
		},
		"a later copy that ends lower": {values: "a=2 b=1 c=1", prepare: func(s *replayScene) {
			s.pins.DeletedTopics = []*framev1.DeletedTopic{{TopicId: s.putCopy(1, "- - -").GetTopicId()}}
			s.storeEarlierPins()
			s.putCopy(2, "_ a=2")
			s.lead(2, "b=1 c=1", 0, 0)
		}},
		"a copy that was completed at --until": {values: "a=1 b=1", prepare: func(s *replayScene) {
			s.Until = minute(2)
			pin := s.putCopy(1, "a=1")
			pin.ReportedAtMs, pin.Copy.CompletedAtMs = s.Until.UnixMilli(), s.Until.UnixMilli()
			s.lead(1, "b=1 a=bad", 0, 0)
		}},
		"deleted records, an election and later records": {values: "a=1 b=1 c=1 d=1 e=1", prepare: func(s *replayScene) {
			s.putCopy(1, "a=1 b=1")
			s.lead(2, "c=1", 0, 0)
			s.startLogAt(2)
			s.lead(3, "d=1", 0, 2, 1, 3)
			s.putCopy(2, "- - c=1 d=1").LogStartOffset = 2
			s.lead(4, "e=1", 0, 2, 1, 3)
			s.IncludeDeleted = true
		}},
		"a table that retention has emptied": {values: "a=1 b=1 c=1 d=1", prepare: func(s *replayScene) {
			pin := s.putCopy(1, "a=1 b=1")
			s.lead(2, "c=1", 0, 0)
			s.stopCompacting()
			s.startLogAt(3)
			pin.LogStartOffset = 3
			s.lead(3, "d=1", 2, 3)
			s.IncludeDeleted = true
		}},
		"no expired value": {values: "b=1", prepare: func(s *replayScene) {
			s.lead(0, "a=1", 0, 0) // GC has removed its tombstone.
			s.startLogAt(2)
			s.lead(2, "b=1", 0, 2)
			s.storeEarlierPins()
			s.IncludeDeleted = true
		}},
		"a topic that was emptied before an election": {values: "a=1 b=1 c=1", prepare: func(s *replayScene) {
			s.stopCompacting()
			s.lead(0, "a=1 b=1", 0, 0)
			s.startLogAt(2)
			s.lead(2, "c=1", 1, 2)
			s.IncludeDeleted = true
		}},
		"not if its former leader had gone further": {values: "c=1", problem: "superseded", prepare: func(s *replayScene) {
			s.stopCompacting()
			s.lead(0, "a=1 b=lost c=lost", 0, 0)
			s.startLogAt(2)
			s.lead(2, "c=1", 2, 2)
			s.IncludeDeleted = true
		}},
		"the history of a topic that was compacted by mistake": {
			values: "a=1 a=2 a=3 b=1", problem: "offsets 3 to 3 are missing", prepare: (*replayScene).compactByMistake,
		},
		"a table whose policy has been corrected": {values: "b=1 a=2 c=1", prepare: func(s *replayScene) {
			s.lead(1, "b=1", 0, 0) // GC has spared this section.
			s.putCopy(1, "_ b=1 a=2").Copy.CompletedAtMs = minute(2).UnixMilli()
			s.lead(3, "c=1", 0, 0)
			s.startLogAt(4)
			s.pins.Partitions[0].CompactedAtMs, s.IncludeDeleted = minute(5).UnixMilli(), true
		}},
		"a day later, its table": {values: "a=4 b=1", prepare: func(s *replayScene) { s.compactByMistake(); s.storeEarlierPins() }},
		"its deleted rows, and where its history is": {
			values: "a=4 b=1", problem: "--include-deleted --until " + minute(3).UTC().Format(time.RFC3339),
			prepare: func(s *replayScene) { s.compactByMistake(); s.startLogAt(4) },
		},
		"its history with that advice": {values: "a=1 a=2 a=3", problem: "offsets 3 to 3 are missing", prepare: func(s *replayScene) {
			s.compactByMistake()
			s.startLogAt(4)
			s.Until = minute(3)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newTableScene(t)
			test.prepare(s)
			s.pins.ReportedAtMs = 0 // No command waits for a cluster that is lost.

			report, text, err := s.replay()

			require.NoError(t, err)
			require.Equal(t, test.values, s.targetValues(), text)
			require.Equal(t, test.problem == "", report.OK, text)
			require.Contains(t, text, test.problem)
		})
	}
}

func TestADeletedTableStaysForItsWholeDay(t *testing.T) {
	s := newTableScene(t)
	copyID := s.putCopy(1, "a=1 b=1").GetTopicId()
	s.storeEarlierPins()
	s.deleteTopic()
	s.pins.DeletedTopics = append(s.pins.DeletedTopics, &framev1.DeletedTopic{TopicId: copyID})
	s.putPins("c/pins/1-89100") // The latest pins follow after 23 hours and 15 minutes.

	s.replayOK()

	require.Equal(t, "a=1 b=1", s.targetValues())
}

func TestExportFromADeletedOffsetOfATable(t *testing.T) {
	s := newTableScene(t)
	s.putCopy(1, "a=1 b=1")
	s.startLogAt(2)
	s.putCopy(2, "- -").LogStartOffset = 2
	s.lead(2, "c=1", 0, 2)
	s.storePins()

	report, err := s.job.Export(t.Context(), ExportOptions{Selection: s.Selection, EndOffset: storedlog.MaxOffset, Dir: t.TempDir()})

	require.NoError(t, err)
	require.Equal(t, []catalog.Gap{}, report.Partitions[0].Missing)
	require.Equal(t, []int64{0, 3}, []int64{report.Partitions[0].First, report.Partitions[0].Next})
}
