package archive

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/walbridge/walbridge/integration/harness/sim"
	"github.com/walbridge/walbridge/server/catalog/storedlog/storedlogtest"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/recordbatch"
	"github.com/walbridge/walbridge/server/segment/segmenttest"
)

var began = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)

// Whatever happened to partitions, their restored logs are the last leaders', with some minutes in the archive and the others in the
// zones. The oracle is that of package storedlog.
func TestTheLogIsTheSameFromTheArchive(t *testing.T) {
	archived, joined := 0, 0
	all := sim.Run(t, sim.Size(20, 200), func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		r := newRig(t)
		histories := [3]*storedlogtest.History{}
		for i := range histories {
			histories[i] = storedlogtest.New(random)
		}
		minutes := map[string]int{}
		var frames []frame.Section
		for n := range 20 + random.IntN(200) {
			h := random.IntN(3)
			before := len(histories[h].Sections)
			if histories[h].Step(); len(histories[h].Sections) > before {
				s := histories[h].Sections[before]
				frames = append(frames, section(byte(h+1), s, histories[h].Content[s.Leader]))
			}
			if len(frames) > 0 && random.IntN(4) == 0 {
				opened := began.Add(time.Duration(n) * 5 * time.Second)
				r.put(7, opened, random.IntN(6), frames...)
				if random.IntN(5) == 0 { // The answer was lost, so it was sent again.
					r.put(7, opened, random.IntN(6), frames...)
				}
				minutes[frame.WindowDir(cluster, broker, 7, opened)] += len(frames)
				frames = nil
			}
		}
		if len(frames) > 0 {
			r.put(7, began, 3, frames...)
		}
		both := r.open(bare)
		a := r.archiver(bare)
		a.frameBytes = 100 + random.Int64N(5000)
		for minute, sections := range minutes {
			if random.IntN(2) == 0 {
				continue
			}
			if err := a.Store(t.Context(), minute); err != nil {
				t.Fatal(err)
			}
			archived += sections
			for _, f := range r.frames(both, minute) {
				joined += len(f.Index.GetEntries())
			}
			if random.IntN(4) > 0 {
				r.empty(both, minute)
			}
		}
		logs, batches := r.logs(both)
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
	t.Logf("%d sections became %d", archived, joined)
	if all && !testing.Short() && (archived < 500 || joined >= archived) {
		t.Error("the archive has too little to do")
	}
}
