package testbed

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/walbridge/walbridge/integration/harness/await"
)

// CompareReplicas waits until every replica of the topic is in the ISR and byte-identical to the leader's log. It
// returns the topic's unreplicated size in bytes. Producers must be stopped.
func (t *Testbed) CompareReplicas(ctx context.Context, topic string) (size int64, err error) {
	if err := t.AwaitInSync(ctx, topic); err != nil {
		return 0, err
	}
	// A follower in the ISR can still lag briefly.
	err = await.Until(ctx, convergenceTimeout, "the replicas of "+topic+" are the same", func(ctx context.Context) error {
		partitions, describeErr := describeTopic(ctx, t.Admin(), topic)
		if describeErr != nil {
			return describeErr
		}
		size = 0
		for _, p := range partitions {
			for _, id := range p.Replicas[1:] {
				matched, extra, compareErr := CompareLogs(t.partitionDir(p.Replicas[0], topic, p.Partition), t.partitionDir(id, topic, p.Partition))
				if compareErr == nil && extra != 0 {
					compareErr = fmt.Errorf("the leader's log is %d bytes longer", extra)
				}
				if compareErr != nil {
					return fmt.Errorf("%s-%d at brokers %d and %d: %w", topic, p.Partition, p.Replicas[0], id, compareErr)
				}
				if id == p.Replicas[1] {
					size += matched
				}
			}
		}
		return nil
	})
	return size, err
}

// partitionDir returns the directory of a replica's segments.
func (t *Testbed) partitionDir(broker int32, topic string, partition int32) (dir string) {
	for _, logs := range t.Cluster.Brokers[broker-1].LogDirs {
		dir = filepath.Join(logs, fmt.Sprintf("%s-%d", topic, partition))
		if _, err := os.Stat(dir); err == nil {
			break
		}
	}
	return dir
}
