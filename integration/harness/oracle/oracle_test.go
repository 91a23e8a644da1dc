package oracle_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/oracle"
)

var printed = time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)

// scene is a correct recovery of one partition, which a case then changes.
type scene struct {
	topic    *oracle.Topic
	recovery *oracle.Recovery
	got      *oracle.View
}

// newScene has the offsets 10 to 17, of which Kafka has deleted the first two, and the last two are younger than the printed time.
// A key with a minus is a tombstone. A group has read up to the offset 14.
func newScene(t *testing.T) *scene {
	settings := map[string]string{"cleanup.policy": "delete", "retention.ms": "3600000"}
	s := &scene{
		topic: &oracle.Topic{
			Name: "orders", ID: "id", Partitions: []oracle.Partition{{LogStart: 12}}, Versions: []oracle.Version{{Settings: settings, Partitions: 1}},
			Readers: []oracle.Reader{{
				Name: "billing", Kind: oracle.ClassicGroup, Commits: []oracle.Commit{{Time: printed.Add(-time.Minute), Offsets: map[int32]int64{0: 14}}},
			}},
		},
		recovery: &oracle.Recovery{Held: map[string]bool{}},
		got:      &oracle.View{Time: printed, Settings: maps.Clone(settings), Offsets: map[string]map[int32]int64{"billing": {0: 2}}},
	}
	for i, key := range []string{"x", "y", "a", "b", "a", "-b", "c", "-a"} {
		offset := int64(10 + i)
		message := oracle.Message{ID: fmt.Sprint(offset), Key: strings.TrimPrefix(key, "-"), Value: fmt.Sprint(offset), IsTombstone: key[0] == '-'}
		s.topic.Partitions[0].Records = append(s.topic.Partitions[0].Records, oracle.Record{
			Message: message, Offset: offset, WriteStart: offset, WriteEnd: offset + 1, IsInLog: offset >= 12,
			MinTimestamp: printed.UnixMilli(), MaxTimestamp: printed.UnixMilli(), Committed: printed.Add(time.Duration(2*offset-31) * time.Second),
		})
	}
	s.print(t, `{"replay": {"topic": "orders"}, "partitions": [{"topic_id": "id", "evidence_time": "2027-01-01T12:00:00Z"}]}`)
	s.returns(12, 13, 14, 15)
	return s
}

// print adds fields to the output.
func (s *scene) print(t *testing.T, document string) {
	require.NoError(t, json.Unmarshal([]byte(document), &s.recovery.Output))
}

func (s *scene) record(offset int64) *oracle.Record { return &s.topic.Partitions[0].Records[offset-10] }

func (s *scene) returns(offsets ...int64) {
	var log oracle.Log
	for i, offset := range offsets {
		log.Records = append(log.Records, oracle.Read{Message: s.record(offset).Message, Offset: int64(i), Timestamp: printed.UnixMilli()})
	}
	s.got.Partitions = []oracle.Log{log}
}

func (s *scene) holds(offsets ...int64) {
	for _, offset := range offsets {
		s.recovery.Held[s.record(offset).ID] = true
	}
}

// compacts makes the topic a table without readers.
func (s *scene) compacts() {
	s.topic.Settings()["cleanup.policy"], s.got.Settings["cleanup.policy"], s.topic.Readers = "compact", "compact", nil
}

func (s *scene) changesSettingsAfterDeselection() {
	s.topic.IsDeselected, s.topic.Versions[0].Until = true, printed.Add(-time.Minute)
	settings := map[string]string{"cleanup.policy": "delete", "retention.ms": "7200000"}
	s.topic.Versions = append(s.topic.Versions, oracle.Version{Settings: settings, Partitions: 1})
}

// undeletes makes Kafka take back its deletion of the first two records.
func (s *scene) undeletes(at time.Time) {
	s.topic.Observe(&oracle.View{Time: at, Settings: s.topic.Settings(), Partitions: []oracle.Log{{Start: 10}}})
}

func (s *scene) namesGap(first, last int64) {
	s.recovery.ExitCode, s.recovery.Partitions[0].Missing = oracle.ExitAtRisk, []oracle.Gap{{First: first, Last: last}}
}

