package erase

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

// replacedUploads decides which uploads of an existing compacted topic go: its released copies, and its own sections below a copy. They
// have the values that Kafka's cleaner has removed since, but also the live ones. So the pins' word is not enough: the buckets must have
// a whole successor.
type replacedUploads struct {
	// successors is indexed by partition number.
	successors []catalog.Successor
	// partitions has the same index.
	partitions []catalog.Partition
	// kept has, as its keys, the names of the partitions whose replaced uploads were found, and have no whole successor.
	kept sync.Map
}

// findSuccessors searches the buckets for the logs of an existing topic.
func (r *replacedUploads) findSuccessors(ctx context.Context, store catalog.Store, opts Options, goal Topic) error {
	if !goal.Exists() {
		return nil
	}
	c := catalog.New(opts.ClusterID, store, func(p catalog.Partition) bool { return p.TopicID == goal.ID })
	c.OmitsLocations = true
	if err := retry(ctx, func() error { return c.Read(ctx) }); err != nil {
		return fmt.Errorf("read the backup of %s: %w", opts.Topic, err)
	}
	for id := range int32(len(goal.LogStartOffsets)) {
		partition := catalog.Partition{Topic: opts.Topic, ID: id, TopicID: goal.ID}
		r.partitions, r.successors = append(r.partitions, partition), append(r.successors, c.SuccessorOf(partition))
	}
	return nil
}

// mayErase reports whether a replaced upload of a partition goes.
func (r *replacedUploads) mayErase(p catalog.Partition) bool {
	if int(p.ID) >= len(r.successors) || r.successors[p.ID].IsWhole { // Only an earlier topic had a higher partition.
		return true
	}
	r.kept.Store(p.String(), true)
	return false
}

// checkNoneKept fails if the buckets keep values that a compacted topic has lost before its last copy.
func (r *replacedUploads) checkNoneKept() error {
	byReason := map[catalog.Leftover][]string{}
	for i, successor := range r.successors {
		name, reason := r.partitions[i].String(), successor.Leftover
		if _, isKept := r.kept.Load(name); isKept && reason == "" {
			reason = "the buckets have no whole copy after them: elect another leader, which uploads a new copy"
		}
		if reason != "" {
			byReason[reason] = append(byReason[reason], name)
		}
	}
	var errs []error
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		errs = append(errs, fmt.Errorf("the old values of %s stay, because %s. Then run this command again", human.List(byReason[reason]), reason))
	}
	return errors.Join(errs...)
}
