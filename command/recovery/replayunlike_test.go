package recovery

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/format/recordbatch"
)

// unlikePartitions differ in their start, end, epochs and groups, so that a test fails if code applies the state of one to another.
var unlikePartitions = []struct {
	// log has the batches from the offset first on, as for encodeBatch. The word "3:" begins leader epoch 3.
	first, logStart int64
	log, replayed   string
	// committed has each group's old offset and leader epoch, and unread has the records that it must get.
	committed map[string][2]int64
	unread    map[string]string
}{
	{
		first: 0, logStart: 0, log: "0: a b", replayed: "a b",
		committed: map[string][2]int64{"billing": {2, 0}, "audit": {2, 0}, "search": {2, 0}}, unread: map[string]string{"billing": ""},
	},
	{
		first: 40, logStart: 42, log: "3: c+d+e f@1 8: abort@1 g+h i+j+k+l", replayed: "e g h i j k l",
		committed: map[string][2]int64{"billing": {44, 3}, "audit": {46, 8}, "search": {44, 3}},
		unread:    map[string]string{"billing": "g h i j k l", "audit": "h i j k l"},
	},
	{first: 17, logStart: 17, log: "41:"},
	{
		first: 5, logStart: 5, log: "1: m@2 n 2: commit@2 o", replayed: "m n o",
		committed: map[string][2]int64{"audit": {3, -1}, "search": {7, 1}}, unread: map[string]string{"audit": "m n o", "search": "o", "billing": "m n o"},
	},
}

// newUnlikeScene has a topic with the unlikePartitions.
func newUnlikeScene(t *testing.T) *replayScene {
	s := newWorkingScene(t, "")
	for i, p := range unlikePartitions {
		id, next, pin := int32(i), p.first, s.pins.Partitions[0]
		if id > 0 {
			pin = &framev1.Pin{TopicId: catalogtest.TopicID[:], Topic: catalogtest.Topic, Partition: id, BackedUp: true}
			s.pins.Partitions = append(s.pins.Partitions, pin)
		}
		s.Epochs, s.LogStart = nil, p.first
		for word := range strings.FieldsSeq(p.log) {
			if _, err := fmt.Sscanf(word, "%d:", &pin.LeaderEpoch); err == nil {
				s.Epochs = append(s.Epochs, &framev1.EpochStart{Epoch: pin.GetLeaderEpoch(), StartOffset: next})
				continue
			}
			batch, last := encodeBatch(next, word), next+int64(strings.Count(word, "+"))
			binary.BigEndian.PutUint32(batch[recordbatch.LeaderEpochAt:], uint32(pin.GetLeaderEpoch()))
			s.PutFrame(nil, s.Section(id, batch, next, last))
			next = last + 1
		}
		pin.LogStartOffset, pin.FirstRequiredOffset, pin.HighWatermark, pin.RecentEpochs = p.logStart, p.logStart, next, s.Epochs
		for name, committed := range p.committed {
			s.commit(name, committed[0], int32(committed[1])).Topics[0].Partitions[0] = id
		}
	}
	return s
}

func TestReplayOfUnlikePartitions(t *testing.T) {
	s := newUnlikeScene(t)
	for range 2 { // The second run compares the records.
		require.Contains(t, s.replayOK(), "The offsets have changed in orders.")
		values := s.consumeTarget()
		for i, p := range unlikePartitions {
			require.Equal(t, p.replayed, strings.Join(values[int32(i)], " "), "partition %d", i)
			for group, want := range p.unread {
				offsets, err := kadm.NewClient(s.client).FetchOffsets(t.Context(), group)
				require.NoError(t, err)
				offset, isSet := offsets.Lookup(s.ToTopic, int32(i))
				require.True(t, isSet)
				require.Equal(t, want, strings.Join(values[int32(i)][offset.At:], " "), "group %s in partition %d", group, i)
			}
		}
	}
}

// Partition 1 has 168 bytes, of which 144 are unread. The oldest record, in partition 0, is read, and is five minutes older
// than any unread one.
func TestRetentionOfUnlikePartitions(t *testing.T) {
	age := fmt.Sprint(time.Since(minute(1)).Milliseconds()) // The records have aged since the first test began.
	for name, test := range map[string]struct{ key, dayAgo, now, want string }{
		"a proven size that keeps the unread records": {"retention.bytes", "150", "150", "150"},
		"a proven size that does not":                 {"retention.bytes", "100", "100", "244"},
		"a size that has changed":                     {"retention.bytes", "-1", "150", "318"},
		"a proven age that keeps the unread records":  {"retention.ms", age, age, age},
		"a proven age that does not":                  {"retention.ms", "6000000", "6000000", "172800000"},
		"an age that has changed":                     {"retention.ms", week, age, "172800000"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newUnlikeScene(t)
			overrides := s.pins.Partitions[0].GetSettings().GetOverrides()
			overrides[test.key] = test.dayAgo
			s.storeEarlierPins()
			overrides[test.key] = test.now
			s.replayOK()
			require.Equal(t, test.want, s.targetSetting(test.key))
		})
	}
}
