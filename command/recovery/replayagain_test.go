package recovery

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/internal/usage"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/recovery/inventory"
	"github.com/walbridge/walbridge/recovery/replay"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
)

// To replace a topic that a replay has filled would write its records a second time, after the old ones.
func TestReplayedTopicGetsNoAdviceToReplaceIt(t *testing.T) {
	for name, setFirstFlags := range map[string]func(*replayScene){
		"--since":           func(s *replayScene) { s.Since = minute(3) },
		"--until":           func(s *replayScene) { s.Until = minute(2) },
		"--include-deleted": func(s *replayScene) { s.IncludeDeleted = true },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newWorkingScene(t, "deleted a b c+d")
			s.deleteRecords(1)
			setFirstFlags(s)
			s.replayOK()
			require.NoError(t, s.client.ProduceSync(t.Context(), &kgo.Record{Topic: s.ToTopic, Value: []byte("new")}).FirstErr())
			s.Period, s.IncludeDeleted = replay.Period{}, false
			requireRefusal := func(want string) {
				_, _, err := s.replay()
				require.True(t, usage.IsError(err), "%v", err)
				require.NotContains(t, err.Error(), "--replace-topic-id")
				require.ErrorContains(t, err, want)
			}
			requireRefusal("orders-0 was replayed with " + name)

			_, err := kadm.NewClient(s.client).DeleteGroup(t.Context(), inventory.ReceiptsGroup) // An interrupted run has no receipts either.
			require.NoError(t, err)
			requireRefusal("repeat its flags")
		})
	}
	t.Run("the old topic has got another partition since", func(t *testing.T) {
		s := newWorkingScene(t, "a b")
		s.replayOK()
		s.pins.Partitions = append(s.pins.Partitions, &framev1.Pin{TopicId: catalogtest.TopicID[:], Partition: 1, BackedUp: true})
		_, _, err := s.replay()
		require.ErrorContains(t, err, "add partitions")
		require.NotContains(t, err.Error(), "--replace-topic-id")
	})
}

// A client's records may have any timestamp.
func TestRecreatedTopicWithOldTimestampsCanBeReplaced(t *testing.T) {
	for _, at := range []time.Time{minute(-1), minute(1), time.Now()} {
		s := newWorkingScene(t, "a b c")
		s.createTarget(1, nil)
		require.NoError(t, s.client.ProduceSync(t.Context(), &kgo.Record{Topic: s.ToTopic, Value: []byte("x"), Timestamp: at}).FirstErr())
		_, _, err := s.replay()
		require.ErrorContains(t, err, "--replace-topic-id")
	}
}
