package erase

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/internal/sleep"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/format/frame"
)

const (
	// concurrency limits the windows in progress. Each can take compact.Memory.
	concurrency = 8
	// maxFailures is the number of failed windows that ends an erasure at once. During an outage, every window would use up its attempts.
	maxFailures = 100
	// maxAttempts and retryDelay apply to each step that can fail for a moment.
	maxAttempts = 3
	retryDelay  = 5 * time.Second
)

// Round describes one search of all buckets.
type Round struct {
	// Number counts from 1.
	Number int
	// Listed counts the windows that the round has listed so far, and Searched those that it has finished.
	Listed, Searched int
	// WithRecords counts the windows that had records to erase. WithIncompleteFrame counts the other windows that had an incomplete
	// frame, whose records are unknown. Rewritten counts the windows of both kinds that the round has rewritten.
	WithRecords, WithIncompleteFrame, Rewritten int
	// Failed counts the windows that could not be searched or rewritten.
	Failed int
	// Err is the first error of a window or a listing.
	Err error
}

// HasFoundNothing reports whether every window was searched, and had nothing to erase.
func (r Round) HasFoundNothing() bool { return r.HasLeftNothing() && r.Rewritten == 0 }

// HasLeftNothing reports whether every window was searched, and was rewritten if necessary.
func (r Round) HasLeftNothing() bool {
	return r.Err == nil && r.Rewritten == r.WithRecords+r.WithIncompleteFrame
}

// round is the state of a round. It is safe for concurrent use.
type round struct {
	mu     sync.Mutex
	totals Round
	// zonalListings identifies the listing of each window that had objects in the zonal buckets.
	zonalListings map[string]string
}

func (r *round) result() Round {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.totals
}

// zonalListing returns "" for a window that had no zonal objects, and before the first round, when r is nil.
func (r *round) zonalListing(dir string) string {
	if r == nil {
		return ""
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.zonalListings[dir]
}

// addListing records the result of a listing of windows.
func (r *round) addListing(windows int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.totals.Listed += windows
	r.totals.Err = cmp.Or(r.totals.Err, err)
}

// addVisit records the result for one window. It returns an error if the erasure must end at once.
func (r *round) addVisit(dir string, v visit, err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.totals.Searched++
	if v.zonalListing != "" {
		r.zonalListings[dir] = v.zonalListing
	}
	if v.hasRecords {
		r.totals.WithRecords++
	} else if v.hasIncompleteFrame {
		r.totals.WithIncompleteFrame++
	}
	if v.isRewritten {
		r.totals.Rewritten++
	}
	if err == nil {
		return nil
	}
	err = fmt.Errorf("window %s: %w", dir, err)
	r.totals.Failed++
	r.totals.Err = cmp.Or(r.totals.Err, err)
	if isFatal(err) || r.totals.Failed >= maxFailures {
		return err
	}
	return nil
}

// isFatal reports whether an error ends the erasure at once. A bucket that refuses deletes would otherwise fill up with copies.
func isFatal(err error) bool {
	return errors.Is(err, errDeleteFailed) || errors.Is(err, ErrDisagreement)
}

// runRound visits minutes, hours and days in that order. GC moves records in the same order, and stores a copy before it deletes the
// source, so a round cannot miss a record that moves meanwhile. It returns an error only if the erasure must end at once.
func (e *Eraser) runRound(ctx context.Context, previous *round) (*round, error) {
	r := &round{totals: Round{Number: 1}, zonalListings: map[string]string{}}
	if previous != nil {
		r.totals.Number += previous.result().Number
	}
	e.current.Store(r)
	defer e.current.Store(nil)

	for _, period := range append([]frame.Period{frame.Minute}, frame.MergedPeriods...) {
		var dirs []catalog.Dir
		err := retry(ctx, func() (err error) {
			dirs, err = e.listWindows(ctx, period)
			return err
		})
		r.addListing(len(dirs), err)

		group, groupCtx := errgroup.WithContext(ctx)
		group.SetLimit(concurrency)
		for _, dir := range dirs {
			if groupCtx.Err() != nil {
				break
			}
			group.Go(func() error {
				var v visit
				err := retry(groupCtx, func() (err error) {
					v, err = e.visitWindow(groupCtx, dir, previous)
					return err
				})
				return r.addVisit(dir.Path, v, err)
			})
		}
		if err := cmp.Or(group.Wait(), ctx.Err()); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// listWindows returns the backup's windows of one period. Their order is random, so that runs on several hosts share the work.
func (e *Eraser) listWindows(ctx context.Context, period frame.Period) ([]catalog.Dir, error) {
	var dirs []catalog.Dir
	err := catalog.Walk(ctx, e.store, catalog.Root(e.opts.ClusterID, nil), func(dir catalog.Dir) error {
		if dir.IsRelayed() || (dir.Level >= catalog.IncarnationLevel && dir.Period != period) {
			return fs.SkipDir
		}
		if dir.Level == catalog.WindowLevel {
			dirs = append(dirs, dir)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list the windows: %w", err)
	}
	rand.Shuffle(len(dirs), func(i, j int) { dirs[i], dirs[j] = dirs[j], dirs[i] })
	return dirs, nil
}

// retry runs a step up to maxAttempts times, and returns its last error.
func retry(ctx context.Context, step func() error) error {
	for attempt := 1; ; attempt++ {
		err := step()
		if err == nil || isFatal(err) || attempt == maxAttempts || sleep.For(ctx, retryDelay) != nil {
			return err
		}
	}
}
