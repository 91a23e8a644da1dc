package catalog

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/walbridge/walbridge/internal/sim"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
)

// The pins have random values in all fields, so the test fails if an update comes to depend on a field of a dropped message.
func TestDaemonsReaderDecidesLikeTheCompleteOne(t *testing.T) {
	const own = 1
	random := rand.New(rand.NewPCG(sim.Seed(t), 0))
	dropped := 0
	for range 400 {
		f := catalogtest.New(t)
		for object := range 9 {
			content := MarshalChecksummed(randomPins(random))
			for zone := range 1 + random.IntN(len(f.Buckets)) {
				f.Put(zone, fmt.Sprintf("c/pins/%d-%d", object%3, seconds(day)*int64(object/3)), content)
			}
		}
		complete, err := ReadPinHistory(t.Context(), f.Quorum(), catalogtest.Cluster, day)
		require.NoError(t, err)
		reduced, err := NewPinsReader(f.Quorum(), catalogtest.Cluster, own).ReadHistory(t.Context(), day)
		require.NoError(t, err)
		dropped += len(complete.Latest.authors) - len(reduced.Latest.authors)

		for range 10 {
			report := randomPins(random)
			want, got := complete.Latest.Update(own, report, 0, DeletionExpiry{}), reduced.Latest.Update(own, report, 0, DeletionExpiry{})
			require.True(t, proto.Equal(want.Pins, got.Pins), "want %v\ngot  %v", want.Pins, got.Pins)
			for _, pin := range report.GetPartitions() {
				section := &framev1.Entry{
					TopicId: pin.GetTopicId(), Partition: pin.GetPartition(), LeaderEpoch: random.Int32N(3), LastOffset: random.Int64N(3), Restorable: true,
				}
				require.Equal(t, complete.Retains(section), reduced.Retains(section))
				require.Equal(t, complete.Latest.Retains(section), reduced.Latest.Retains(section))
			}
		}
	}
	require.Greater(t, dropped, 100)
}

// randomPins returns pins of some of a topic's two partitions, and of their copies.
func randomPins(random *rand.Rand) *framev1.PinSet {
	set := &framev1.PinSet{ReportedAtMs: 1, AwaitedTopics: []*framev1.Pin{{TopicId: catalogtest.TopicID[:], PartitionCount: 2}}}
	for _, id := range []TopicID{catalogtest.TopicID, {6: 0x8c, 7: 0x0b}, {6: 0x8c, 7: 0x0b, 8: 1}} {
		if random.IntN(20) == 0 {
			set.DeletedTopics = append(set.DeletedTopics, &framev1.DeletedTopic{TopicId: id[:]})
		}
		for partition := range random.Int32N(3) {
			pin := &framev1.Pin{}
			setRandomFields(random, pin.ProtoReflect())
			pin.TopicId, pin.Partition, pin.Copy, pin.CommittedOffsets = id[:], partition, nil, nil
			pin.Topic, pin.LeaderEpoch, pin.LogStartOffset = OffsetsTopic, random.Int32N(3), random.Int64N(3)
			if id.IsCopy() {
				pin.Copy = &framev1.Copy{SourceTopicId: catalogtest.TopicID[:], Number: int64(id[8]), CompletedAtMs: random.Int64N(2)}
			}
			if partition > 0 {
				pin.Settings, pin.CompactedAtMs = nil, 0
			}
			set.Partitions = append(set.Partitions, pin)
		}
	}
	return set
}

// setRandomFields sets a quarter of a message's numbers, flags and messages.
func setRandomFields(random *rand.Rand, m protoreflect.Message) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		switch kind := field.Kind(); {
		case random.IntN(4) > 0 || field.IsMap():
		case kind == protoreflect.MessageKind && field.IsList():
			setRandomFields(random, m.Mutable(field).List().AppendMutable().Message())
		case kind == protoreflect.MessageKind:
			setRandomFields(random, m.Mutable(field).Message())
		case field.IsList():
		case kind == protoreflect.BoolKind:
			m.Set(field, protoreflect.ValueOfBool(true))
		case kind == protoreflect.Int32Kind:
			m.Set(field, protoreflect.ValueOfInt32(random.Int32N(4)))
		case kind == protoreflect.Int64Kind:
			m.Set(field, protoreflect.ValueOfInt64(random.Int64N(4)))
		}
	}
}

// BenchmarkPinsOfAMinute is a daemon's work in a minute in which each of 90 brokers has stored the pins of 2,000 partitions.
func BenchmarkPinsOfAMinute(b *testing.B) {
	f := catalogtest.New(b)
	var contents [][]byte
	for broker := range 90 {
		contents = append(contents, MarshalChecksummed(ordinaryPins(broker, 2000)))
	}
	store := func(sequence int64) {
		for broker, content := range contents {
			for zone := range f.Buckets {
				f.Put(zone, fmt.Sprintf("c/pins/%d-%d", broker, sequence), content)
			}
		}
	}
	store(0)
	reader := NewPinsReader(f.Quorum(), catalogtest.Cluster, 0)
	var history *PinHistory
	for sequence := seconds(day); b.Loop(); sequence += 60 {
		b.StopTimer()
		store(sequence)
		b.StartTimer()
		pins, err := reader.Read(b.Context())
		require.NoError(b, err)
		pins.Update(0, ordinaryPins(0, 2000), 0, DeletionExpiry{})
		history, err = reader.ReadHistory(b.Context(), day)
		require.NoError(b, err)
	}
	with := liveHeap()
	runtime.KeepAlive(reader)
	runtime.KeepAlive(history)
	b.ReportMetric(float64(with-liveHeap())/1e6, "live-MB")
	runtime.KeepAlive(f)
}

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// ordinaryPins returns the pins of a broker's partitions, in topics of 20.
func ordinaryPins(broker, count int) *framev1.PinSet {
	const start, end = 5_000_000, 9_000_000
	set := &framev1.PinSet{}
	for i := range count {
		topic := uint64(broker*count + i/20)
		set.Partitions = append(set.Partitions, &framev1.Pin{
			TopicId: binary.BigEndian.AppendUint64([]byte("modeled-"), topic), Topic: fmt.Sprint("department.service.events-", topic),
			Partition: int32(i % 20), LeaderEpoch: 7, BackedUp: true, LogStartOffset: start, RestoreStartOffset: new(int64(start)),
			HighWatermark: end, Uploaded: &framev1.UploadedRange{StartOffset: start, EndOffset: end},
			RecentEpochs: []*framev1.EpochStart{{Epoch: 5, StartOffset: start}, {Epoch: 7, StartOffset: end}},
		})
	}
	return set
}
