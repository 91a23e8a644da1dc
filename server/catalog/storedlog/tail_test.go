package storedlog_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/walbridge/walbridge/integration/harness/sim"
	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/catalog/storedlog/storedlogtest"
)

// A log that was cut off somewhere gets back what the last leader had, as far as it was stored. The oracle looks at the batches
// themselves, not at epochs.
func TestTailOfRandomHistories(t *testing.T) {
	longer, truncated, later := 0, 0, 0
	all := sim.Run(t, 3000, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		h := storedlogtest.New(random)
		for range 10 + random.IntN(150) {
			h.Step()
		}
		if len(h.Sections) == 0 {
			return
		}
		log := storedlog.Build(slices.Clone(h.Sections))
		for i := range 3 {
			local, lineage, logStart := h.Replica(i)
			start := max(logStart, log.Start)
			// What was deleted says nothing.
			deleted := func(b storedlogtest.Batch) bool { return b.Last < start }
			real, stored := slices.DeleteFunc(slices.Clone(h.Last()), deleted), h.Stored(start)
			local = local[:random.IntN(len(local)+1)]
			end := int64(0)
			if len(local) > 0 {
				end = local[len(local)-1].Last + 1
			}
			if end < logStart {
				continue // Kafka never cuts a log off before its start.
			}
			lineage = slices.DeleteFunc(slices.Clone(lineage), func(e storedlog.Epoch) bool { return e.Start >= end })
			from, parts, same := log.Tail(lineage, end)
			common := slices.ContainsFunc(lineage, func(e storedlog.Epoch) bool {
				return slices.ContainsFunc(log.Epochs, func(o storedlog.Epoch) bool { return o.Epoch == e.Epoch })
			})
			if len(lineage) > 0 && (!common || local[len(local)-1].Epoch > log.Epochs[len(log.Epochs)-1].Epoch) {
				if later++; from != end || parts != nil || same {
					t.Fatalf("a log with later records, or others, is changed from %d on, by %+v", from, parts)
				}
				continue
			}
			if !same {
				t.Fatalf("%+v is said to have later records than %+v, or others", local, log)
			}
			now := slices.DeleteFunc(slices.Clone(local), func(b storedlogtest.Batch) bool { return b.Last >= from })
			if len(now) < len(local) {
				truncated++
			}
			for _, p := range parts {
				for _, b := range h.Content[p.Section.Leader] {
					if b.Last >= p.First && b.First <= p.Last {
						now = append(now, b)
					}
				}
			}
			if len(now) > len(local) {
				longer++
			}
			now = slices.DeleteFunc(now, deleted)
			if len(now) > len(real) || !slices.Equal(now, real[:len(now)]) {
				t.Fatalf("%+v with the tail from %d on, %+v, is %+v, which is not the last leader's %+v", local, from, parts, now, real)
			}
			if from >= logStart && len(now) < len(real) && slices.Contains(stored, real[len(now)]) {
				t.Fatalf("%+v with the tail from %d on lacks %+v, which is stored: %+v", local, from, real[len(now)], log)
			}
		}
	})
	t.Logf("%d became longer, %d were truncated, %d have later records", longer, truncated, later)
	if all && (longer < 100 || truncated < 100 || later < 100) {
		t.Error("the histories are too tame")
	}
}
