package storedlog_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/walbridge/walbridge/integration/harness/sim"
	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/catalog/storedlog/storedlogtest"
)

// What Of makes of the sections is what the last leader had, as far as it was stored. The oracle looks at the batches
// themselves, not at epochs.
func TestRandomHistories(t *testing.T) {
	complete, gaps, truncated := 0, 0, 0
	all := sim.Run(t, 3000, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		h := storedlogtest.New(random)
		for range 10 + random.IntN(150) {
			h.Step()
		}
		if len(h.Sections) == 0 {
			return
		}
		real := h.Last()
		log := storedlog.Build(slices.Clone(h.Sections))
		var got []storedlogtest.Batch
		for _, p := range log.Parts {
			for _, b := range h.Content[p.Section.Leader] {
				switch {
				case b.Last < p.First || b.First > p.Last:
				case b.Last >= log.Start:
					got = append(got, b)
				case !slices.Contains(real, b):
					t.Fatalf("%+v was never in the log %+v", b, real)
				}
			}
		}
		want := h.Stored(log.Start)
		if !slices.Equal(got, want) || len(log.Conflicting) > 0 {
			t.Fatalf("the log from %d on\n got %+v\nwant %+v\nfrom %+v", log.Start, got, want, log)
		}
		switch {
		case len(log.Stored()) > 1:
			gaps++
		case len(want) > 3:
			complete++
		}
		for _, of := range h.Content {
			if !slices.Contains(real, of[0]) {
				truncated++
				break
			}
		}
	})
	t.Logf("%d complete, %d with gaps, %d with truncated batches", complete, gaps, truncated)
	if all && (complete < 100 || gaps < 100 || truncated < 100) {
		t.Error("the histories are too tame")
	}
}
