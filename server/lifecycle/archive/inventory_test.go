package archive

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/integration/harness/sim"
	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/catalog/storedlog/storedlogtest"
	"github.com/walbridge/walbridge/server/frame"
)

// storedOffset is an offset together with the state of the leader that uploaded it.
type storedOffset struct {
	leader string
	offset int64
}

func storedOffsets(sections []frame.Section) map[storedOffset]bool {
	all := map[storedOffset]bool{}
	for _, s := range sections {
		for o := s.Entry.GetBaseOffset(); o <= s.Entry.GetLastOffset(); o++ {
			all[storedOffset{leaderKey(s.Entry), o}] = true
		}
	}
	return all
}

// Every offset must be archived, regardless of order and duplicates. The oracle tracks individual offsets.
func TestMissing(t *testing.T) {
	sim.Run(t, sim.Size(20, 100), func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		h := storedlogtest.New(random)
		for range 100 {
			h.Step()
		}
		var stored, archived []frame.Section
		for _, s := range h.Sections {
			stored = append(stored, section(1, s, h.Content[s.Leader]))
		}
		inventory, maxBytes := Inventory{}, 100+random.Int64N(1000)
		for range 10 {
			var sample []frame.Section
			for range random.IntN(2*len(stored) + 1) {
				sample = append(sample, stored[random.IntN(len(stored))])
			}
			missing, err := inventory.Missing(sample, maxBytes)
			require.NoError(t, err)
			for _, s := range missing {
				if b := slices.Concat(s.Chunks...); len(b) != int(s.Entry.Length) || backends.Checksum(b) != s.Entry.Crc32C {
					t.Fatalf("%d bytes are not those of %v", len(b), s.Entry)
				}
				inventory.Add(s.Entry)
			}
			archived = append(archived, missing...)
			if left, err := inventory.Missing(sample, maxBytes); err != nil || len(left) > 0 {
				t.Fatalf("%d sections are still missing, %v", len(left), err)
			}
			want, got := storedOffsets(sample), storedOffsets(archived)
			maps.DeleteFunc(want, func(f storedOffset, _ bool) bool { return got[f] })
			if len(want) > 0 {
				t.Fatalf("the archive did not get %v", want)
			}
		}
	})
}

func TestMissingMergesConsecutiveSections(t *testing.T) {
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
	other.Entry.Partition = 1
	sections := []frame.Section{
		newSection(8, 9), newSection(4, 5), other, newSection(6, 7), newSection(0, 1), newSection(10, 13),
		newSection(2, 3), newSection(2, 3),
	}
	show := func(sections []frame.Section) (ranges []storedlog.Range) {
		for _, s := range sections {
			ranges = append(ranges, offsets(s.Entry))
		}
		return ranges
	}
	got, err := Inventory{}.Missing(sections, 1000)
	if want := []storedlog.Range{{First: 0, Last: 5}, {First: 6, Last: 13}, {First: 2, Last: 3}}; err != nil ||
		!slices.Equal(show(got), want) {
		t.Errorf("got %v, %v; want %v", show(got), err, want)
	}
	if !bytes.Equal(slices.Concat(got[0].Chunks...), slices.Concat(sections[4].Chunks[0], sections[6].Chunks[0], sections[1].Chunks[0])) {
		t.Error("the batches are not in order")
	}
	wrong := newSection(2, 3)
	wrong.Chunks[0][len(wrong.Chunks[0])-1]++ // The entries have the same length and checksum.
	if _, err := (Inventory{}).Missing(append(sections, wrong), 1000); err == nil ||
		!strings.Contains(err.Error(), "2 to 3 of topic-1-0 are stored twice") {
		t.Errorf("two different sections: %v", err)
	}
}
