package repair

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/internal/sleep"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/format/frame"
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

// bucketIDs maps the index of a bucket to the random ID that is stored in the bucket.
type bucketIDs map[int]string

// rebuildState is the progress of a rebuild, which makes buckets complete (ADR 8). A bucket is complete if it has a
// marker that contains its ID in the name. An emptied bucket gets a new ID, which invalidates the progress.
type rebuildState struct {
	// incomplete holds the buckets that are being rebuilt.
	incomplete bucketIDs
	// notBefore is the earliest time of this daemon's next attempt.
	notBefore time.Time
	// copied is the set of windows, and of hours of snapshots, that are finished.
	copied map[string]bool
	// hasLoggedStart and hasLoggedFailure limit each warning to one per rebuild.
	hasLoggedStart, hasLoggedFailure bool
}

// Bootstrap marks the buckets as complete if all are reachable and no daemon of the cluster has used them. Call it
// before the daemon's first claim. If it has no effect, RunRebuilds marks them later.
func (r *Repairer) Bootstrap(ctx context.Context) {
	if len(r.buckets) == 1 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, bootstrapTimeout)
	defer cancel()
	incomplete, err := r.findIncomplete(ctx)
	if err != nil || len(incomplete) == 0 {
		return
	}
	for _, bucket := range r.buckets {
		if !r.isUnused(ctx, bucket) {
			return
		}
	}
	_ = r.markComplete(ctx, incomplete)
}

// isUnused reports whether a bucket can be listed and its brokers' directories hold only the relay's objects.
func (r *Repairer) isUnused(ctx context.Context, bucket *quorum.Bucket) bool {
	err := catalog.Walk(ctx, bucket, catalog.Root(r.opts.ClusterID, nil), func(dir catalog.Dir) error {
		if dir.Level == catalog.ClusterLevel {
			return nil
		}
		names, err := bucket.Dirs(ctx, dir.Path)
		if err != nil {
			return err
		}
		for _, name := range names {
			if name != frame.IncarnationDir(dir.Cluster, dir.Broker, incarnation.Relay) {
				return fs.ErrExist
			}
		}
		return fs.SkipDir
	})
	return err == nil
}

// RunRebuilds detects buckets that are new or were emptied, copies the backup and the markers of all brokers to them, and
// marks them as complete. Every daemon runs it, and a lease selects the daemon that copies. It returns when ctx is
// canceled. Call it once. It needs at least two buckets.
func (r *Repairer) RunRebuilds(ctx context.Context) {
	state := &rebuildState{}
	for {
		if sleep.For(ctx, checkInterval) != nil {
			return
		}
		incomplete, err := r.findIncomplete(ctx)
		if err != nil {
			continue // A rebuild requires all buckets, and the write path reports unreachable buckets.
		}
		r.reportIncomplete(incomplete)
		if !maps.Equal(incomplete, state.incomplete) {
			state = &rebuildState{incomplete: incomplete, notBefore: time.Now().Add(r.settleTime()), copied: map[string]bool{}}
			for i := range incomplete {
				r.logger.Info("bucket is new or was emptied; a rebuild is scheduled", "zone", r.names[i], "delay", r.settleTime())
			}
			r.mu.Lock()
			clear(r.windows) // Every daemon repairs its own closed windows again.
			r.mu.Unlock()
		}
		if len(incomplete) == 0 || time.Now().Before(state.notBefore) {
			continue
		}
		err = r.leaseFor(incomplete).run(ctx, func() error { return r.rebuild(ctx, state) })
		// ErrExists means that a concurrent repair is writing the same object.
		hasFailed := err != nil && !errors.Is(err, backends.ErrExists) && ctx.Err() == nil
		if hasFailed {
			state.notBefore = time.Now().Add(leaseBackoff())
		}
		if hasFailed && !state.hasLoggedFailure {
			state.hasLoggedFailure = true
			r.logger.Warn("bucket rebuild failed; retrying", "err", err)
		}
	}
}