func TestJudge(t *testing.T) {
	reader := func(s *scene) *oracle.Reader { return &s.topic.Readers[0] }
	for _, c := range []struct {
		name   string
		change func(*scene)
		// want is a part of the only violation, or empty.
		want string
	}{
		{"correct", func(*scene) {}, ""},
		{"later and deleted records too", func(s *scene) { s.returns(11, 12, 13, 14, 15, 16) }, ""},
		{"a lost record", func(s *scene) { s.returns(12, 13, 15) }, "rule 1, exit code 0 is true partition 0: 1 of 4 records are missing"},
		{"a lost synchronous record", func(s *scene) { s.record(16).IsSynchronous = true }, "1 of 5 records are missing"},
		{"a lost verified record", func(s *scene) { s.topic.Verified = printed.Add(time.Hour) }, "2 of 6 records are missing"},
		{"promises after damage", func(s *scene) { s.record(16).IsSynchronous = true; s.topic.ForgetPromises() }, ""},
		{"an expired record", func(s *scene) { s.returns(); s.got.Time = printed.Add(2 * time.Hour) }, ""},
		{"records that Kafka had again by the printed time", func(s *scene) { s.undeletes(printed.Add(-time.Second)) }, "2 of 6 records are missing"},
		{"records that Kafka had again only later", func(s *scene) { s.undeletes(printed.Add(time.Second)) }, ""},
		{"a repeat", func(s *scene) { s.returns(12, 13, 14, 14, 15) }, "is repeated or out of order"},
		{"an aborted record", func(s *scene) { s.record(13).Committed = time.Time{} }, "was not committed"},
		{"a foreign record", func(s *scene) { s.got.Partitions[0].Records[0].ID = "other" }, "was never in this partition"},
		{"another value", func(s *scene) { s.got.Partitions[0].Records[1].Value = "" }, "has changed"},
		{"another timestamp", func(s *scene) { s.got.Partitions[0].Records[1].Timestamp++ }, "has the timestamp"},

		{"a held record stays away", func(s *scene) { s.holds(16) }, "rule 2"},
		{"a held record behind a gap", func(s *scene) { s.holds(17) }, ""},
		{"a held record without its marker", func(s *scene) { s.holds(16); s.record(16).IsTransactional = true }, ""},
		{"deleted records are not asked for", func(s *scene) { s.holds(10, 11) }, ""},
		{"deleted records stay away", func(s *scene) { s.holds(10, 11); s.recovery.IncludesDeleted = true }, "2 of 6 records are missing"},
		{"a true gap", func(s *scene) { s.returns(12, 13, 15); s.namesGap(14, 14) }, ""},
		{"a false gap", func(s *scene) { s.returns(12, 13, 15); s.namesGap(14, 14); s.holds(14) }, "which are called missing"},
		{"a loss beside the gap", func(s *scene) { s.returns(12, 13); s.namesGap(14, 14) }, "1 of 3 records are missing"},
		{"a gap with exit code 0", func(s *scene) { s.namesGap(16, 16); s.recovery.ExitCode = 0 }, "the exit code is 0 despite"},
		{"exit code 3 without a reason", func(s *scene) { s.recovery.ExitCode = oracle.ExitAtRisk }, "names nothing"},
		{"a failure", func(s *scene) { s.recovery.ExitCode = 1 }, "exit code 1"},

		{"a cleaned table", func(s *scene) { s.compacts(); s.returns(14) }, ""},
		{"a later cleaned table", func(s *scene) { s.compacts(); s.returns(16) }, ""},
		{"an earlier table", func(s *scene) { s.compacts(); s.returns(12, 13) }, "2 keys differ"},
		{"a deleted key returns", func(s *scene) { s.compacts(); s.returns(13, 14, 16) }, "1 keys differ, such as b"},
		{"a table without its held changes", func(s *scene) { s.compacts(); s.holds(16, 17) }, "rule 2"},
		{"a false gap in a healed table", func(s *scene) {
			s.compacts()
			s.topic.ForgetPromises()
			s.namesGap(16, 16)
			s.holds(16)
		}, "which are called missing"},
		{"a false gap in the deleted rows of an intact table", func(s *scene) {
			s.compacts()
			s.recovery.IncludesDeleted = true
			s.namesGap(16, 16)
			s.holds(16)
		}, "which are called missing"},
		{"a hole in the earlier copy of a healed table", func(s *scene) {
			s.compacts()
			s.topic.ForgetPromises()
			s.recovery.IncludesDeleted = true
			s.namesGap(16, 16)
			s.holds(16)
		}, ""},
		{"a hole in the copy of a deleted table", func(s *scene) {
			s.compacts()
			s.topic.IsDeleted = true
			s.topic.ForgetPromises()
			s.namesGap(16, 16)
			s.holds(16)
		}, ""},

		{"another setting", func(s *scene) { s.got.Settings["retention.ms"] = "1" }, "retention.ms: 3600000 -> 1"},
		{"a named setting", func(s *scene) {
			s.got.Settings["retention.ms"] = "1"
			s.print(t, `{"setting_differences": [{"key": "retention.ms", "topics": ["orders"]}]}`)
		}, ""},
		{"a setting that is named for another topic", func(s *scene) {
			s.got.Settings["retention.ms"] = "1"
			s.print(t, `{"setting_differences": [{"key": "retention.ms", "topics": ["payments"]}]}`)
		}, "without a word"},
		{"unknown settings with exit code 0", func(s *scene) {
			s.got.Settings["retention.ms"] = "-1"
			s.recovery.Replay.SettingsUnknown = true
		}, "without a word"},
		{"unknown settings of an incomplete topic", func(s *scene) {
			s.got.Settings["retention.ms"] = "-1"
			s.recovery.Replay.SettingsUnknown = true
			s.namesGap(18, 18)
		}, ""},
		{"unknown settings that are a loss", func(s *scene) {
			s.got.Settings["retention.ms"] = "-1"
			s.recovery.Replay.SettingsUnknown = true
			s.print(t, `{"losses": [{"partition": "orders", "reason": "the backup lacks its settings"}]}`)
		}, ""},
		{"unknown settings beside another topic's loss", func(s *scene) {
			s.got.Settings["retention.ms"] = "-1"
			s.recovery.Replay.SettingsUnknown = true
			s.print(t, `{"losses": [{"partition": "payments", "reason": "the backup lacks its settings"}]}`)
		}, "without a word"},
		{"earlier settings of a deselected topic", func(s *scene) { s.changesSettingsAfterDeselection() }, "without a word"},
		{"earlier settings that are named as such", func(s *scene) {
			s.changesSettingsAfterDeselection()
			s.recovery.Replay.Deselected = true
		}, ""},
		{"fewer partitions", func(s *scene) { s.topic.Versions[0].Partitions = 2 }, "1 partitions instead of 2"},

		{"a group repeats", func(s *scene) { s.got.Offsets["billing"][0] = 0 }, ""},
		{"a group skips", func(s *scene) { s.got.Offsets["billing"][0] = 3 }, "skips 1 unread"},
		{"a group without an offset", func(s *scene) { s.got.Offsets = nil }, "skips 2 unread"},
		{"a young group", func(s *scene) { s.got.Offsets = nil; reader(s).Commits[0].Time = printed }, ""},
		{"a warning does not excuse exit code 0", func(s *scene) { s.got.Offsets = nil; s.recovery.Replay.UnknownGroups = "why" }, "skips 2"},
		{"a reset that is stored", func(s *scene) {
			reader(s).Commits = append(reader(s).Commits, oracle.Commit{Time: printed.Add(-time.Minute), Offsets: map[int32]int64{0: 12}})
		}, "skips 2 unread"},
		{"a reset after the printed time", func(s *scene) {
			reader(s).Commits = append(reader(s).Commits, oracle.Commit{Time: printed.Add(time.Minute), Offsets: map[int32]int64{0: 12}})
		}, ""},
		{"a job seeks to its old offset", func(s *scene) { reader(s).Kind = oracle.Job }, "the job billing skips 2"},
		{"a job is warned", func(s *scene) { reader(s).Kind = oracle.Job; s.print(t, `{"offsets_changed": ["orders"]}`) }, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newScene(t)
			c.change(s)
			violations := slices.Concat(s.recovery.JudgeExitCode(), s.recovery.Judge(s.topic, s.recovery.Replay, s.got))
			if c.want == "" {
				require.Empty(t, violations)
				return
			}
			require.Len(t, violations, 1)
			require.Contains(t, fmt.Sprint(violations[0]), c.want)
		})
	}
}

func TestJudgeAbsence(t *testing.T) {
	s := newScene(t)
	s.recovery.Output = oracle.Output{EvidenceTime: printed}
	require.Equal(t, oracle.ExitCodeIsTrue, s.recovery.JudgeAbsence(s.topic)[0].Rule)
	s.topic.IsDeleted = true
	require.Empty(t, s.recovery.JudgeAbsence(s.topic), "it may have been erased")
	s.holds(12)
	require.Equal(t, oracle.StoredComesBack, s.recovery.JudgeAbsence(s.topic)[0].Rule)
}

func TestJudgeKeys(t *testing.T) {
	s := newScene(t)
	require.Empty(t, oracle.JudgeKeys(s.got))
	s.got.Partitions = append(s.got.Partitions, oracle.Log{Records: s.got.Partitions[0].Records[:1]})
	require.Len(t, oracle.JudgeKeys(s.got), 1)
}
