package archive

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/integration/harness/sim"
	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/catalog/storedlog/storedlogtest"
	"github.com/walbridge/walbridge/server/frame"
)

// fact is that a leader, knowing what it knew, stored an offset.
type fact struct {
	leader string
	offset int64
}

func facts(sections []frame.Section) map[fact]bool {
	all := map[fact]bool{}
	for _, s := range sections {
		for o := s.Entry.GetBaseOffset(); o <= s.Entry.GetLastOffset(); o++ {
			all[fact{leader(s.Entry), o}] = true
		}
	}
	return all
}

// Of all that is stored, in whatever order and however often, the archive gets every fact. The oracle looks at single offsets.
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
		held, longest := Inventory{}, 100+random.Int64N(1000)
		for range 10 {
			var some []frame.Section
			for range random.IntN(2*len(stored) + 1) {
				some = append(some, stored[random.IntN(len(stored))])
			}
			missing, err := held.Missing(some, longest)
			if err != nil {
				t.Fatal(err)
			}
			for _, s := range missing {
				if b := slices.Concat(s.Chunks...); len(b) != int(s.Entry.Length) || backends.Checksum(b) != s.Entry.Crc32C {
					t.Fatalf("%d bytes are not those of %v", len(b), s.Entry)
				}
				held.Add(s.Entry)
			}
			archived = append(archived, missing...)
			if left, err := held.Missing(some, longest); err != nil || len(left) > 0 {
				t.Fatalf("%d sections are missing after all, %v", len(left), err)
			}
			want, got := facts(some), facts(archived)
			maps.DeleteFunc(want, func(f fact, _ bool) bool { return got[f] })
			if len(want) > 0 {
				t.Fatalf("the archive did not get %v", want)
			}
		}
	})
}

func TestSectionsInARowBecomeOne(t *testing.T) {
	leads := &storedlog.Leader{Epoch: 4, Epochs: []storedlog.Epoch{{Epoch: 1}, {Epoch: 4, Start: 6}}}
	made := func(first, last int64) frame.Section {
		epoch := int32(1)
		if first >= 6 {
			epoch = 4
		}
		return section(1, storedlog.Section{First: first, Last: last, Leader: leads}, []storedlogtest.Batch{{First: first, Last: last, Epoch: epoch, ID: 9}})
	}
	other := made(2, 3)
	other.Entry.Partition = 1
	row := []frame.Section{made(8, 9), made(4, 5), other, made(6, 7), made(0, 1), made(10, 13), made(2, 3), made(2, 3)}
	show := func(sections []frame.Section) (ranges []storedlog.Range) {
		for _, s := range sections {
			ranges = append(ranges, offsets(s.Entry))
		}
		return ranges
	}
	got, err := Inventory{}.Missing(row, 1000)
	if want := []storedlog.Range{{First: 0, Last: 5}, {First: 6, Last: 13}, {First: 2, Last: 3}}; err != nil || !slices.Equal(show(got), want) {
		t.Errorf("got %v, %v; want %v", show(got), err, want)
	}
	if !bytes.Equal(slices.Concat(got[0].Chunks...), slices.Concat(row[4].Chunks[0], row[6].Chunks[0], row[1].Chunks[0])) {
		t.Error("the batches are not in order")
	}
	wrong := made(2, 3)
	wrong.Entry.Crc32C++
	if _, err := (Inventory{}).Missing(append(row, wrong), 1000); err == nil || !strings.Contains(err.Error(), "2 to 3 of topic-1-0 are stored twice") {
		t.Errorf("two different sections: %v", err)
	}
}
