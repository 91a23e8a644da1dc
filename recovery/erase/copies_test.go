package erase

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
)

// putCopy stores the pin of a complete copy of secret with three records, and the first of those records.
func (w *world) putCopy(number int64, label string, records int64) testTopic {
	pin := catalogtest.CopyPin(number, 0, 3)
	pin.Topic, pin.Copy.SourceTopicId = secret.name, secret.id[:]
	copied := testTopic{secret.name, label, catalog.TopicID(pin.GetTopicId())}
	w.changePins(func(set *framev1.PinSet) {
		set.Partitions[0].BackedUp, set.Partitions[0].Selected, set.Partitions[0].LacksCopySinceMs = false, true, new(int64(0))
		set.Partitions[0].HighWatermark = 3
		set.Partitions = append(set.Partitions, pin)
	})
	for offset := range records {
		w.PutFrame(nil, w.record(copied, offset), w.record(kept, offset))
	}
	return copied
}

func TestEraseCopies(t *testing.T) {
	type test struct {
		// prepare runs after the copies OLD and NEW are stored, of which the second has newRecords.
		prepare    func(w *world, old, current testTopic)
		newRecords int64
		old, new   []int64
		err        string
	}
	release := func(w *world, old, _ testTopic) { w.pinDeletion(old) }
	runCases(t, map[string]test{
		"a replaced copy goes":             {prepare: release, newRecords: 3, new: upTo(3)},
		"not if its successor has a gap":   {prepare: release, newRecords: 2, old: upTo(3), new: upTo(2), err: "the replaced copies of secret-0 stay"},
		"not before the pins release it":   {prepare: func(w *world, _, _ testTopic) { w.pins.Partitions[4].HighWatermark = 2; w.pinLogStart(0) }, newRecords: 3, old: upTo(3), new: upTo(3)},
		"a deleted topic's copies go":      {prepare: func(w *world, _, _ testTopic) { w.deleteTopics() }, newRecords: 2},
		"not while only Kafka has deleted": {prepare: func(w *world, _, _ testTopic) { w.setKafka(Topic{}) }, newRecords: 3, old: upTo(3), new: upTo(3), err: "disagree"},
		"deleted records go from both": {
			prepare:    func(w *world, _, _ testTopic) { w.pins.Partitions[4].HighWatermark = 2; w.deleteRecords(2) },
			newRecords: 3, old: []int64{2}, new: []int64{2},
		},
		"the erasure waits for a release that is due": {
			prepare:    func(w *world, old, _ testTopic) { time.AfterFunc(time.Minute, func() { w.pinDeletion(old) }) },
			newRecords: 3, new: upTo(3),
		},
	}, func(t *testing.T, c test) {
		w := newWorld(t, true)
		old, current := w.putCopy(1, "OLD", 3), w.putCopy(2, "NEW", c.newRecords)
		c.prepare(w, old, current)

		err := w.erase()

		if c.err == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, c.err)
		}
		require.Equal(t, c.old, w.grep(old))
		require.Equal(t, c.new, w.grep(current))
		require.Equal(t, upTo(3), w.readable(kept))
	})
}

func TestACopyThatBeginsDuringTheErasureStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, true)
		old, current := w.putCopy(1, "OLD", 3), w.putCopy(2, "NEW", 3)
		w.pinDeletion(old)
		var later testTopic
		c := w.newCommand(unwrapped)
		c.afterRound = func(r Round) {
			if r.Number == 1 {
				later = w.putCopy(3, "LATER", 3)
				w.pinDeletion(current)
			}
		}
		require.NoError(t, c.run(t.Context()))
		require.Empty(t, w.grep(old))
		require.Equal(t, upTo(3), w.grep(current))
		require.Equal(t, upTo(3), w.grep(later))
	})
}
