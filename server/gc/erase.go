package gc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// progressInterval is the time between two checks of an erasure's progress.
const progressInterval = time.Second

var errHandedOver = errors.New("this daemon has stopped collecting another broker's windows before it had erased them")

// erasure is an operator's request to remove all expired records, even where a compaction does not pay. It marks the old windows,
// and the scheduled passes do the work. It is in progress while any window is marked. The inspector's mutex guards it.
type erasure struct {
	started time.Time
	// windows counts the windows that were marked, and deleted lists those that had expired entirely.
	windows int
	deleted []windowID
	// err is the first failure.
	err error
}

func (e *erasure) fail(err error) { e.err = cmp.Or(e.err, err) }

// record reports whether an inspection has finished the erasure of a window. A repeated failure does, so that a corrupt window cannot
// prevent the next erasure.
func (e *erasure) record(id windowID, result inspectionResult, isRetry bool) (isFinished bool) {
	switch {
	case errors.Is(result.err, errChanged), result.err != nil && !isRetry:
		return false
	case result.err != nil:
		e.fail(result.err)
		return true
	case result.expired:
		e.deleted = append(e.deleted, id)
		return true
	}
	return result.expiredBytes == 0 && !result.needsArchiving
}

// Progress is the state of an erasure.
type Progress struct {
	// Started is the time at which the erasure began. It covers the records that had expired by then.
	Started time.Time
	// Windows counts the windows that the erasure covers, and Remaining those that it has yet to check or rewrite.
	Windows, Remaining int
}

// erasureStart is Run's response to a request for an erasure.
type erasureStart struct {
	plan    *Plan
	erasure *erasure
	err     error
}

// Erase begins an erasure of all expired records, unless one is in progress, and waits for its end. Run does the work, and continues
// it if ctx ends. Erase calls onProgress at first and after each change, and stops waiting if that fails.
//
// It returns a plan for [Collector.Decisions] if the erasure has ended, together with the first error of any window.
func (c *Collector) Erase(ctx context.Context, onProgress func(Progress) error) (*Plan, error) {
	start, err := c.requestErasure(ctx)
	if err != nil {
		return nil, err
	}
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	var last Progress
	for {
		progress, erasureErr := c.inspector.progressOf(start.erasure)
		if progress != last {
			if err := onProgress(progress); err != nil {
				return nil, err
			}
			last = progress
		}
		if progress.Remaining == 0 {
			return &Plan{relayed: start.plan.relayed, pins: start.plan.pins, erasure: start.erasure}, erasureErr
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// requestErasure waits until Run has planned a pass that begins or continues an erasure.
func (c *Collector) requestErasure(ctx context.Context) (erasureStart, error) {
	response := make(chan erasureStart, 1)
	select {
	case c.erasureRequests <- response:
	case <-ctx.Done():
		return erasureStart{}, ctx.Err()
	}
	select {
	case start := <-response:
		return start, start.err
	case <-ctx.Done():
		return erasureStart{}, ctx.Err()
	}
}

// startErasure responds to a request for an erasure. Its arguments are the results of a plan of all tiers.
func (c *Collector) startErasure(plan *Plan, planErr error) erasureStart {
	if planErr != nil {
		return erasureStart{err: planErr}
	}
	if err := plan.checkCanErase(); err != nil {
		return erasureStart{err: fmt.Errorf("cannot erase now: %w", err)}
	}
	return erasureStart{plan: plan, erasure: c.inspector.beginErasure(cmp.Or(plan.adoptionErr, plan.postponedErr))}
}

// checkCanErase returns an error if a pass could leave expired records in a window without noticing, because it has no pins, or
// skips a bucket.
func (p *Plan) checkCanErase() error {
	err := cmp.Or(p.pinsErr, p.unconfirmedErr)
	for _, z := range p.zones {
		err = cmp.Or(err, z.err)
	}
	return err
}

// beginErasure returns the erasure that is in progress. If there is none, it marks the old windows for a new erasure. That
// erasure will fail with untrackedErr, which is set if some windows are not tracked.
func (n *inspector) beginErasure(untrackedErr error) *erasure {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.countErasing() > 0 {
		return n.erasure
	}
	n.erasure = &erasure{started: time.Now(), err: untrackedErr}
	for _, w := range n.windows {
		if w.isOld {
			w.isErasing = true
			w.retryAt = 0
			n.erasure.windows++
		}
	}
	return n.erasure
}

// currentErasure returns the erasure that is in progress, or nil.
func (n *inspector) currentErasure() *erasure {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.erasure == nil || n.countErasing() == 0 {
		return nil
	}
	return n.erasure
}

// countErasing returns the number of marked windows. The caller must hold n.mu.
func (n *inspector) countErasing() (count int) {
	for _, w := range n.windows {
		if w.isErasing {
			count++
		}
	}
	return count
}

// progressOf returns an erasure's progress, and its first failure.
func (n *inspector) progressOf(e *erasure) (Progress, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	progress := Progress{Started: e.started, Windows: e.windows}
	if e == n.erasure { // Otherwise it has ended, and the marks are those of a later erasure.
		progress.Remaining = n.countErasing()
	}
	return progress, e.err
}

// deletedBy returns the windows that an erasure has deleted. The erasure may be nil.
func (n *inspector) deletedBy(e *erasure) []windowID {
	if e == nil {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(e.deleted)
}
