package erase

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/format/frame"
)

// errFound ends a search.
var errFound = errors.New("found a section")

// Find reports whether any bucket has a section of the topic's name. Like a round, it reads the index of every frame, so it also finds the
// records that no reader returns. It changes nothing, and uses only the options that name the topic, the cluster and the buckets.
func (e *Eraser) Find(ctx context.Context) (bool, error) {
	for _, period := range append([]frame.Period{frame.Minute}, frame.MergedPeriods...) {
		dirs, err := e.listWindows(ctx, period)
		if err != nil {
			return false, err
		}
		group, groupCtx := errgroup.WithContext(ctx)
		group.SetLimit(concurrency)
		for _, dir := range dirs {
			group.Go(func() error { return e.findInWindow(groupCtx, dir.Path) })
		}
		if err := group.Wait(); errors.Is(err, errFound) {
			return true, nil
		} else if err != nil {
			return false, err
		}
	}
	return false, nil
}

func (e *Eraser) findInWindow(ctx context.Context, dir string) error {
	w, err := catalog.ListWindow(ctx, e.store, dir)
	if err == nil {
		_, err = w.ScanAll(ctx, e.store, func(_ backends.Object, f frame.Scanned) error {
			for _, entry := range f.Index.GetEntries() {
				if entry.GetTopic() == e.opts.Topic {
					return errFound
				}
			}
			return nil
		})
	}
	if err != nil {
		return fmt.Errorf("window %s: %w", dir, err)
	}
	return nil
}

// LastPins returns the cluster's stored pins.
func (e *Eraser) LastPins(ctx context.Context) (*catalog.Pins, error) {
	return catalog.ReadPins(ctx, e.store, e.opts.ClusterID)
}
