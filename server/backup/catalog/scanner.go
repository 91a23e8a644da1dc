package catalog

import (
	"context"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/frame"
)

// Scanner reads the frame indexes of the windows that [Log.Spans] names. Concurrent scans share one limit on their memory.
type Scanner struct {
	store  Store
	memory *indexBudget
}

// NewScanner returns a Scanner for the store that was indexed.
func NewScanner(store Store) *Scanner { return &Scanner{store: store, memory: newIndexBudget()} }

// Scan calls visit with the frames of a window, and returns its corrupt objects. The calls are serialized.
//
// It reports whether the window still has the objects that its indexed summary has described. If so, it omits the objects whose bits
// are set in absentFrom. For a window that was not indexed, set only indexed.Dir.
func (s *Scanner) Scan(
	ctx context.Context, indexed IndexedWindow, absentFrom uint64, visit func(backends.Object, frame.Scanned),
) (isUnchanged bool, _ []Problem, _ error) {
	store := TierOf(s.store, indexed.isArchived)
	w, err := ListWindow(ctx, store, indexed.Dir)
	if err != nil {
		return false, nil, err
	}
	// Both an object's index and the window's summary have about one entry for each partition.
	scan := &windowScan{store: store, visited: map[string]bool{}, memory: s.memory, indexBytes: max(w.summaryBytes(), indexScanReadAhead)}
	scan.visit = func(o backends.Object, f frame.Scanned) error {
		visit(o, f)
		return nil
	}
	if w.hash() == indexed.listing {
		if err := scan.scanNew(ctx, withoutAbsent(w.Objects, absentFrom)); err != nil {
			return false, nil, err
		}
		if scan.deleted == 0 && len(scan.problems) == 0 {
			return true, nil, nil
		}
	}
	result, err := scan.run(ctx, w)
	return false, result.problems, err
}

// withoutAbsent returns the objects of a window's listing whose bits are clear.
func withoutAbsent(objects []backends.Object, absentFrom uint64) (needed []backends.Object) {
	for position, o := range objects {
		if absentFrom&objectBit(position) == 0 {
			needed = append(needed, o)
		}
	}
	return needed
}
