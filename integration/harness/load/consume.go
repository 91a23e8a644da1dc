package load

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/await"
)

// Count is Read with that isolation level, and returns the number of records.
func Count(ctx context.Context, client []kgo.Opt, partitions []Partition, level kgo.IsolationLevel) (n int, err error) {
	err = Read(ctx, append(slices.Clone(client), kgo.FetchIsolationLevel(level)), partitions, func(*kgo.Record) { n++ })
	return n, err
}

// Read calls see for every record of the partitions, from log start to log end. client has the options to connect to
// the brokers and to read. It ends when ctx does.
func Read(ctx context.Context, client []kgo.Opt, partitions []Partition, see func(*kgo.Record)) error {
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
	var left map[Partition]int64
	// A newly elected leader does not know yet.
	if err := await.Until(ctx, timeout, "the leaders know their log ends", func(ctx context.Context) (err error) {
		left, err = lastOffsets(ctx, kadm.NewClient(consumer), partitions)
		return err
	}); err != nil {
		return err
	}
	for len(left) > 0 {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("consume, %d partitions not yet to their end: %w", len(left), err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				see(r)
			}
			// The last offset of a log is a transaction's marker or a committed record.
			if p := (Partition{Topic: r.Topic, ID: r.Partition}); r.Offset >= left[p] {
				delete(left, p)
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
			return nil, fmt.Errorf("the broker does not know %s-%d", p.Topic, p.ID)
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
