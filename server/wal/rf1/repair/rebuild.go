package repair

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/server/wal/catalog"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

const (
	// checkInterval is the time between checks for a bucket that was emptied or replaced.
	checkInterval = 15 * time.Second
	// bootstrapTimeout limits how long an unreachable bucket delays the daemon's start.
	bootstrapTimeout = 2 * time.Second
	// rebuildConcurrency limits the objects that a rebuild copies at once.
	rebuildConcurrency = 8
)

// rebuild is the progress of making buckets complete (ADR 31). It is valid for as long as they keep their IDs.
type rebuild struct {
	// ids has the IDs of the incomplete buckets, by index.
	ids                 map[int]string
	started             time.Time
	copied              map[string]bool // by window
	isLogged, hasFailed bool
}

// Bootstrap marks the buckets as complete if all are reachable and no daemon of the cluster has used them. Call it
// before the daemon's first write. If it has no effect, RunRebuilds marks them later.
func (r *Repairer) Bootstrap(ctx context.Context) {
	if len(r.buckets) == 1 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, bootstrapTimeout)
	defer cancel()
	ids, err := r.findIncomplete(ctx)
	if err != nil || len(ids) == 0 {
		return
	}
	for _, bucket := range r.buckets {
		err := catalog.Walk(ctx, bucket, catalog.Root(r.opts.ClusterID, nil), func(dir catalog.Dir) error {
			if dir.Level == catalog.BrokerLevel {
				return fs.ErrExist
			}
			return nil
		})
		if err != nil {
			return
		}
	}
	_ = r.markComplete(ctx, ids)
}

// RunRebuilds detects buckets that are new or were emptied, copies the RF=1 data and markers of all brokers to them, and
// marks them as complete. It returns when ctx is canceled. Call it once.
func (r *Repairer) RunRebuilds(ctx context.Context) {
	for state := (&rebuild{}); len(r.buckets) > 1; {
		select {
		case <-time.After(checkInterval):
		case <-ctx.Done():
			return
		}
		ids, err := r.findIncomplete(ctx)
		if err != nil {
			continue // A rebuild requires all buckets, and the write path reports unreachable ones.
		}
		for i, name := range r.names {
			r.incomplete.WithLabelValues(name).Set(float64(min(len(ids[i]), 1)))
		}
		if !maps.Equal(ids, state.ids) {
			state = &rebuild{ids: ids, started: time.Now(), copied: map[string]bool{}}
			r.mu.Lock()
			clear(r.windows) // Every daemon repairs its own closed windows again.
			r.mu.Unlock()
		}
		// A write that the bucket confirmed before it was emptied may still be on its way to the others.
		settleTime := r.opts.MaxOpenTime
		if r.all.Caps().IsSingleAppend() {
			settleTime = r.opts.WriteTimeout
		}
		if len(ids) == 0 || time.Since(state.started) < settleTime || !r.opts.IsCoordinator() {
			continue
		}
		err = r.rebuild(ctx, state)
		if err != nil && !errors.Is(err, backends.ErrExists) && ctx.Err() == nil && !state.hasFailed {
			state.hasFailed = true
			r.logger.Warn("bucket rebuild failed; retrying", "err", err)
		}
	}
}

// findIncomplete returns the IDs of the buckets that are not marked as complete. It assigns missing IDs.
func (r *Repairer) findIncomplete(ctx context.Context) (map[int]string, error) {
	ids, name := map[int]string{}, quorum.IDName(r.opts.ClusterID)
	for i, bucket := range r.buckets {
		id := make([]byte, quorum.IDLength)
		err := bucket.ReadAt(ctx, name, id, 0)
		if catalog.IsLost(err) {
			if !errors.Is(err, backends.ErrNotFound) { // An interrupted write.
				_, _ = bucket.Delete(ctx, []string{name})
			}
			copy(id, rand.Text())
			if err = backends.Write(ctx, bucket, name, slices.Clone(id)); errors.Is(err, backends.ErrExists) {
				err = bucket.ReadAt(ctx, name, id, 0)
			}
		}
		if err != nil {
			return nil, err
		}
		err = bucket.ReadAt(ctx, quorum.CompleteMarker(r.opts.ClusterID, string(id)), make([]byte, 1), 0)
		if errors.Is(err, backends.ErrNotFound) {
			ids[i] = string(id)
		} else if err != nil && !errors.Is(err, backends.ErrRange) { // An empty marker counts.
			return nil, err
		}
	}
	return ids, nil
}

// markComplete writes the markers. If a bucket was emptied again meanwhile, its marker matches no ID and has no effect.
func (r *Repairer) markComplete(ctx context.Context, ids map[int]string) error {
	for i, id := range ids {
		err := backends.Write(ctx, r.buckets[i], quorum.CompleteMarker(r.opts.ClusterID, id), []byte("complete\n"))
		if err != nil && !errors.Is(err, backends.ErrExists) {
			return err
		}
	}
	return nil
}

