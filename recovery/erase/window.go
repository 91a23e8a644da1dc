package erase

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/compact"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/recordbatch"
	"github.com/walbridge/walbridge/server/write/deleter"
)

const (
	// writeTimeout bounds the deletes and the summary that follow a copy, and the writes of the markers.
	writeTimeout = 5 * time.Minute
	// cleanupTimeout bounds the deletion of a failed copy, which also follows an interruption.
	cleanupTimeout = 30 * time.Second
)

var (
	errDeleteFailed = errors.New("cannot delete objects")
	errChanged      = errors.New("the objects changed while they were read")
)

// visit has the findings and the actions of a round in one window.
type visit struct {
	findings
	// zonalListing identifies the window's listing. It is empty if only the archive has objects.
	zonalListing string
	isRewritten  bool
}

// findings is the result of the search of a window.
type findings struct {
	// hasRecords reports whether the window has a batch to erase.
	hasRecords bool
	// hasIncompleteFrame reports whether an object has bytes after its last whole frame. They may be a part of such a batch.
	hasIncompleteFrame bool
	// isExact reports whether the search has read the listed objects and no others. sections counts the sections that it has read.
	isExact  bool
	sections int64
}

// visitWindow searches a window, and rewrites it if necessary.
func (e *Eraser) visitWindow(ctx context.Context, dir catalog.Dir, previous *round) (v visit, _ error) {
	w, err := catalog.ListWindow(ctx, e.store, dir.Path)
	if err != nil {
		return v, err
	}
	if slices.ContainsFunc(w.Objects, func(o backends.Object) bool { return !o.IsArchived }) {
		v.zonalListing = w.SummaryName()
	}
	v.findings, err = e.search(ctx, w)
	if err != nil {
		return v, err
	}
	// A zonal object may still receive uploads, unless it was listed a pause ago.
	isClosed := v.zonalListing == "" || v.zonalListing == previous.zonalListing(dir.Path)
	// A busy broker always has an upload in progress, but one that has begun after the request has no deleted records.
	if !isClosed && dir.Start.After(e.requested) {
		v.hasIncompleteFrame = false
	}

	isClean := !v.hasRecords && !v.hasIncompleteFrame
	if isClean || !isClosed || e.opts.DryRun {
		return v, nil
	}
	if !v.isExact {
		return v, errChanged
	}
	err = e.rewrite(ctx, w, v.sections)
	v.isRewritten = err == nil
	return v, err
}

// section locates a section in an object.
type section struct {
	object   string
	position int64
	entry    *framev1.Entry
}

// search reads the index of every frame in a window. It trusts no summary, and no listed size.
func (e *Eraser) search(ctx context.Context, w *catalog.WindowListing) (found findings, _ error) {
	// ends has the position after each object's last whole frame.
	ends := map[string]int64{}
	// undecided has the sections that begin with a deleted offset, and that the index alone does not show to have a batch to erase.
	var undecided []section
	isExact, err := w.ScanAll(ctx, e.store, func(o backends.Object, f frame.Scanned) error {
		ends[o.Name] = f.Position + f.Size()
		for _, entry := range f.Index.GetEntries() {
			found.sections++
			if !e.witnesses.keeps(entry) {
				found.hasRecords = true
			} else if e.witnesses.wasDeleted(entry, entry.GetBaseOffset()) {
				undecided = append(undecided, section{o.Name, f.Position + int64(entry.GetPosition()), entry})
			}
		}
		return nil
	})
	if err != nil {
		return found, err
	}
	found.isExact = isExact

	for _, s := range undecided {
		mustErase, batchErr := e.mustEraseFirstBatch(ctx, s)
		if batchErr != nil {
			return found, batchErr
		}
		found.hasRecords = found.hasRecords || mustErase
	}
	if !found.hasRecords {
		found.hasIncompleteFrame, err = e.hasIncompleteFrame(ctx, w, ends)
	}
	return found, err
}

