package erase

import (
	"slices"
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
		"not if its successor has a gap":   {prepare: release, newRecords: 2, old: upTo(3), new: upTo(2), err: "secret-0 stay, because the buckets have no whole copy"},
		"not before the pins release it":   {prepare: func(w *world, _, _ testTopic) { w.pins.Partitions[4].HighWatermark = 2; w.pinLogStart(0) }, newRecords: 3, old: upTo(3), new: upTo(3), err: "Kafka has lost"},
		"a deleted topic's copies go":      {prepare: func(w *world, _, _ testTopic) { w.deleteTopics() }, newRecords: 2},
		"not while only Kafka has deleted": {prepare: func(w *world, _, _ testTopic) { w.setKafka(Topic{}) }, newRecords: 3, old: upTo(3), new: upTo(3), err: "disagree"},
		"deleted records go from both": {
			prepare:    func(w *world, _, _ testTopic) { w.pins.Partitions[4].HighWatermark = 2; w.deleteRecords(2) },
			newRecords: 3, old: []int64{2}, new: []int64{2}, err: "Kafka has lost",
		},
		"a deleted topic's copy without a pin goes": {
			prepare: func(w *world, _, _ testTopic) { w.pins.Partitions = w.pins.Partitions[:3]; w.deleteTopics() }, newRecords: 3,
		},
		"an existing topic's too": {
			prepare: func(w *world, _, _ testTopic) {
				w.pins.Partitions = slices.Delete(w.pins.Partitions, 3, 4)
				w.pinLogStart(0)
			},
			newRecords: 3, new: upTo(3),
		},
		"not if it may be the only one": {
			prepare:    func(w *world, _, _ testTopic) { w.pins.Partitions = w.pins.Partitions[:3]; w.pinLogStart(0) },
			newRecords: 3, old: upTo(3), new: upTo(3), err: "no whole copy",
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

// Each case has the own sections of five records, and a copy of the first three.
func TestEraseOwnSectionsBelowACopy(t *testing.T) {
	type test struct {
		copied int64
		change func(own *framev1.Pin)
		left   []int64
		err    string
	}
	runCases(t, map[string]test{
		"they go":                      {copied: 3, left: []int64{3, 4}},
		"not if the copy has a hole":   {copied: 2, left: upTo(5), err: "no whole copy"},
		"not if the log above has one": {copied: 3, change: func(own *framev1.Pin) { own.Uploaded.EndOffset = 6 }, left: upTo(5), err: "no whole copy"},
		"not if the copy ends lower":   {copied: 3, change: func(own *framev1.Pin) { own.CopiedBelow = 4 }, left: upTo(5), err: "no whole copy"},
		"not without the leader's pin": {copied: 3, change: func(own *framev1.Pin) { own.CopiedBelow = 0 }, left: upTo(5), err: "upgrade its agent"},
		"not while a new leader copies": {
			copied: 3, left: upTo(5), err: "not complete yet",
			change: func(own *framev1.Pin) { own.LeaderEpoch, own.CopiedBelow, own.LacksCopySinceMs = 1, 0, new(int64(1)) },
		},
		"a former log above the copy fails the erasure": {
			copied: 3, left: []int64{3, 4}, err: "Kafka has lost",
			change: func(own *framev1.Pin) {
				own.LeaderEpoch, own.RecentEpochs = 1, []*framev1.EpochStart{{}, {Epoch: 1, StartOffset: 3}}
				own.HighWatermark, own.Uploaded.EndOffset = 3, 3
			},
		},
	}, func(t *testing.T, c test) {
		w := newWorld(t, true)
		w.HighWatermark = new(int64(5))
		w.PutFrame(nil, w.section(secret, 0, 2, 1), w.section(secret, 2, 3, 1))
		copied := w.putCopy(1, "COPY", c.copied)
		w.changePins(func(set *framev1.PinSet) {
			own := set.Partitions[0]
			own.CopiedBelow, own.HighWatermark, own.Uploaded = 3, 5, &framev1.UploadedRange{StartOffset: 3, EndOffset: 5}
			if c.change != nil {
				c.change(own)
			}
		})

		err := w.erase()

		if c.err == "" {
			require.NoError(t, err)
			require.Equal(t, upTo(5), w.readable(secret))
		} else {
			require.ErrorContains(t, err, c.err)
		}
		require.Equal(t, c.left, w.grep(secret))
		require.Equal(t, upTo(c.copied), w.grep(copied))
	})
}

// The new leader's segments begin elsewhere, so its copy may end lower.
func TestTheSectionsOfALaterLeaderStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, true)
		w.putCopy(1, "COPY", 3)
		w.changePins(func(set *framev1.PinSet) { set.Partitions[0].CopiedBelow = 3 })
		c := w.newCommand(unwrapped)
		c.afterRound = func(r Round) {
			if r.Number == 1 {
				w.Epochs = []*framev1.EpochStart{{}, {Epoch: 1, StartOffset: 3}}
				w.PutFrame(nil, w.record(secret, 2))
			}
		}
		require.NoError(t, c.run(t.Context()))
		require.Equal(t, []int64{2}, w.grep(secret))
	})
}

func TestFindSeesWhatNoReaderReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, true)
		find := func() bool {
			eraser, err := New(w.newCommand(unwrapped).Options)
			require.NoError(t, err)
			isFound, err := eraser.Find(t.Context())
			require.NoError(t, err)
			return isFound
		}
		w.PutFrame(nil, w.record(kept, 0))
		require.False(t, find())
		w.putCopy(1, "ORPHAN", 1)
		w.changePins(func(set *framev1.PinSet) { set.Partitions = set.Partitions[1:3] })
		require.NotContains(t, w.readTopics(), secret.id)
		require.True(t, find())
	})
}
