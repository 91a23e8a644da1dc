package savings

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// interval is the time between two looks at the logs. A log that loses a segment meanwhile is noticed by its size.
	interval = 10 * time.Second
	// timeout is for all that one look asks the brokers.
	timeout = 30 * time.Second
)

// Describe returns the cluster.
func Describe(ctx context.Context, client *kgo.Client) (Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	m, err := kadm.NewClient(client).Metadata(ctx)
	if err != nil {
		return Cluster{}, err
	}
	c := Cluster{ID: m.Cluster, Brokers: map[int32]Broker{}}
	for _, b := range m.Brokers {
		broker := Broker{Host: b.Host}
		if b.Rack != nil {
			broker.Rack = *b.Rack
		}
		c.Brokers[b.NodeID] = broker
	}
	c.Routing, err = describeRouting(ctx, client, m.Topics)
	return c, err
}

// Measure looks at the cluster's logs for the time d, or until ctx ends, and reports what it has found so far after each
// look. An error says why the end is missing, or everything if Load took no time.
func Measure(ctx context.Context, client *kadm.Client, d time.Duration, report func(Load)) (Load, error) {
	var m Meter
	look := func() error {
		logs, err := read(ctx, client)
		if err == nil {
			m.Add(time.Now(), logs)
			report(m.Load())
		}
		return err
	}
	if err := look(); err != nil {
		return Load{}, err
	}
	var err error
	for end := time.Now().Add(d); time.Now().Before(end); {
		select {
		case <-time.After(min(interval, time.Until(end))):
			err = look()
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			if l := m.Load(); l.Took > 0 {
				return l, nil
			}
			return Load{}, ctx.Err()
		}
	}
	return m.Load(), err
}

// read asks the brokers for the logs of all partitions that have a leader.
func read(ctx context.Context, client *kadm.Client) (map[Partition]Log, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	m, err := client.Metadata(ctx)
	if err != nil {
		return nil, fmt.Errorf("topics: %w", err)
	}
	if len(m.Topics) == 0 {
		return nil, nil
	}
	ends, err := client.ListEndOffsets(ctx, m.Topics.Names()...) // Without names, internal topics are left out.
	if err != nil && len(ends) == 0 {
		return nil, fmt.Errorf("log ends: %w", err)
	}
	// The logs of brokers that do not answer are missing this time.
	dirs, err := client.DescribeAllLogDirs(ctx, nil)
	if err != nil && len(dirs) == 0 {
		return nil, fmt.Errorf("sizes of logs, which takes the permission to Describe the cluster: %w", err)
	}
	logs := map[Partition]Log{}
	m.Topics.EachPartition(func(p kadm.PartitionDetail) {
		end, ok := ends.Lookup(p.Topic, p.Partition)
		if size, found := sizeOf(dirs[p.Leader], p); found && ok && end.Err == nil {
			logs[Partition{p.Topic, p.Partition}] = Log{Leader: p.Leader, Replicas: p.Replicas, End: end.Offset, Size: size}
		}
	})
	if len(logs) == 0 {
		return nil, errors.New("the brokers do not say how large their logs are: that takes the permission to Describe the cluster")
	}
	return logs, nil
}

// sizeOf returns how large a log is. One that moves to another directory is in both.
func sizeOf(dirs kadm.DescribedLogDirs, p kadm.PartitionDetail) (int64, bool) {
	for _, dir := range dirs {
		if log, ok := dir.Topics.Lookup(p.Topic, p.Partition); ok && !log.IsFuture {
			return log.Size, true
		}
	}
	return 0, false
}
