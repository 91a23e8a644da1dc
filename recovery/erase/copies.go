package erase

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

// replacedCopies decides which copies of an existing compacted topic go. They have the values that Kafka's cleaner has removed since,
// but also the live ones. So the pins' word is not enough: the buckets must have a whole successor.
type replacedCopies struct {
	// hasSuccessor is indexed by partition number.
	hasSuccessor []bool
	// kept has, as its keys, the names of the partitions whose released copies were found, and have no whole successor.
	kept sync.Map
}

// findSuccessors searches the buckets for the logs of an existing topic. It reads them only if the pins release some copy.
func (r *replacedCopies) findSuccessors(ctx context.Context, store catalog.Store, opts Options, goal Topic, pins *catalog.Pins) error {
	if !goal.Exists() || !pins.HasReleasedCopies() {
		return nil
	}
	c := catalog.New(opts.ClusterID, store, func(p catalog.Partition) bool { return p.TopicID == goal.ID })
	if err := c.Read(ctx); err != nil {
		return fmt.Errorf("read the backup of %s: %w", opts.Topic, err)
	}
	for partition := range int32(len(goal.LogStartOffsets)) {
		r.hasSuccessor = append(r.hasSuccessor, c.HasWholeSuccessor(catalog.Partition{Topic: opts.Topic, ID: partition, TopicID: goal.ID}))
	}
	return nil
}

// mayErase reports whether a released copy of a partition goes.
func (r *replacedCopies) mayErase(p catalog.Partition) bool {
	if int(p.ID) >= len(r.hasSuccessor) || r.hasSuccessor[p.ID] { // Only an earlier topic had a higher partition.
		return true
	}
	r.kept.Store(p.String(), true)
	return false
}

// checkNoneKept fails if a search has found a released copy that must stay.
func (r *replacedCopies) checkNoneKept() error {
	var names []string
	for name := range r.kept.Range {
		names = append(names, fmt.Sprint(name))
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return fmt.Errorf("the replaced copies of %s stay, because the buckets have no whole copy after them: elect another leader, "+
		"which uploads a new copy, and run this command again", human.List(names))
}