// WatchOnlyBucket replaces RunRebuilds if there is one bucket, which nothing can rebuild. Once the daemon's claim has vanished,
// it calls onEmptied, and returns. It also returns when ctx is canceled.
func (r *Repairer) WatchOnlyBucket(ctx context.Context, claim string, onEmptied func()) {
	for {
		if sleep.For(ctx, checkInterval) != nil {
			return
		}
		err := r.buckets[0].ReadAt(ctx, claim, make([]byte, 1), 0)
		if errors.Is(err, backends.ErrNotFound) {
			onEmptied()
			return
		}
	}
}

// leaseFor returns the lease for a rebuild of some buckets. It is stored in the bucket with the lowest ID, because the
// daemons may list the zones in different orders.
func (r *Repairer) leaseFor(incomplete bucketIDs) lease {
	indexes := slices.Collect(maps.Keys(incomplete))
	lowest := slices.MinFunc(indexes, func(a, b int) int { return cmp.Compare(incomplete[a], incomplete[b]) })
	return lease{bucket: r.buckets[lowest], dir: r.opts.ClusterID + "/bucket/lease"}
}

// reportIncomplete records the result of a check for Incomplete.
func (r *Repairer) reportIncomplete(incomplete bucketIDs) {
	var names []string
	for i := range incomplete {
		names = append(names, r.names[i])
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.incomplete = names
}

// Incomplete returns the zones whose buckets await a rebuild, as of the last check that reached all buckets.
func (r *Repairer) Incomplete() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.incomplete
}

// settleTime returns how long a rebuild must wait before it starts. A write that the bucket confirmed before it was
// emptied may still be on its way to the other buckets.
func (r *Repairer) settleTime() time.Duration {
	if r.all.Caps().IsSingleAppend() {
		return r.opts.WriteTimeout
	}
	return r.opts.MaxOpenTime
}

// findIncomplete returns the buckets that are not marked as complete. It fails unless all buckets are reachable.
func (r *Repairer) findIncomplete(ctx context.Context) (bucketIDs, error) {
	incomplete := bucketIDs{}
	for i, bucket := range r.buckets {
		id, err := r.readOrAssignID(ctx, bucket)
		if err != nil {
			return nil, err
		}
		err = bucket.ReadAt(ctx, quorum.CompleteMarker(r.opts.ClusterID, id), make([]byte, 1), 0)
		switch {
		case errors.Is(err, backends.ErrNotFound):
			incomplete[i] = id
		case errors.Is(err, backends.ErrRange):
			// The marker is empty, which counts too.
		case err != nil:
			return nil, err
		}
	}
	return incomplete, nil
}

// readOrAssignID returns a bucket's ID. If the ID is missing or damaged, it stores a new one.
func (r *Repairer) readOrAssignID(ctx context.Context, bucket *quorum.Bucket) (string, error) {
	name := quorum.IDName(r.opts.ClusterID)
	id := make([]byte, quorum.IDLength)
	err := bucket.ReadAt(ctx, name, id, 0)
	if !catalog.IsLost(err) {
		return string(id), err
	}
	if !errors.Is(err, backends.ErrNotFound) { // An interrupted write has left a damaged object.
		_, _ = bucket.Delete(ctx, []string{name})
	}
	copy(id, rand.Text())
	err = backends.Write(ctx, bucket, name, slices.Clone(id))
	if errors.Is(err, backends.ErrExists) { // Another daemon was faster.
		err = bucket.ReadAt(ctx, name, id, 0)
	}
	return string(id), err
}

// markComplete writes the markers. If a bucket was emptied again meanwhile, its marker matches no ID and has no effect.
func (r *Repairer) markComplete(ctx context.Context, ids bucketIDs) error {
	for i, id := range ids {
		err := backends.Write(ctx, r.buckets[i], quorum.CompleteMarker(r.opts.ClusterID, id), []byte("complete\n"))
		if err != nil && !errors.Is(err, backends.ErrExists) {
			return err
		}
	}
	return nil
}

