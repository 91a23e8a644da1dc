package archive

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/sim"
	"github.com/walbridge/walbridge/server/catalog/storedlog/storedlogtest"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/recordbatch"
	"github.com/walbridge/walbridge/server/segment/segmenttest"
)

var start = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)

// For random partition histories, archiving any subset of windows must not change the reconstructed logs.
func TestArchivingPreservesLogs(t *testing.T) {
	archived, merged := 0, 0
	all := sim.Run(t, sim.Size(20, 200), func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		fx := newFixture(t)
		histories := [3]*storedlogtest.History{}
		for i := range histories {
			histories[i] = storedlogtest.New(random)
		}
		windows := map[string]int{}
		var frames []frame.Section
		for n := range 20 + random.IntN(200) {
			h := random.IntN(3)
			before := len(histories[h].Sections)
			if histories[h].Step(); len(histories[h].Sections) > before {
				s := histories[h].Sections[before]
				frames = append(frames, section(byte(h+1), s, histories[h].Content[s.Leader]))
			}
			if len(frames) > 0 && random.IntN(4) == 0 {
				opened := start.Add(time.Duration(n) * 5 * time.Second)
				fx.put(7, opened, random.IntN(6), frames...)
				if random.IntN(5) == 0 { // A retry after a lost response.
					fx.put(7, opened, random.IntN(6), frames...)
				}
				windows[frame.WindowDir(cluster, broker, 7, opened)] += len(frames)
				frames = nil
			}
		}
		if len(frames) > 0 {
			fx.put(7, start, 3, frames...)
		}
		tiered := fx.open(unwrapped)
		a := fx.archiver(unwrapped)
		a.frameBytes = 100 + random.Int64N(5000)
		for window, sections := range windows {
			if random.IntN(2) == 0 {
				continue
			}
			require.NoError(t, a.Store(t.Context(), window))
			archived += sections
			for _, f := range fx.frames(tiered, window) {
				merged += len(f.Index.GetEntries())
			}
			if random.IntN(4) > 0 {
				fx.deleteZonal(tiered, window)
			}
		}
		logs, batches := fx.logs(tiered)
		for i, h := range histories {
			if len(h.Sections) == 0 {
				continue
			}
			topic := name(byte(i + 1))
			var want []recordbatch.Header
			for _, b := range h.Stored(logs[topic].Start) {
				header, _ := recordbatch.Parse(segmenttest.Batch(b.First, int32(b.Last-b.First+1), b.Epoch, int64(b.ID)))
				want = append(want, header)
			}
			if !slices.Equal(batches[topic], want) {
				t.Fatalf("%s from %d on:\n got %+v\nwant %+v", topic, logs[topic].Start, batches[topic], want)
			}
		}
	})
	t.Logf("%d sections became %d", archived, merged)
	if all && !testing.Short() && (archived < 500 || merged >= archived) {
		t.Error("insufficient simulation coverage")
	}
}
