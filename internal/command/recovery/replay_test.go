package recovery

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/format/recordbatch"
)

// replayStart is the timestamp of offset 0. Each later offset is one minute younger.
var replayStart = time.Now().Add(-2 * time.Hour).Truncate(time.Second)

func minute(n int64) time.Time { return replayStart.Add(time.Duration(n) * time.Minute) }

// encodeBatch encodes one record of a log that is written as words, such as "a b@1 commit@1 c@2 abort@2". The number after a
// value is the producer ID of its transaction.
func encodeBatch(offset int64, word string) []byte {
	const transactional, control = 1 << 4, 1 << 5
	value, producer, isTransactional := strings.Cut(word, "@")
	timestamp := minute(offset).UnixMilli()
	record := kmsg.Record{Value: []byte(value)}
	batch := kmsg.RecordBatch{FirstOffset: offset, Magic: 2, FirstTimestamp: timestamp, MaxTimestamp: timestamp, NumRecords: 1}
	if isTransactional {
		batch.Attributes = transactional
		batch.ProducerID = int64(producer[0])
	}
	if marker := slices.Index([]string{"abort", "commit"}, value); marker >= 0 {
		batch.Attributes |= control
		record.Key = []byte{0, 0, 0, byte(marker)}
	}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	batch.Records = record.AppendTo(nil)
	batch.Length = int32(recordbatch.HeaderSize - recordbatch.LogOverhead + len(batch.Records))
	encoded := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(encoded[recordbatch.CRCAt:], backends.Checksum(encoded[recordbatch.AttributesAt:]))
	return encoded
}

// replayScene has buckets, an empty cluster, and the default options of a replay.
type replayScene struct {
	*catalogtest.Fixture
	ReplayOptions
	t       *testing.T
	job     Job
	cluster *kfake.Cluster
	client  *kgo.Client
	pins    *framev1.PinSet
}

// unclosable lets several stores share a bucket.
type unclosable struct{ backends.Bucket }

func (unclosable) Close() error { return nil }

// newReplayScene stores a log of partition 0, with an object for each word. The object of "-" is lost.
func newReplayScene(t *testing.T, log string) *replayScene {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	reportDefaults(cluster)
	s := &replayScene{Fixture: catalogtest.New(t), t: t, cluster: cluster}
	s.Selection = Selection{Topic: catalogtest.Topic, Partition: -1, StartOffset: -1, EndOffset: math.MaxInt64 - 1}
	s.ToTopic = catalogtest.Topic
	s.Connect = func(opts ...kgo.Opt) (*kgo.Client, error) {
		return kgo.NewClient(append(opts, kgo.SeedBrokers(cluster.ListenAddrs()...))...)
	}
	s.client, err = s.Connect(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	require.NoError(t, err)
	t.Cleanup(s.client.Close)
	s.job = Job{
		Config:   &config.Config{Zones: make([]config.Zone, 3), Quorum: 2},
		Progress: func(line func() string) func() { return func() { line() } },
		Open: func([]config.Zone) []backends.Zone {
			zones := s.Zones()
			for i := range zones {
				zones[i].Bucket = unclosable{zones[i].Bucket}
			}
			return zones
		},
	}

	words := strings.Fields(log)
	for i, word := range words {
		if offset := int64(i); word != "-" {
			s.PutFrame(nil, s.Section(0, encodeBatch(offset, word), offset, offset))
		}
	}
	pin := &framev1.Pin{TopicId: catalogtest.TopicID[:], HighWatermark: int64(len(words)), BackedUp: true}
	s.pins = &framev1.PinSet{Partitions: []*framev1.Pin{pin}}
	return s
}

// reportDefaults makes the fake return a new topic's configuration, as Kafka does. Its retention is too short for the records.
func reportDefaults(cluster *kfake.Cluster) {
	cluster.ControlKey(kmsg.CreateTopics.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		request := r.(*kmsg.CreateTopicsRequest)
		response := r.ResponseKind().(*kmsg.CreateTopicsResponse)
		response.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: request.Topics[0].Topic, Configs: []kmsg.CreateTopicsResponseTopicConfig{
			{Name: "max.message.bytes", Value: new("1048588")}, {Name: "retention.ms", Value: new("60000")},
		}}}
		return response, nil, request.ValidateOnly
	})
}

// deleteRecords advances the log start offset.
func (s *replayScene) deleteRecords(before int64) {
	s.pins.Partitions[0].LogStartOffset = before
	s.pins.Partitions[0].FirstRequiredOffset = before
}

func (s *replayScene) storePins() {
	for zone := range s.Buckets {
		_, err := s.Buckets[zone].Delete(s.t.Context(), []string{"c/pins/1-0"})
		require.NoError(s.t, err)
		s.Put(zone, "c/pins/1-0", catalog.MarshalChecksummed(s.pins))
	}
}

// replay returns the command's text, with its error.
func (s *replayScene) replay() (report *Report, text string, err error) {
	s.storePins()
	report, err = s.job.Replay(s.t.Context(), s.ReplayOptions)
	var out strings.Builder
	if report != nil {
		require.NoError(s.t, report.WriteText(&out))
	}
	return report, fmt.Sprint(out.String(), err), err
}

