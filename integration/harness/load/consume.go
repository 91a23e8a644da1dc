package load

import (
	"context"
	"fmt"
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
	var remaining map[Partition]int64
	// ListOffsets fails briefly after a leader election.
	if err := await.Until(ctx, timeout, "the end offsets are available", func(ctx context.Context) (err error) {
		remaining, err = lastOffsets(ctx, kadm.NewClient(consumer), partitions)
		return err
	}); err != nil {
		return err
	}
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
			if p := (Partition{Topic: r.Topic, ID: r.Partition}); r.Offset >= remaining[p] {
				delete(remaining, p)
			}
		})
	}
	return nil
}

// lastOffsets returns the last offset of each partition that is not empty.
func lastOffsets(ctx context.Context, admin *kadm.Client, partitions []Partition) (map[Partition]int64, error) {
	topics := Topics(partitions)
	starts, err := admin.ListStartOffsets(ctx, topics...)
	if err != nil {
		return nil, fmt.Errorf("log start offsets: %w", err)
	}
	ends, err := admin.ListEndOffsets(ctx, topics...)
	if err != nil {
		return nil, fmt.Errorf("log end offsets: %w", err)
	}
	last := map[Partition]int64{}
	for _, p := range partitions {
		start, _ := starts.Lookup(p.Topic, p.ID)
		end, ok := ends.Lookup(p.Topic, p.ID)
		if !ok {
			return nil, fmt.Errorf("unknown partition %s-%d", p.Topic, p.ID)
		}
		if end.Err != nil {
			return nil, fmt.Errorf("log end offset of %s-%d: %w", p.Topic, p.ID, end.Err)
		}
		if end.Offset > start.Offset {
			last[p] = end.Offset - 1
		}
	}
	return last, nil
}
