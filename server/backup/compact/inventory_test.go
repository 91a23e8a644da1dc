package compact

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/internal/sim"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog/storedlogtest"
	"github.com/walbridge/walbridge/server/format/frame"
)

// storedOffset is an offset together with the state of the leader that uploaded it.
type storedOffset struct {
	leader leaderKey
	offset int64
}

func storedOffsets(sections []frame.Section) map[storedOffset]bool {
	all := map[storedOffset]bool{}
	for _, s := range sections {
		for o := s.Entry.GetBaseOffset(); o <= s.Entry.GetLastOffset(); o++ {
			all[storedOffset{leaderKeyOf(s.Entry), o}] = true
		}
	}
	return all
}

// Every offset must be copied, regardless of order and duplicates. The oracle tracks individual offsets.
func TestMerge(t *testing.T) {
	sim.Run(t, sim.Size(20, 100), func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		h := storedlogtest.New(random)
		for range 100 {
			h.Step()
		}
		var stored, copied []frame.Section
		for _, s := range h.Sections {
			stored = append(stored, section(1, s, h.Content[s.Leader]))
		}
		inv := inventory{}
		for range 10 {
			var sample []frame.Section
			for range random.IntN(2*len(stored) + 1) {
				sample = append(sample, stored[random.IntN(len(stored))])
			}
			merged, err := inv.merge(sample)
			require.NoError(t, err)
			unrecorded, err := inv.merge(sample)
			require.NoError(t, err)
			require.Len(t, unrecorded, len(merged), "sections that wait for a later frame are no duplicates")
			for _, s := range merged {
				inv.add(leaderKeyOf(s.Entry), s.Entry)
				require.Len(t, slices.Concat(s.Chunks...), int(s.Entry.Length))
				require.Equal(t, s.Entry.Crc32C, backends.Checksum(slices.Concat(s.Chunks...)))
			}
			copied = append(copied, merged...)
			require.Subset(t, storedOffsets(copied), storedOffsets(sample))
			again, err := inv.merge(sample)
			require.NoError(t, err)
			require.Empty(t, again)
		}
	})
}

func TestMergeConsecutiveSections(t *testing.T) {
	leader := &storedlog.Leader{Epoch: 4, Epochs: []storedlog.Epoch{{Epoch: 1}, {Epoch: 4, Start: 6}}}
	newSection := func(first, last int64) frame.Section {
		epoch := int32(1)
		if first >= 6 {
			epoch = 4
		}
		return section(1, storedlog.Section{First: first, Last: last, Leader: leader},
			[]storedlogtest.Batch{{First: first, Last: last, Epoch: epoch, ID: 9}})
	}
	other := newSection(2, 3)
	other.Entry.Partition = 2
	sections := []frame.Section{
		newSection(8, 9), newSection(4, 5), other, newSection(6, 7), newSection(0, 1), newSection(10, 13),
		newSection(2, 3), newSection(2, 3),
	}
	for i, s := range sections {
		s.Entry.HighWatermark = new(int64(i))
	}
	got, err := inventory{}.merge(sections)
	require.NoError(t, err)
	var ranges []storedlog.Range
	for _, s := range got {
		ranges = append(ranges, offsets(s.Entry))
	}
	require.Equal(t, []storedlog.Range{{First: 0, Last: 5}, {First: 6, Last: 13}, {First: 2, Last: 3}}, ranges)
	require.Equal(t, slices.Concat(sections[4].Chunks, sections[6].Chunks, sections[1].Chunks), got[0].Chunks)
	require.EqualValues(t, 5, got[1].Entry.GetHighWatermark())
	require.EqualValues(t, 7, got[0].Entry.GetHighWatermark(), "the highest one is that of a duplicate")

	wrong := newSection(2, 3)
	wrong.Chunks[0][len(wrong.Chunks[0])-1]++ // The entries have the same length and checksum.
	_, err = inventory{}.merge(append(sections, wrong))
	require.ErrorContains(t, err, "2 to 3 of orders-1 are stored twice")
}