// mustEraseFirstBatch reads a section. A batch across the log start offset stays whole, as it does in Kafka's log.
func (e *Eraser) mustEraseFirstBatch(ctx context.Context, s section) (bool, error) {
	batches, err := e.store.ReadValid(ctx, s.object, int(s.entry.GetLength()), s.position, func(p []byte) error {
		if backends.Checksum(p) != s.entry.GetCrc32C() {
			return backends.ErrChecksum
		}
		return nil
	})
	if err != nil {
		return false, err
	}
	first, isBatch := recordbatch.Parse(batches)
	if !isBatch {
		return false, fmt.Errorf("%w: %s has no record batch at offset %d", backends.ErrChecksum, s.object, s.position)
	}
	s.entry.LastOffset = first.LastOffset
	return e.witnesses.mustErase(ctx, s.entry)
}

// hasIncompleteFrame reports whether any bucket has a byte after the given end of an object.
func (e *Eraser) hasIncompleteFrame(ctx context.Context, w *catalog.WindowListing, ends map[string]int64) (bool, error) {
	for _, o := range w.Objects {
		if ends[o.Name] < o.Size {
			return true, nil
		}
		if o.IsArchived || e.store.Caps().IsSingleAppend() { // Only the listed size of an object that grows can lag.
			continue
		}
		err := e.store.ReadAt(ctx, o.Name, make([]byte, 1), ends[o.Name])
		if !catalog.IsLost(err) {
			return err == nil, err
		}
	}
	return false, nil
}

// rewrite replaces a window's objects with a verified copy of their other records. The search has found the given number of sections.
func (e *Eraser) rewrite(ctx context.Context, w *catalog.WindowListing, sections int64) error {
	created, err := e.copyOthers(ctx, w, sections)
	if err != nil {
		cleanupCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		return errors.Join(err, deleteFromAll(cleanupCtx, e.compactor.Targets(), created))
	}

	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	var zonal, archived []string
	for _, o := range slices.Concat(w.Objects, w.Summaries) {
		if o.IsArchived {
			archived = append(archived, o.Name)
		} else {
			zonal = append(zonal, o.Name)
		}
	}
	if err := deleteFromAll(ctx, e.opts.Zones, zonal); err != nil {
		return err
	}
	if err := deleteFromAll(ctx, e.compactor.Targets(), archived); err != nil {
		return err
	}
	e.storeSummary(ctx, w.Dir, created)
	return nil
}

// copyOthers copies the records that stay. It returns the names of the new objects, also after an error.
func (e *Eraser) copyOthers(ctx context.Context, w *catalog.WindowListing, sections int64) (created []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, compact.Timeout)
	defer cancel()
	// If an object now reads as shorter than it was, only GC's summary shows that the copy would lack records.
	summary, err := w.Summarize(ctx, e.store)
	if err != nil {
		return nil, err
	}
	sources := compact.Sources{Objects: w.Objects, Sections: max(sections, summary.Sections())}
	return e.compactor.Compact(ctx, sources, w.Dir, e.witnesses.keeps)
}

func deleteFromAll(ctx context.Context, zones []backends.Zone, names []string) error {
	for _, z := range zones {
		for request := range slices.Chunk(names, deleter.MaxNames) {
			err := retry(ctx, func() error {
				_, err := z.Bucket.Delete(ctx, request)
				return err
			})
			if err != nil {
				return fmt.Errorf("%w in zone %s: %w", errDeleteFailed, z.Name, err)
			}
		}
	}
	return nil
}

// storeSummary stores the summary of a rewritten window, because GC may not inspect the window again for days. It does so only if the
// window has only the created objects, which are known to be durable. It ignores errors, because readers need no summary.
func (e *Eraser) storeSummary(ctx context.Context, dir string, created []string) {
	w, err := catalog.ListWindow(ctx, e.store, dir)
	if err != nil || len(created) == 0 || !slices.Equal(w.Names(), slices.Sorted(slices.Values(created))) {
		return
	}
	summary, err := w.Summarize(ctx, e.store)
	if err != nil || !summary.IsExact {
		return
	}
	if content := summary.Marshal(); content != nil {
		_ = writeToAll(ctx, e.compactor.Targets(), w.SummaryName(), content)
	}
}