// rebuild continues a rebuild. Unlike a repair pass, it covers all brokers and open windows, and skips no bucket.
func (r *Repairer) rebuild(ctx context.Context, state *rebuild) error {
	p, err := r.planRebuild(ctx)
	if err != nil {
		return err
	}
	var zones []string
	for _, i := range slices.Sorted(maps.Keys(state.ids)) {
		zones = append(zones, r.names[i])
	}
	if len(p.Windows) > 0 && !state.isLogged {
		state.isLogged = true
		r.logger.Warn("rebuilding a new or emptied bucket; until then, RF=1 partitions require all buckets", "zones", zones)
	}
	err = r.repairMarkers(ctx, p)
	for _, dir := range p.Windows {
		if !state.copied[dir] && ctx.Err() == nil {
			windowErr := r.rebuildWindow(ctx, dir, state.ids)
			state.copied[dir] = windowErr == nil
			if err == nil {
				err = windowErr
			}
			// A concurrent repair or deletion affects only this window.
			if windowErr != nil && !errors.Is(windowErr, backends.ErrExists) && !catalog.IsLost(windowErr) {
				return windowErr
			}
		}
	}
	if err = errors.Join(err, ctx.Err()); err == nil {
		err = r.repairMarkers(ctx, p) // The first pass skips markers that a concurrent repair may have failed to write.
	}
	if err == nil {
		err = r.markComplete(ctx, state.ids)
	}
	if err == nil {
		r.logger.Info("bucket rebuild finished", "zones", zones)
	}
	return err
}

// planRebuild lists the marker directories and RF=1 windows of all brokers in every bucket.
func (r *Repairer) planRebuild(ctx context.Context) (Plan, error) {
	cluster := r.opts.ClusterID
	markers := map[string]bool{cluster + "/partitions": true, cluster + "/pins": true}
	windows := map[string]bool{}
	for _, bucket := range r.buckets {
		claims := make([]map[uint32]int64, len(r.buckets))
		err := catalog.Walk(ctx, bucket, catalog.Root(cluster, nil), func(dir catalog.Dir) (err error) {
			switch dir.Level {
			case catalog.BrokerLevel:
				markers[dir.Path+"/epochs"] = true
				for i := 0; i < len(claims) && err == nil; i++ {
					claims[i], err = incarnation.Claims(ctx, r.buckets[i], cluster, dir.Broker)
				}
			case catalog.IncarnationLevel:
				if r.isReplicated(ctx, dir, claims) {
					return fs.SkipDir
				}
			case catalog.WindowLevel:
				windows[dir.Path] = true
			}
			return err
		})
		if err != nil {
			return Plan{}, err
		}
	}
	return Plan{
		Windows: slices.Sorted(maps.Keys(windows)), Markers: slices.Sorted(maps.Keys(markers)),
		Unreachable: make([]bool, len(r.buckets)),
	}, nil
}

// isReplicated reports whether an incarnation certainly has no RF=1 data. A failed daemon start may have left another
// claim with the same number, so all claims must agree.
func (r *Repairer) isReplicated(ctx context.Context, dir catalog.Dir, claims []map[uint32]int64) (found bool) {
	for i, bucket := range r.buckets {
		if length, ok := claims[i][dir.Incarnation]; ok {
			owner, err := incarnation.Read(ctx, bucket, dir.Cluster, dir.Broker, dir.Incarnation, length)
			if err != nil || owner.Kind != incarnation.Replicated && owner.Kind != incarnation.Relayed {
				return false
			}
			found = true
		}
	}
	return found
}

// rebuildWindow copies a window's missing objects to the incomplete buckets.
func (r *Repairer) rebuildWindow(ctx context.Context, dir string, incomplete map[int]string) error {
	if err := r.listLimiter.Wait(ctx); err != nil {
		return err
	}
	zones, err := r.listWindow(ctx, dir, make([]bool, len(r.buckets)), nil)
	if err != nil {
		return err
	}
	var group errgroup.Group
	group.SetLimit(rebuildConcurrency)
	for _, task := range planCopies(zones) {
		if _, ok := incomplete[task.zone]; !ok {
			continue
		}
		group.Go(func() error {
			// Data that is corrupt in all buckets must not block the rebuild forever.
			err := r.copyObject(ctx, task)
			if err == nil || errors.Is(err, backends.ErrChecksum) && !errors.Is(err, errWriteRejected) {
				return nil
			}
			return fmt.Errorf("copy %s to zone %s: %w", task.object, r.names[task.zone], err)
		})
	}
	return group.Wait()
}
