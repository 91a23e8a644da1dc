package catalog

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/recordbatch"
	"github.com/walbridge/walbridge/server/wal/catalog/storedlog"
)

// Limits on one step of ReadBatches, unless a single window is larger. A section takes about 100 bytes of memory.
const maxStepSections, maxStepWindows = 100_000, 64

// Selection is a range of offsets of a log. Batches are never split.
type Selection struct {
	Log *Log
	storedlog.Range
}

// Chunk holds the record batches of a range of offsets, or the reason why they are unreadable.
type Chunk struct {
	storedlog.Range
	Batches []byte
	// Lost wraps backends.ErrChecksum if all replicas are corrupt or two sections conflict, and backends.ErrNotFound or
	// backends.ErrRange if no quorum has the sections.
	Lost error
	// Durable reports whether a quorum had any of the lost offsets. If not, they may never have been acknowledged.
	Durable bool
}

// ReadBatches passes the stored offsets of each selection to yield in order, and stops if yield fails. i is the index
// of the selection. Calls are sequential, and Batches is valid only during the call. If a section is unreadable, its
// records are taken from duplicates. Offsets that were never stored are skipped.
//
// It reads the indexes of only the windows that contain selected offsets, a few at a time. Partitions share windows and
// objects, so one call for all of them is much cheaper than one for each.
func ReadBatches(ctx context.Context, store Store, selections []Selection, yield func(i int, c Chunk) error) error {
	cursors := make([]*cursor, len(selections))
	for i, s := range selections {
		cursors[i] = newCursor(s, func(c Chunk) error { return yield(i, c) })
	}
	for slices.ContainsFunc(cursors, func(c *cursor) bool { return c.First <= c.Last }) {
		if err := scanStep(ctx, store, cursors); err != nil {
			return err
		}
		if err := readStep(ctx, store, cursors); err != nil {
			return err
		}
	}
	return nil
}

// cursor is the read state of a selection. First advances.
type cursor struct {
	Selection
	yield func(Chunk) error
	// spans have not been scanned yet. sections were found by the scans, and have not been read yet.
	spans    []span
	sections []storedlog.Section
	// failures explains unreadable offsets.
	failures  []Chunk
	rescanned map[string]bool // by window
}

func newCursor(s Selection, yield func(Chunk) error) *cursor {
	c := &cursor{Selection: s, yield: yield, rescanned: map[string]bool{}}
	end := int64(-1)
	if n := len(s.Log.Parts); n > 0 {
		end = s.Log.Parts[n-1].Last
	}
	c.Last = min(c.Last, end)
	for _, candidate := range s.Log.spans {
		if _, ok := candidate.Intersect(c.Range); ok {
			c.spans = append(c.spans, candidate)
		}
	}
	return c
}

// scannedTo returns the last offset up to which all sections are known.
func (c *cursor) scannedTo() int64 {
	if len(c.spans) == 0 {
		return c.Last
	}
	return min(c.Last, c.spans[0].First-1)
}

// scanRequest selects the sections of a window that a cursor needs.
type scanRequest struct {
	cursor  *cursor
	offsets storedlog.Range
}

// planStep removes the next spans from the cursors and groups them by window. Taking the windows in storage order
// advances all cursors at a similar pace.
func planStep(cursors []*cursor) map[string]map[Partition][]scanRequest {
	windows := map[string]map[Partition][]scanRequest{}
	for sections := int64(0); sections < maxStepSections && len(windows) < maxStepWindows; {
		window := ""
		for _, c := range cursors {
			if len(c.spans) > 0 && (window == "" || c.spans[0].window < window) {
				window = c.spans[0].window
			}
		}
		if window == "" {
			break
		}
		if windows[window] == nil {
			windows[window] = map[Partition][]scanRequest{}
		}
		for _, c := range cursors {
			for p := c.Log.Partition; len(c.spans) > 0 && c.spans[0].window == window; c.spans = c.spans[1:] {
				offsets, _ := c.spans[0].Intersect(c.Range)
				windows[window][p] = append(windows[window][p], scanRequest{c, offsets})
				sections += c.spans[0].sections
			}
		}
	}
	return windows
}

// scanStep finds the sections of the next spans.
func scanStep(ctx context.Context, store Store, cursors []*cursor) error {
	var mu sync.Mutex // guards the cursors
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for dir, requests := range planStep(cursors) {
		group.Go(func() error {
			w, err := ListWindow(ctx, store, dir)
			if err != nil {
				return err
			}
			problems, _, err := w.scan(ctx, store, func(o backends.Object, f frame.Scanned) error {
				mu.Lock()
				defer mu.Unlock()
				for _, e := range f.Index.GetEntries() {
					for _, r := range requests[PartitionOf(e)] {
						if e.GetRestorable() && e.GetLeaderEpoch() <= r.cursor.Log.Newest.Leader.Epoch &&
							e.GetBaseOffset() <= r.offsets.Last && e.GetLastOffset() >= r.offsets.First {
							r.cursor.sections = storedlog.Append(r.cursor.sections, e, o.Name, f.Position)
						}
					}
				}
				return nil
			})
			if len(problems) > 0 {
				mu.Lock()
				defer mu.Unlock()
				for _, partition := range requests {
					for _, r := range partition {
						r.cursor.fail(r.offsets, fmt.Errorf("%w: %s", backends.ErrChecksum, problems[0].Error))
					}
				}
			}
			return err
		})
	}
	return group.Wait()
}

