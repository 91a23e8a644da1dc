package testbed

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/walbridge/walbridge/integration/harness/await"
)

// CompareReplicas waits until every replica of the topic is in sync and has the leader's log, byte for byte. It returns how
// many bytes one replica of the topic has. Nothing may be produced meanwhile.
func (t *Testbed) CompareReplicas(ctx context.Context, topic string) (size int64, err error) {
	if err := t.AwaitInSync(ctx, topic); err != nil {
		return 0, err
	}
	// In sync is a follower that lacks the last records for a moment.
	err = await.Until(ctx, settled, "the replicas of "+topic+" are the same", func(ctx context.Context) error {
		partitions, err := t.seen(ctx, topic)
		if err != nil {
			return err
		}
		size = 0
		for _, p := range partitions {
			for _, id := range p.Replicas[1:] {
				same, more, err := CompareLogs(t.log(p.Replicas[0], topic, p.Partition), t.log(id, topic, p.Partition))
				if err == nil && more != 0 {
					err = fmt.Errorf("wrong records: the first log has %d bytes more at its end", more)
				}
				if err != nil {
					return fmt.Errorf("%s-%d at brokers %d and %d: %w", topic, p.Partition, p.Replicas[0], id, err)
				}
				if id == p.Replicas[1] {
					size += same
				}
			}
		}
		return nil
	})
	return size, err
}

// Shorten takes the last bytes from the zone's replicas of the topic, as a loss of power does. Its broker must not run.
func (t *Testbed) Shorten(z *Zone, topic string, partitions int) error {
	for id := range int32(partitions) {
		segments, err := filepath.Glob(filepath.Join(t.log(int32(z.Broker.ID), topic, id), "*.log"))
		if err != nil || len(segments) == 0 {
			return fmt.Errorf("no segments of %s-%d in %s: %w", topic, id, z.Name, err)
		}
		last := segments[len(segments)-1]
		info, err := os.Stat(last)
		if err == nil {
			const lost = 20 << 10
			err = os.Truncate(last, max(0, info.Size()-lost))
		}
		if err != nil {
			return fmt.Errorf("lose the end of a log: %w", err)
		}
	}
	return nil
}

// log is the directory of a partition's segments.
func (t *Testbed) log(broker int32, topic string, partition int32) (dir string) {
	for _, logs := range t.Cluster.Brokers[broker-1].LogDirs {
		dir = filepath.Join(logs, fmt.Sprintf("%s-%d", topic, partition))
		if _, err := os.Stat(dir); err == nil {
			break
		}
	}
	return dir
}
