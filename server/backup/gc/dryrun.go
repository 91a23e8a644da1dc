package gc

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/walbridge/walbridge/server/format/frame"
)

// Totals estimates how much of the backup has expired, from the last inspection of each of its windows.
type Totals struct {
	// Windows counts all windows, and Uninspected the old ones that the bytes do not include yet.
	Windows, Uninspected int
	// BytesToDelete counts the expired bytes. BytesToRewrite counts the other bytes of the windows that have expired ones.
	BytesToDelete, BytesToRewrite int64
}

// Decision explains why a window still exists.
type Decision struct {
	frame.Window
	Reason string
}

// DryRun describes the state after the last pass, and changes nothing. It returns the decisions by broker and oldest first.
// It waits only for the first pass, and fails if GC is halted.
func (c *Collector) DryRun(ctx context.Context) (Totals, iter.Seq[Decision], error) {
	s := c.snapshot.Load()
	if s.picker.now.IsZero() {
		select {
		case <-s.replaced:
			s = c.snapshot.Load()
		case <-ctx.Done():
			return Totals{}, nil, ctx.Err()
		}
	}
	if s.haltErr != nil {
		return Totals{}, nil, s.haltErr
	}

	windows := slices.DeleteFunc(slices.Clone(s.windows), func(w *windowFacts) bool { return w.content.isEmpty })
	slices.SortFunc(windows, func(a, b *windowFacts) int { return a.Compare(b.Window) })
	decisions := func(yield func(Decision) bool) {
		for _, w := range windows {
			if !yield(Decision{Window: w.Window, Reason: s.picker.explain(w)}) {
				return
			}
		}
	}
	return s.picker.totals(windows), decisions, nil
}

func (p picker) totals(windows []*windowFacts) Totals {
	totals := Totals{Windows: len(windows)}
	for _, w := range windows {
		switch {
		case !w.isOld(p.now):
		case w.content.readAt.IsZero():
			totals.Uninspected++
		case w.content.expiredBytes > 0:
			totals.BytesToDelete += w.content.expiredBytes
			totals.BytesToRewrite += w.content.pinnedBytes
		}
	}
	return totals
}

// WithinRetention is the reason of a window that is too young to be deleted.
const WithinRetention = "within retention"

// explain returns the reason why a window of the backup still exists.
func (p picker) explain(w *windowFacts) string {
	j, isDue := p.scheduledJob(w)
	switch {
	case w.closesAt.Equal(never):
		return "written by a newer daemon incarnation"
	case w.failure != nil && w.failure.corruption != nil:
		return w.failure.corruption.Error()
	case w.failure != nil:
		return "the last attempt to collect it has failed; walbridge status has the error"
	case !w.isOld(p.now):
		return WithinRetention
	case isDue || !w.content.watched.isSet():
		return "due: " + j.reason
	case p.pins == nil:
		return "the retention pins are unknown or not confirmed"
	}
	source := w.content.watched.source.Value()
	offset := w.content.watched.lastOffset
	if p.pins.Latest.Retains(source.entry(offset)) {
		return fmt.Sprintf("pinned: the log of %s may still have offset %d", source.partition, offset)
	}
	return fmt.Sprintf("within retention: Kafka has recently deleted offset %d of %s", offset, source.partition)
}