func (s *replayScene) createTarget(partitions int32, settings map[string]*string, values ...string) {
	_, err := kadm.NewClient(s.client).CreateTopic(s.t.Context(), partitions, 1, settings, s.ToTopic)
	require.NoError(s.t, err)
	for offset, value := range values {
		record := &kgo.Record{Topic: s.ToTopic, Value: []byte(value), Timestamp: minute(int64(offset))}
		require.NoError(s.t, s.client.ProduceSync(s.t.Context(), record).FirstErr())
	}
}

// targetValues returns the values in partition 0 of the target, which need not exist.
func (s *replayScene) targetValues() string {
	consumer, err := s.Connect(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{s.ToTopic: {0: kgo.NewOffset().AtStart()}}))
	require.NoError(s.t, err)
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	ends, err := kadm.NewClient(consumer).ListEndOffsets(ctx, s.ToTopic)
	require.NoError(s.t, err)
	var values []string
	for int64(len(values)) < ends[s.ToTopic][0].Offset {
		fetches := consumer.PollFetches(ctx)
		require.NoError(s.t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return strings.Join(values, " ")
}

func TestReplaySelection(t *testing.T) {
	for _, tc := range []struct {
		name, log, want, text string
		isIncomplete          bool
		prepare               func(*replayScene)
	}{
		{name: "transactions", log: "a b@1 c@2 abort@1 d@1 e commit@2 commit@1 f@2 g", want: "a c d e g", text: "Omitted 2 records"},
		{name: "a lost marker", log: "a@1 - b@1 commit@1 c", want: "b c", isIncomplete: true, text: "offsets 1 to 1 are missing"},
		{name: "a lost tail", log: "a b -", want: "a b", isIncomplete: true, text: "offsets 2 to 2 are missing"},
		{name: "deleted records", log: "a b c", want: "c", text: "--since " + formatTime(replayStart), prepare: func(s *replayScene) {
			s.deleteRecords(2)
		}},
		{name: "only deleted records", log: "a b", text: "Replayed 0 records", prepare: func(s *replayScene) { s.deleteRecords(2) }},
		{name: "since reaches deleted records", log: "- b c d", want: "b c d", prepare: func(s *replayScene) {
			s.deleteRecords(3)
			s.Since = replayStart
		}},
		{name: "tiered records", log: "- - c", want: "c", text: "offsets 0 to 1 were in tiered storage", prepare: func(s *replayScene) {
			s.pins.Partitions[0].FirstRequiredOffset = 2
		}},
		{name: "gaps outside the period", log: "a - c d e@1 f commit@1 - h", want: "d e", prepare: func(s *replayScene) {
			s.Since, s.Until = minute(3), minute(5)
		}},
		{name: "a gap next to the period", log: "a - c", want: "c", isIncomplete: true, prepare: func(s *replayScene) { s.Since = minute(1) }},
		{name: "offsets", log: "a b@1 c commit@1", want: "b", prepare: func(s *replayScene) { s.StartOffset, s.EndOffset = 1, 1 }},
		{name: "a lost marker after the offsets", log: "a@1 b - commit@1", want: "b", isIncomplete: true, text: "offsets 2 to 2 are missing",
			prepare: func(s *replayScene) { s.EndOffset = 1 }},
		{name: "a lost tail after the period", log: "a@1 b c -", want: "b", isIncomplete: true, text: "offsets 3 to 3 are missing",
			prepare: func(s *replayScene) { s.Until = minute(1).Add(time.Second) }},
		{name: "a lost marker of later records", log: "a b@1 - c", want: "a", prepare: func(s *replayScene) { s.EndOffset = 0 }},
		{name: "an unknown partition", log: "a", want: "a", isIncomplete: true, text: "orders-1: the buckets have neither",
			prepare: func(s *replayScene) { s.PutFrame(nil, s.Section(2, encodeBatch(0, "b"), 0, 0)) }},
		{name: "a lost partition", log: "a", want: "a", isIncomplete: true, text: "with 3 partitions", prepare: func(s *replayScene) {
			s.pins.Partitions = append(s.pins.Partitions, &framev1.Pin{TopicId: catalogtest.TopicID[:], Partition: 2, HighWatermark: 1})
		}},
		{name: "deleted topic", log: "a", want: "a", text: "It has retention.ms=-1", prepare: func(s *replayScene) {
			s.pins.DeletedTopics = []*framev1.DeletedTopic{{TopicId: catalogtest.TopicID[:]}}
		}},
		{name: "deleted topic without pins", log: "a", want: "a", isIncomplete: true, text: "no retention pin", prepare: func(s *replayScene) {
			s.pins = &framev1.PinSet{DeletedTopics: []*framev1.DeletedTopic{{TopicId: catalogtest.TopicID[:]}}}
		}},
		{name: "superseded records", log: "a b", want: "a b", prepare: func(s *replayScene) {
			s.Epochs = []*framev1.EpochStart{{Epoch: 2}}
			batch := encodeBatch(0, "later")
			binary.BigEndian.PutUint32(batch[recordbatch.LeaderEpochAt:], 2)
			s.PutFrame(nil, s.Section(0, batch, 0, 0))
			s.job.LeaderEpochs = map[string]int{"orders-0": 0}
		}},
		{name: "continued", log: "a b c@1 abort@1 d", want: "a b d", text: "had written 2 of", prepare: func(s *replayScene) {
			s.createTarget(1, nil, "a", "b")
		}},
		{name: "repeated", log: "a b", want: "a b", prepare: func(s *replayScene) { s.createTarget(1, nil, "a", "b") }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			s := newReplayScene(t, tc.log)
			if tc.prepare != nil {
				tc.prepare(s)
			}
			report, text, err := s.replay()
			require.NoError(t, err)
			require.Equal(t, !tc.isIncomplete, report.OK, text)
			require.Contains(t, text, tc.text)
			require.Equal(t, tc.want, s.targetValues())
		})
	}
}

