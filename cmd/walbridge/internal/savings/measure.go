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
	// interval is the sampling interval. It is short enough that a segment deletion outweighs the appends.
	interval = 10 * time.Second
	// timeout applies to all requests of one sample.
	timeout = 30 * time.Second
)

// Describe returns the cluster's brokers and topic routing.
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

// Measure samples the cluster's logs for d or until ctx is canceled, and calls report after each sample. If the last
// sample fails, it returns the load so far with the error. The load's duration is zero without two samples.
func Measure(ctx context.Context, client *kadm.Client, d time.Duration, report func(Load)) (Load, error) {
	var m Meter
	sample := func() error {
		logs, err := sampleLogs(ctx, client)
		if err == nil {
			m.Add(time.Now(), logs)
			report(m.Load())
		}
		return err
	}
	if err := sample(); err != nil {
		return Load{}, err
	}
	var err error
	for end := time.Now().Add(d); time.Now().Before(end); {
		select {
		case <-time.After(min(interval, time.Until(end))):
			err = sample()
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			if l := m.Load(); l.Duration > 0 {
				return l, nil
			}
			return Load{}, ctx.Err()
		}
	}
	return m.Load(), err
}

// sampleLogs samples all partitions that have a leader.
func sampleLogs(ctx context.Context, client *kadm.Client) (map[Partition]Log, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	m, err := client.Metadata(ctx)
	if err != nil {
		return nil, fmt.Errorf("fetch metadata: %w", err)
	}
	if len(m.Topics) == 0 {
		return nil, nil
	}
	ends, err := client.ListEndOffsets(ctx, m.Topics.Names()...) // Without names, internal topics are left out.
	if err != nil && len(ends) == 0 {
		return nil, fmt.Errorf("list end offsets: %w", err)
	}
	// Unreachable brokers are omitted from this sample.
	dirs, err := client.DescribeAllLogDirs(ctx, nil)
	if err != nil && len(dirs) == 0 {
		return nil, fmt.Errorf("describe log dirs (requires permission to Describe the cluster): %w", err)
	}
	logs := map[Partition]Log{}
	m.Topics.EachPartition(func(p kadm.PartitionDetail) {
		end, ok := ends.Lookup(p.Topic, p.Partition)
		if size, found := logSize(dirs[p.Leader], p); found && ok && end.Err == nil {
			logs[Partition{p.Topic, p.Partition}] = Log{
				Leader: p.Leader, Replicas: p.Replicas, End: end.Offset, Size: size,
			}
		}
	})
	if len(logs) == 0 {
		return nil, errors.New("no log sizes returned; check the permission to Describe the cluster")
	}
	return logs, nil
}

// logSize returns a log's size in bytes, ignoring the future replica of a move between log directories.
func logSize(dirs kadm.DescribedLogDirs, p kadm.PartitionDetail) (int64, bool) {
	for _, dir := range dirs {
		if log, ok := dir.Topics.Lookup(p.Topic, p.Partition); ok && !log.IsFuture {
			return log.Size, true
		}
	}
	return 0, false
}
