package repair

import (
	"cmp"
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/server/backup/groupstore"
)

// rebuildGroups copies the snapshots of the groups to the incomplete buckets, except for the hours that the rebuild has finished.
func (r *Repairer) rebuildGroups(ctx context.Context, state *rebuildState) error {
	var hours []time.Time
	for _, bucket := range r.buckets {
		inBucket, err := groupstore.Hours(ctx, bucket, r.opts.ClusterID)
		if err != nil {
			return err
		}
		hours = append(hours, inBucket...)
	}
	for _, hour := range hours {
		dir := groupstore.HourDir(r.opts.ClusterID, hour)
		if state.copied[dir] {
			continue
		}
		if err := r.rebuildHour(ctx, dir, state.incomplete); err != nil {
			return err
		}
		state.copied[dir] = true
	}
	return nil
}

// rebuildHour copies concurrently, because an hour has up to 360 snapshots of each broker.
func (r *Repairer) rebuildHour(ctx context.Context, dir string, incomplete bucketIDs) error {
	noneUnreachable := make([]bool, len(r.buckets))
	listings, err := r.listMarkers(ctx, dir, noneUnreachable)
	if err != nil {
		return err
	}
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(rebuildConcurrency)
	for name, size := range longestReplicas(listings) {
		for zone := range incomplete {
			replicaSize, exists := listings[zone][name]
			if replicaSize < size && size <= groupstore.MaxPartBytes && groupCtx.Err() == nil {
				group.Go(func() error { return r.copyChecksummed(groupCtx, name, size, zone, exists) })
			}
		}
	}
	return cmp.Or(group.Wait(), ctx.Err())
}
