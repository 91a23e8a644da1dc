package replay

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/internal/sleep"
	"github.com/walbridge/walbridge/recovery/inventory"
)

const (
	// optionalTimeout is how long a replay that can do without the receipts waits for their coordinator.
	optionalTimeout = 20 * time.Second
	// receiptsPerCommit keeps a commit below the default size limit of a batch in __consumer_offsets.
	receiptsPerCommit = 100
)

// ReceiptRules determine which receipts a replay uses.
type ReceiptRules struct {
	// AreRequired makes it an error if the receipts cannot be read.
	AreRequired bool
	// IsVerdict makes a target fail unless each partition has a receipt, so that no step reads or writes a record. Any other run ignores a
	// receipt with a failure or with an earlier end, and so gives that partition another try.
	IsVerdict bool
	// Moment, unless it is zero, must be that of a receipt's origin.
	Moment time.Time
}

// accepts reports whether a run uses the receipt of an output.
func (rules ReceiptRules) accepts(o *output, r *receipt) bool {
	if r.Selection != o.selection() || (!rules.Moment.IsZero() && !rules.Moment.Equal(r.Origin.Moment)) {
		return false
	}
	if rules.IsVerdict { // The backup of a running cluster always grows, so the operator chooses a moment.
		return !o.hasGrown() || !rules.Moment.IsZero()
	}
	return !o.hasGrown() && !r.hasFailed()
}

// hasGrown reports whether the backup has later offsets than when an earlier run wrote the output.
func (o *output) hasGrown() bool { return o.earlier != nil && o.sources[0].indexedEnd > o.earlier.End }

// lackOfReceipts returns the refusal of a verdict on a target, or nil if each partition has a receipt.
func (t *Target) lackOfReceipts() error {
	var partitions []string
	for _, id := range t.LacksReceipts() {
		if t.outputs[id].hasGrown() {
			return refusalf("the backup of %s-%d has grown since its shard has run. "+
				"If the old cluster is still running, pass the same --groups-at to each run", t.Name, id)
		}
		partitions = append(partitions, fmt.Sprint(id))
	}
	if len(partitions) == 0 {
		return nil
	}
	return refusalf("no shard with these flags has written all of partition %s", human.List(partitions))
}

// ReadReceipts finds the partitions that earlier runs have written. No step reads their records again. It must precede the scan.
func (c *Cluster) ReadReceipts(ctx context.Context, targets []*Target, rules ReceiptRules) error {
	existing := slices.DeleteFunc(active(targets), func(t *Target) bool { return t.Partitions == 0 })
	if err := c.reachReceipts(ctx, existing, rules.AreRequired); err != nil {
		if rules.AreRequired {
			return err
		}
		return ctx.Err() // Resume then compares the records.
	}
	err := forEach(ctx, existing, func(ctx context.Context, t *Target) error {
		receipts, err := c.fetchReceipts(ctx, t)
		t.keepReceipts(receipts)
		for id, r := range receipts {
			if o := t.outputs[id]; rules.accepts(o, r) {
				o.adopt(r)
			}
		}
		if !rules.AreRequired {
			return nil
		}
		return err
	})
	if rules.IsVerdict {
		for _, t := range targets {
			t.fail(cmp.Or(t.OtherFlags(), t.lackOfReceipts()))
		}
	}
	return err
}

// reachReceipts returns an error unless the receipts of the first target can be read.
func (c *Cluster) reachReceipts(ctx context.Context, targets []*Target, areRequired bool) error {
	if len(targets) == 0 {
		return nil
	}
	timeout := optionalTimeout
	if areRequired {
		timeout = progressTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, err := c.fetchReceipts(ctx, targets[0])
	return err
}

// fetchReceipts asks only for a target's own partitions, because the receipts of a large cluster have over 100 MB.
func (c *Cluster) fetchReceipts(ctx context.Context, t *Target) (map[int32]*receipt, error) {
	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group = inventory.ReceiptsGroup
	group.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: t.Name, TopicID: t.currentID(), Partitions: slices.Sorted(maps.Keys(t.outputs))}}
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Groups = append(request.Groups, group)
	receipts := map[int32]*receipt{}
	err := untilFinal(ctx, func() error {
		response, err := request.RequestWith(ctx, c.client)
		if err != nil {
			return err
		}
		for _, group := range response.Groups {
			err = cmp.Or(err, kerr.ErrorForCode(group.ErrorCode))
			for _, topic := range group.Topics {
				for _, p := range topic.Partitions {
					err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
					if r := new(receipt); t.outputs[p.Partition] != nil && json.Unmarshal([]byte(orEmpty(p.Metadata)), r) == nil {
						receipts[p.Partition] = r
					}
				}
			}
		}
		return err
	})
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, receiptsError("read", err)
	}
	return receipts, nil
}

func receiptsError(verb string, err error) error {
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		return fmt.Errorf("cannot %s the receipts: grant Read on the group %s", verb, inventory.ReceiptsGroup)
	}
	return fmt.Errorf("%s the receipts in the group %s: %w", verb, inventory.ReceiptsGroup, err)
}

// StoreReceipts states that the targets' partitions have all their records, and that the whole topics have, unless the run has only
// some partitions. originOf describes this run. A failure is the result, because the next run can store the receipts without writing
// a record.
func (c *Cluster) StoreReceipts(ctx context.Context, targets []*Target, areRequired bool, originOf func(*Target, int32) Origin) error {
	if c.isDryRun {
		return nil
	}
	if err := c.reachReceipts(ctx, active(targets), areRequired); err != nil {
		return err
	}
	var stores errgroup.Group
	stores.SetLimit(adminConcurrency)
	ctx, progress, stop := whileProgressing(ctx, errors.New("their coordinator does not respond"))
	defer stop()
	for _, t := range active(targets) {
		stores.Go(func() error {
			defer progress()
			return c.storeReceipts(ctx, t, originOf)
		})
	}
	return stores.Wait()
}

func (c *Cluster) storeReceipts(ctx context.Context, t *Target, originOf func(*Target, int32) Origin) error {
	var offsets kadm.OffsetsList
	for id, o := range t.outputs {
		r := o.receipt()
		if r != nil && (r.IsFinished || t.Original.IsPartial) {
			continue
		}
		if r == nil {
			r = o.newReceipt(originOf(t, id))
		}
		r.IsFinished = !t.Original.IsPartial
		metadata, err := r.encode()
		if err != nil {
			return receiptsError("encode", err)
		}
		offsets = append(offsets, kadm.Offset{Topic: t.Name, Partition: id, At: r.Scanned.Records, LeaderEpoch: -1, Metadata: metadata})
	}
	for some := range slices.Chunk(offsets, receiptsPerCommit) {
		if err := untilFinal(ctx, func() error { return c.admin.CommitAllOffsets(ctx, inventory.ReceiptsGroup, some.Offsets()) }); err != nil {
			return receiptsError("store", err)
		}
	}
	return nil
}

// untilFinal repeats a request while its error is retriable, as while a new partition has no leader.
func untilFinal(ctx context.Context, request func() error) error {
	for {
		if err := request(); !kerr.IsRetriable(err) || sleep.For(ctx, 10*pollInterval) != nil {
			return err
		}
	}
}
