package catalog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/frame"
)

// WindowListing is the listing of a window's directory. It omits objects that are neither data objects nor summaries.
type WindowListing struct {
	Dir string
	// Objects are the data objects, sorted by name, that is, oldest first. frame.ParseName accepts every name.
	Objects []backends.Object
	// Summaries are the summary objects, including those that describe an earlier content of the window.
	Summaries []backends.Object
}

// ListWindow lists a window's directory. It omits the empty data objects in the archive. Such an object may be a copy that another
// daemon is about to write and rely on, so GC must never delete it.
func ListWindow(ctx context.Context, b backends.Bucket, dir string) (*WindowListing, error) {
	w := &WindowListing{Dir: dir}
	for o, err := range backends.ListBounded(ctx, b, dir) {
		if err != nil {
			return nil, err
		}
		isUnwritten := o.IsArchived && o.Size == 0
		if frame.IsSummary(o.Name) {
			w.Summaries = append(w.Summaries, o)
		} else if frame.IsWindowObject(o.Name) && !isUnwritten {
			w.Objects = append(w.Objects, o)
		}
	}
	slices.SortFunc(w.Objects, compareNames)
	// A listing can return the same name more than once.
	w.Objects = slices.CompactFunc(w.Objects, func(x, y backends.Object) bool { return x.Name == y.Name })
	return w, nil
}

func compareNames(x, y backends.Object) int { return strings.Compare(x.Name, y.Name) }

// Names returns the names of the data objects and summaries.
func (w *WindowListing) Names() (names []string) {
	for _, o := range slices.Concat(w.Objects, w.Summaries) {
		names = append(names, o.Name)
	}
	return names
}

// Bytes returns the total size of the data objects.
func (w *WindowListing) Bytes() (bytes int64) {
	for _, o := range w.Objects {
		bytes += o.Size
	}
	return bytes
}

// scanResult is the outcome of a scan of a window.
type scanResult struct {
	// problems lists the corrupt objects.
	problems []Problem
	// isUnchanged reports whether the scan covered exactly the objects of the original listing.
	isUnchanged bool
	// hasDeleted reports whether an object was deleted between a listing and its scan.
	hasDeleted bool
}

// ScanAll calls visit with the index of every frame in the window, including the objects that are added meanwhile. The calls are
// serialized. It reports whether the window still has exactly the listed objects.
//
// It fails unless it has read every object: with backends.ErrChecksum if one is corrupt or needs a newer reader, and with
// backends.ErrNotFound if one was deleted.
func (w *WindowListing) ScanAll(ctx context.Context, store Store, visit func(backends.Object, frame.Scanned) error) (isUnchanged bool, _ error) {
	result, err := w.scan(ctx, store, visit)
	switch {
	case err != nil:
		return false, err
	case len(result.problems) > 0:
		return false, fmt.Errorf("%w: the content of an object is unknown: %s", backends.ErrChecksum, result.problems[0].Error)
	case result.hasDeleted:
		return false, fmt.Errorf("%w: it was deleted during the scan", backends.ErrNotFound)
	}
	return result.isUnchanged, nil
}

// scan calls visit with the index of every frame in the window. The calls are serialized. Corruption is reported in the
// result, and is not an error.
//
// A rewrite writes new objects and then deletes the old objects, so a concurrent listing can miss both. The window is
// therefore listed again after the scan, and whenever a listed object turns out to be deleted.
func (w *WindowListing) scan(
	ctx context.Context, store Store, visit func(backends.Object, frame.Scanned) error,
) (scanResult, error) {
	s := &windowScan{store: store, visit: visit, visited: map[string]bool{}}
	return s.run(ctx, w)
}

// run is WindowListing.scan. It omits the objects that s has already visited.
func (s *windowScan) run(ctx context.Context, w *WindowListing) (scanResult, error) {
	if err := s.scanNew(ctx, w.Objects); err != nil {
		return scanResult{}, err
	}
	for {
		deletedBefore := s.deleted
		latest, err := ListWindow(ctx, s.store, w.Dir)
		if err != nil {
			return scanResult{}, err
		}
		if err := s.scanNew(ctx, latest.Objects); err != nil {
			return scanResult{}, err
		}
		if s.deleted == deletedBefore {
			// Equal summary names mean that the listings have the same names and sizes.
			isUnchanged := s.deleted == 0 && latest.SummaryName() == w.SummaryName()
			return scanResult{problems: s.problems, isUnchanged: isUnchanged, hasDeleted: s.deleted > 0}, nil
		}
	}
}

// windowScan is the state of one call to WindowListing.scan.
type windowScan struct {
	store Store
	// visited is the set of object names whose scan has started.
	visited map[string]bool
	// memory, unless it is nil, is shared with the scans of other windows. Each object takes indexBytes of it.
	memory     *indexBudget
	indexBytes int64

	// mu serializes the calls to visit, and guards the fields after it.
	mu       sync.Mutex
	visit    func(backends.Object, frame.Scanned) error
	problems []Problem
	// deleted counts the objects that were deleted after they were listed.
	deleted int
}

// scanNew scans the objects that have not been visited.
func (s *windowScan) scanNew(ctx context.Context, objects []backends.Object) error {
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(objectConcurrency)
	for _, o := range objects {
		if s.visited[o.Name] || groupCtx.Err() != nil {
			continue
		}
		s.visited[o.Name] = true
		group.Go(func() error {
			err := s.scanObject(groupCtx, o)
			s.mu.Lock()
			defer s.mu.Unlock()
			switch {
			case errors.Is(err, backends.ErrNotFound):
				s.deleted++
			case errors.Is(err, backends.ErrChecksum), errors.Is(err, frame.ErrVersion):
				s.problems = append(s.problems, Problem{o.Name, err.Error()})
			case err != nil:
				return err
			}
			return nil
		})
	}
	return errors.Join(group.Wait(), ctx.Err())
}

// scanObject visits the frames of an object. A frame whose index contradicts the object's name counts as corrupt.
func (s *windowScan) scanObject(ctx context.Context, o backends.Object) error {
	if s.memory != nil {
		release, err := s.memory.reserve(ctx, min(o.Size, s.indexBytes))
		if err != nil {
			return err
		}
		defer release()
	}
	cluster, id, _ := frame.ParseName(o.Name)
	for f, err := range Frames(ctx, s.store, o, frame.IndexOnly) {
		if err != nil {
			return err
		}
		index := f.Index
		if index.GetClusterId() != cluster || index.GetBrokerId() != id.Broker || index.GetIncarnation() != id.Incarnation {
			return fmt.Errorf("%w: frame at %d belongs to broker %d, incarnation %d, cluster %s", backends.ErrChecksum,
				f.Position, index.GetBrokerId(), index.GetIncarnation(), index.GetClusterId())
		}
		s.mu.Lock()
		err := s.visit(o, f)
		s.mu.Unlock()
		if err != nil {
			return err
		}
	}
	return nil
}
