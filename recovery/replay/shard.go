package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/walbridge/walbridge/internal/sleep"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

// checkEndsTimeout is short, because a round is sent without that check if a leader does not respond.
const checkEndsTimeout = 2 * time.Second

// anyRecords describes the records that the other shards may have.
var anyRecords = stats{
	records: 1, bytes: math.MaxInt64 / 2, maxBytes: maxDecompressedBytes, withoutKey: 1, needsHistory: true,
	oldest: time.UnixMilli(0), newest: time.UnixMilli(1 << 62),
}

// expected describes the records that the unfinished topic must take. All shards agree on them, so none undoes a change of another.
func (t *Target) expected() stats {
	if t.Original.IsShard {
		return anyRecords
	}
	return t.records()
}

// currentID returns the ID of the topic that receives the records.
func (t *Target) currentID() catalog.TopicID { return cmp.Or(t.createdID, t.ID) }

// CreateShared creates a shard's missing topics, unless another shard is faster. The later steps treat them as topics that exist.
func (c *Cluster) CreateShared(ctx context.Context, targets []*Target) error {
	missing := map[string]*Target{}
	for _, t := range active(targets) {
		if t.Partitions > 0 || c.isDryRun {
			continue
		}
		if err := c.create(ctx, t); err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
			missing[t.Name] = t
		} else {
			t.fail(err)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	waitCtx, cancel := context.WithTimeout(ctx, progressTimeout)
	defer cancel()
	for len(missing) > 0 {
		opened, err := c.Open(waitCtx, slices.Collect(maps.Keys(missing))...)
		if err = cmp.Or(err, sleep.For(waitCtx, pollInterval)); err != nil {
			return fmt.Errorf("wait for the new topics: %w; run this command again", err)
		}
		for name, found := range opened {
			if t := missing[name]; found.Partitions > 0 && found.ID == cmp.Or(t.createdID, found.ID) {
				t.ID, t.createdID, t.Partitions, t.ReplicationFactor = found.ID, found.ID, found.Partitions, found.ReplicationFactor
				delete(missing, name)
			}
		}
	}
	return c.awaitCreated(ctx, targets)
}

// checkEnds makes a shard's target fail before a round, if another replay has written to one of the round's partitions. It ignores an error
// and a shorter log, because a former leader may respond. The acks are checked anyway, but only after the records are written.
func (c *Cluster) checkEnds(ctx context.Context, round []batch) {
	isChecked := map[*output]bool{}
	partitions := map[string][]int32{}
	for _, b := range round {
		if o := b.output; o.target.Original.IsShard && !isChecked[o] {
			isChecked[o] = true
			partitions[o.target.Name] = append(partitions[o.target.Name], o.id)
		}
	}
	if len(partitions) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, checkEndsTimeout)
	defer cancel()
	ends, _ := c.listEnds(ctx, partitions)
	for o := range isChecked {
		if ends[o.target.Name][o.id] > o.nextOffset {
			o.target.fail(fmt.Errorf("%s-%d: %w; stop it, and run this command again", o.target.Name, o.id, errDiverged))
		}
	}
}