// readStep advances the cursors over the offsets whose sections are known.
func readStep(ctx context.Context, store Store, cursors []*cursor) error {
	for failed := []bool{true}; slices.Contains(failed, true); {
		parts := make([][]storedlog.Part, len(cursors))
		for i, c := range cursors {
			parts[i] = c.nextParts()
		}
		failed = make([]bool, len(cursors))
		err := readParts(ctx, store, parts, func(p partData) error {
			switch {
			case failed[p.log]: // The next round looks for duplicates first.
			case IsLost(p.err):
				failed[p.log] = true
				cursors[p.log].drop(*p.Section, p.err)
			case p.err != nil:
				return p.err
			default:
				return cursors[p.log].yieldPart(p)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	for _, c := range cursors {
		if err := c.skipTo(c.scannedTo() + 1); err != nil {
			return err
		}
	}
	return nil
}

// nextParts returns the unread parts that no unscanned section can precede.
func (c *cursor) nextParts() (parts []storedlog.Part) {
	c.sections = slices.DeleteFunc(c.sections, func(s storedlog.Section) bool { return s.Last < c.First })
	log := c.Log.With(c.sections)
	for _, s := range log.Conflicting {
		c.fail(storedlog.Range{First: s.First, Last: s.Last},
			fmt.Errorf("%s: %w: stored twice with different bytes", s.Object, backends.ErrChecksum))
	}
	for _, p := range log.Parts {
		if p.First, p.Last = max(p.First, c.First), min(p.Last, c.Last); p.First <= min(p.Last, c.scannedTo()) {
			parts = append(parts, p)
		}
	}
	return parts
}

func (c *cursor) fail(offsets storedlog.Range, err error) {
	c.failures = append(c.failures, Chunk{Range: offsets, Lost: err})
}

// drop discards an unreadable section. If its object is gone, the window may have been compacted and is scanned again.
func (c *cursor) drop(s storedlog.Section, err error) {
	window := path.Dir(s.Object)
	if !errors.Is(err, backends.ErrNotFound) || c.rescanned[window] {
		c.fail(storedlog.Range{First: s.First, Last: s.Last}, fmt.Errorf("%s: %w", s.Object, err))
		c.sections = storedlog.Without(c.sections, s)
		return
	}
	rescan := span{Range: storedlog.Range{First: c.First}, window: window}
	c.sections = slices.DeleteFunc(slices.Clone(c.sections), func(o storedlog.Section) bool {
		if path.Dir(o.Object) != window {
			return false
		}
		rescan.Last = max(rescan.Last, o.Last)
		return true
	})
	c.spans, c.rescanned[window] = slices.Insert(c.spans, 0, rescan), true
}

func (c *cursor) yieldPart(p partData) error {
	if err := c.skipTo(p.First); err != nil || c.First > p.Last {
		return err
	}
	offsets := storedlog.Range{First: c.First, Last: p.Last}
	batches, last := selectBatches(p.bytes, offsets)
	c.First = max(p.Last, last) + 1
	return c.yield(Chunk{Range: offsets, Batches: batches})
}

// skipTo advances the cursor to next, and reports the stored offsets before it as lost.
func (c *cursor) skipTo(next int64) error {
	if next <= c.First {
		return nil
	}
	skipped := storedlog.Range{First: c.First, Last: next - 1}
	c.First = next
	for _, stored := range c.Log.Stored() {
		lost, ok := stored.Intersect(skipped)
		if !ok {
			continue
		}
		chunk := Chunk{Range: lost, Lost: fmt.Errorf("%w in any reachable bucket", backends.ErrNotFound)}
		for _, f := range c.failures {
			if _, ok := f.Intersect(lost); ok {
				chunk.Lost = f.Lost
			}
		}
		chunk.Durable = !slices.Equal(c.Log.Durable().Gaps(lost), storedlog.Ranges{lost})
		if err := c.yield(chunk); err != nil {
			return err
		}
	}
	return nil
}

// selectBatches returns the batches of a section that overlap the offsets, and their last offset.
func selectBatches(section []byte, offsets storedlog.Range) (batches []byte, last int64) {
	start, end := 0, 0
	for batch, h := range recordbatch.All(section) {
		if h.BaseOffset > offsets.Last {
			break
		}
		if end, last = end+len(batch), h.LastOffset; last < offsets.First {
			start = end
		}
	}
	return section[start:end], last
}