// rebuild continues a rebuild. Unlike a repair pass, it covers all brokers and open windows, and skips no bucket.
func (r *Repairer) rebuild(ctx context.Context, state *rebuildState) error {
	p, err := r.planRebuild(ctx)
	if err != nil {
		return err
	}
	var zones []string
	for _, i := range slices.Sorted(maps.Keys(state.incomplete)) {
		zones = append(zones, r.names[i])
	}
	if len(p.Windows) > 0 && !state.hasLoggedStart {
		state.hasLoggedStart = true
		r.logger.Warn("rebuilding a new or emptied bucket; until then, the backup requires all other buckets", "zones", zones)
	}
	if err := r.copyAll(ctx, p, state); err != nil {
		return err
	}
	if err := r.rebuildGroups(ctx, state); err != nil {
		return err
	}
	// The first pass skips markers that a concurrent repair had begun, and may have failed, to write.
	if err := r.repairMarkers(ctx, p); err != nil {
		return err
	}
	if err := r.markComplete(ctx, state.incomplete); err != nil {
		return err
	}
	r.logger.Info("bucket rebuild finished", "zones", zones)
	return nil
}

// copyAll copies the plan's markers and its unfinished windows. It returns nil only if nothing is left to copy.
func (r *Repairer) copyAll(ctx context.Context, p Plan, state *rebuildState) error {
	firstErr := r.repairMarkers(ctx, p)
	for _, dir := range p.Windows {
		if state.copied[dir] || ctx.Err() != nil {
			continue
		}
		err := r.rebuildWindow(ctx, dir, state.incomplete)
		if err == nil {
			state.copied[dir] = true
			continue
		}
		// A concurrent repair or deletion affects only this window.
		affectsOnlyWindow := errors.Is(err, backends.ErrExists) || catalog.IsLost(err)
		if !affectsOnlyWindow {
			return err
		}
		if firstErr == nil {
			firstErr = err
		}
	}
	return errors.Join(firstErr, ctx.Err())
}

// planRebuild lists the marker directories and the backup's windows of all brokers in every bucket.
func (r *Repairer) planRebuild(ctx context.Context) (Plan, error) {
	cluster := r.opts.ClusterID
	markers := map[string]bool{cluster + "/pins": true, catalog.ErasuresDir(cluster): true}
	windows := map[string]bool{}
	for _, bucket := range r.buckets {
		err := catalog.Walk(ctx, bucket, catalog.Root(cluster, nil), func(dir catalog.Dir) error {
			switch dir.Level {
			case catalog.BrokerLevel:
				markers[dir.Path+"/epochs"] = true
			case catalog.IncarnationLevel:
				if dir.IsRelayed() {
					return fs.SkipDir
				}
			case catalog.WindowLevel:
				windows[dir.Path] = true
			}
			return nil
		})
		if err != nil {
			return Plan{}, err
		}
	}
	return Plan{
		Windows:     slices.Sorted(maps.Keys(windows)),
		Markers:     slices.Sorted(maps.Keys(markers)),
		Unreachable: make([]bool, len(r.buckets)),
	}, nil
}

// rebuildWindow copies a window's missing objects to the incomplete buckets.
func (r *Repairer) rebuildWindow(ctx context.Context, dir string, incomplete bucketIDs) error {
	if err := r.listLimiter.Wait(ctx); err != nil {
		return err
	}
	noneUnreachable := make([]bool, len(r.buckets))
	listings, err := r.listWindow(ctx, dir, noneUnreachable)
	if err != nil {
		return err
	}
	var group errgroup.Group
	group.SetLimit(rebuildConcurrency)
	for _, task := range planCopies(listings) {
		if _, ok := incomplete[task.zone]; !ok {
			continue
		}
		group.Go(func() error {
			err := r.copyObject(ctx, task)
			// Data that is corrupt in all buckets must not block the rebuild forever.
			isSourceCorrupt := errors.Is(err, backends.ErrChecksum) && !errors.Is(err, errWriteRejected)
			if err == nil || isSourceCorrupt {
				return nil
			}
			return r.copyError(task.object, task.zone, err)
		})
	}
	return group.Wait()
}
