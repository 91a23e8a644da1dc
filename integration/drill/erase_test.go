//go:build integration

package drill_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/erasure"
	"github.com/walbridge/walbridge/integration/harness/oracle"
)

// eraseSome erases the deleted records of some topics at once, and searches the buckets before and afterwards. Erasures mostly pause,
// so meanwhile runs beside them, with the other topics.
func (d *drill) eraseSome(meanwhile func(others []*life)) {
	const occasion = "after an erasure"
	erased := d.chooseErased()
	d.each(erased, (*life).deleteForErasure)
	before, err := idsIn(d.bucketsDir, isObject)
	require.NoError(d.t, err)
	var erasures errgroup.Group
	for i, l := range erased {
		erasures.Go(func() error {
			time.Sleep(time.Duration(i) * 6 * time.Second) // Erasures that rewrite a window at the same time need more rounds.
			return l.erase(d.t.Context())
		})
	}
	defer func() { _ = erasures.Wait() }() // They can fail the test, so they must end before it.
	meanwhile(slices.DeleteFunc(slices.Clone(d.lives), func(l *life) bool { return slices.Contains(erased, l) }))
	require.NoError(d.t, erasures.Wait())
	after, err := idsIn(d.bucketsDir, isObject)
	require.NoError(d.t, err)

	removed := 0
	for id := range before {
		if !after[id] {
			removed++
		}
	}
	for _, l := range d.lives {
		for _, t := range l.ledgers() {
			isErased := slices.Contains(erased, l) && t.Name == l.topic.Name
			var remaining, gone []string
			for record := range t.Records {
				if l.mustBeErased[record.ID] && after[record.ID] {
					remaining = append(remaining, record.ID)
				}
				mayBeGone := isErased && (t.IsDeleted || !record.IsInLog)
				if before[record.ID] && !after[record.ID] && !mayBeGone {
					gone = append(gone, record.ID)
				}
			}
			if len(remaining) > 0 {
				d.report(occasion, t, oracle.Violationf(oracle.ErasureIsTrue, "the buckets still have %d records, such as %s", len(remaining), remaining[0]))
			}
			if len(gone) > 0 {
				d.report(occasion, t, oracle.Violationf(oracle.ErasureIsTrue, "%d other records are gone, such as %s", len(gone), gone[0]))
			}
		}
	}
	d.logf("the erasure of %d topics has removed %d records", len(erased), removed)
	require.Positive(d.t, removed, "the erasures had nothing to remove")
}

// chooseErased returns two topics. Tables whose settings have changed come first, because more can go wrong with them.
func (d *drill) chooseErased() (erased []*life) {
	for _, i := range d.random.Perm(len(d.lives)) {
		// The records of a recovered topic have the IDs of the deleted one's, so a search cannot tell them apart.
		if l := d.lives[i]; !l.wasRecovered && !l.topic.IsDeselected {
			erased = append(erased, l)
		}
	}
	rank := func(l *life) int {
		if l.isTable() && !l.topic.IsDeleted {
			return len(l.topic.Versions) - 1
		}
		return 0
	}
	slices.SortStableFunc(erased, func(a, b *life) int { return rank(b) - rank(a) })
	return erased[:min(2, len(erased))]
}

// deleteForErasure deletes something in Kafka, as the guide demands: a key of a table, the first records of a log, or a whole topic.
func (l *life) deleteForErasure(ctx context.Context) (err error) {
	l.mustBeErased = map[string]bool{}
	if err := l.endTransaction(ctx); err != nil {
		return err
	}
	switch {
	case l.topic.IsDeleted:
	case l.isTable() && !l.isSegmented:
		err = l.deleteKey(ctx)
	case l.topic.WasCompacted() || chance(l.random, 25):
		err = l.deleteTopic(ctx)
	default:
		err = errors.Join(l.trim(ctx), l.observe(ctx, nil))
	}
	for _, t := range l.ledgers() {
		for _, p := range t.Partitions {
			for _, record := range p.Records {
				if t.Name == l.topic.Name && (t.IsDeleted || record.WriteEnd <= p.LogStart) {
					l.mustBeErased[record.ID] = true
				}
			}
		}
	}
	return err
}

// deleteKey writes the tombstone of the first key, waits until no replica has a value of it, and elects another leader.
func (l *life) deleteKey(ctx context.Context) error {
	for _, record := range l.topic.Partitions[0].Records {
		if first := l.topic.Partitions[0].Records[0]; record.Key == first.Key && !record.IsTombstone {
			l.mustBeErased[record.ID] = true
		}
	}
	if len(l.mustBeErased) == 0 {
		return nil
	}
	key := l.topic.Partitions[0].Records[0].Key
	l.logf("the key %s is deleted, cleaned, and followed by an election", key)
	for _, written := range []string{key, "p0-k100"} { // The cleaner does not read the active segment.
		time.Sleep(3 * time.Millisecond)
		if err := errors.Join(l.produce(ctx, l.newRecord(0, written, true)), l.endTransactionWith(ctx, kgo.TryCommit)); err != nil {
			return err
		}
	}
	if err := await.Until(ctx, patience, "the cleaner has removed "+key, l.checkCleaned); err != nil {
		return err
	}
	// The swap changes the leader only if the preferred one leads.
	return errors.Join(l.site.AwaitInSync(ctx, l.topic.Name), l.reassign(ctx, swapped), l.site.awaitInitialUploads(ctx))
}

// checkCleaned fails while a broker's disk has a value that must be erased.
func (l *life) checkCleaned(context.Context) error {
	for _, z := range l.site.Zones {
		ids, err := idsIn(z.Broker.LogDirs[0]+"/"+l.topic.Name+"-0", func(name string) bool { return strings.HasSuffix(name, ".log") })
		if err != nil {
			return err
		}
		maps.DeleteFunc(ids, func(id string, _ bool) bool { return !l.mustBeErased[id] })
		if len(ids) > 0 {
			return fmt.Errorf("broker %d has %v", z.Broker.ID, ids)
		}
	}
	return nil
}

func (l *life) erase(ctx context.Context) error {
	_, err := erasure.Run(ctx, l.site.Zones[0].Daemon, l.site.client, l.topic.Name, l.logf)
	l.logf("erase ends with the error %v", err)
	if err != nil {
		clear(l.mustBeErased)
		l.report("in an erasure", l.topic, oracle.Violationf(oracle.ErasureIsTrue, "it fails although the guide was followed: %v", err))
	}
	if l.topic.IsDeleted {
		return nil
	}
	return l.observe(ctx, nil)
}
