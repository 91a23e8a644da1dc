package load

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/await"
)

// Count returns the number of records that are visible at the isolation level.
func Count(ctx context.Context, client []kgo.Opt, partitions []Partition, level kgo.IsolationLevel) (n int, err error) {
	err = Read(ctx, append(slices.Clone(client), kgo.FetchIsolationLevel(level)), partitions, func(*kgo.Record) { n++ })
	return n, err
}

// Read calls visit for every data record of the partitions, from the log start offset to the current high watermark.
// Only ctx bounds its duration.
func Read(ctx context.Context, client []kgo.Opt, partitions []Partition, visit func(*kgo.Record)) error {
	consume := map[string]map[int32]kgo.Offset{}
	for _, p := range partitions {
		if consume[p.Topic] == nil {
			consume[p.Topic] = map[int32]kgo.Offset{}
		}
		consume[p.Topic][p.ID] = kgo.NewOffset().AtStart()
	}
	consumer, err := kgo.NewClient(slices.Concat(client, []kgo.Opt{kgo.ConsumePartitions(consume), kgo.KeepControlRecords()})...)
	if err != nil {
		return err
	}
	defer consumer.Close()
	var remaining map[Partition]Range
	// ListOffsets fails briefly after a leader election.
	if err := await.Until(ctx, timeout, "the end offsets are available", func(ctx context.Context) (err error) {
		remaining, err = Ranges(ctx, kadm.NewClient(consumer), partitions)
		return err
	}); err != nil {
		return err
	}
	maps.DeleteFunc(remaining, func(_ Partition, r Range) bool { return r.End <= r.Start })
	for len(remaining) > 0 {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("consume (%d partitions remaining): %w", len(remaining), err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				visit(r)
			}
			// The last offset of a log is a transaction's marker or a committed record.
			if p := (Partition{Topic: r.Topic, ID: r.Partition}); r.Offset >= remaining[p].End-1 {
				delete(remaining, p)
			}
		})
	}
	return nil
}

// Range is a partition's log start offset and high watermark.
type Range struct{ Start, End int64 }

// Ranges returns the offset range of each partition. It fails if one is unknown or has no leader.
func Ranges(ctx context.Context, admin *kadm.Client, partitions []Partition) (map[Partition]Range, error) {
	set := kadm.TopicsSet{}
	for _, p := range partitions {
		set.Add(p.Topic, p.ID)
	}
	topics := set.Topics()
	starts, err := admin.ListStartOffsets(ctx, topics...)
	if err != nil {
		return nil, fmt.Errorf("log start offsets: %w", err)
	}
	ends, err := admin.ListEndOffsets(ctx, topics...)
	if err != nil {
		return nil, fmt.Errorf("log end offsets: %w", err)
	}
	ranges := map[Partition]Range{}
	for _, p := range partitions {
		start, hasStart := starts.Lookup(p.Topic, p.ID)
		end, hasEnd := ends.Lookup(p.Topic, p.ID)
		if !hasStart || !hasEnd {
			return nil, fmt.Errorf("unknown partition %s-%d", p.Topic, p.ID)
		}
		if err := errors.Join(start.Err, end.Err); err != nil {
			return nil, fmt.Errorf("offsets of %s-%d: %w", p.Topic, p.ID, err)
		}
		ranges[p] = Range{start.Offset, end.Offset}
	}
	return ranges, nil
}