func TestReplayRefuses(t *testing.T) {
	setting := func(key, value string) func(*replayScene) {
		return func(s *replayScene) { s.createTarget(1, map[string]*string{key: &value}) }
	}
	for want, prepare := range map[string]func(*replayScene){
		"orders-0 has other records":            func(s *replayScene) { s.createTarget(1, nil, "x", "b") },
		"orders-0 has other records, or":        func(s *replayScene) { s.createTarget(1, nil, "a", "b", "c", "d") },
		"set cleanup.policy=delete":             setting("cleanup.policy", "compact"),
		"set message.timestamp.type=CreateTime": setting("message.timestamp.type", "LogAppendTime"),
		"set retention.ms=-1":                   setting("retention.ms", "3600000"),
		"set retention.bytes=-1":                setting("retention.bytes", "10"),
		"set max.message.bytes=512":             setting("max.message.bytes", "50"),
		"orders-1 has other records": func(s *replayScene) {
			s.createTarget(2, nil)
			require.NoError(s.t, s.client.ProduceSync(s.t.Context(), &kgo.Record{Topic: s.ToTopic, Partition: 1}).FirstErr())
		},
		"has 1 partitions, but the backup has 2": func(s *replayScene) {
			s.createTarget(1, nil)
			s.PutFrame(nil, s.Section(1, encodeBatch(0, "a"), 0, 0))
		},
		"choose one with --topic-id:\nTOPIC": func(s *replayScene) {
			recreated := s.Section(0, encodeBatch(0, "a"), 0, 0)
			recreated.Entry.TopicId = slices.Repeat([]byte{2}, 16)
			s.PutFrame(nil, recreated)
		},
		"which had 1 partitions": func(s *replayScene) { s.Partition = 1 },
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			s := newReplayScene(t, "a b c")
			prepare(s)
			before := s.targetValues()
			_, _, err := s.replay()
			require.ErrorContains(t, err, want)
			require.ErrorAs(t, err, new(UsageError))
			require.Equal(t, before, s.targetValues())
		})
	}
}

func TestReplayContinuesAfterAFailure(t *testing.T) {
	s := newReplayScene(t, "a b c")
	s.cluster.ControlKey(kmsg.Produce.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		topic := r.(*kmsg.ProduceRequest).Topics[0]
		response := r.ResponseKind().(*kmsg.ProduceResponse)
		response.Topics = []kmsg.ProduceResponseTopic{{
			Topic: topic.Topic, TopicID: topic.TopicID, Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: kerr.InvalidRecord.Code}},
		}}
		return response, nil, true
	})
	report, _, err := s.replay()
	require.ErrorIs(t, err, kerr.InvalidRecord)
	require.False(t, report.OK)

	_, _, err = s.replay()
	require.NoError(t, err)
	require.Equal(t, "a b c", s.targetValues())
}

// Another producer writes after the replay has checked the topic.
func TestReplayNoticesAnotherProducer(t *testing.T) {
	s := newReplayScene(t, "a b c")
	s.job.Progress = func(line func() string) func() {
		if strings.HasPrefix(line(), "producing") {
			require.NoError(t, s.client.ProduceSync(t.Context(), &kgo.Record{Topic: s.ToTopic}).FirstErr())
		}
		return func() {}
	}
	_, _, err := s.replay()
	require.ErrorContains(t, err, "got offset 1 instead of 0")
}

func TestList(t *testing.T) {
	s := newReplayScene(t, "a b c")
	s.Broker = 2 // A second copy does not count.
	s.Opened = s.Opened.Add(time.Hour)
	batch := encodeBatch(0, "a")
	s.PutFrame(nil, s.Section(0, batch, 0, 0))
	s.pins.DeletedTopics = []*framev1.DeletedTopic{{TopicId: catalogtest.TopicID[:]}}
	s.deleteRecords(2)
	s.storePins()
	listing, err := s.job.List(t.Context())
	require.NoError(t, err)
	require.Equal(t, []ListedTopic{{
		ClusterID: "c", Topic: "orders", TopicID: catalog.TopicID(catalogtest.TopicID).String(), Deleted: true, Partitions: 1,
		First: minute(0).UTC(), Last: minute(2).UTC(), Bytes: int64(3 * len(batch)),
	}}, listing.Topics)
}
