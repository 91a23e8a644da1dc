package recovery

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/server/wal/catalog"
	"github.com/walbridge/walbridge/server/wal/restore"
	"github.com/walbridge/walbridge/server/wal/rf1/fence"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// RestoreOptions describe the broker to restore.
type RestoreOptions struct {
	BrokerID int32
	// LogDirs are the empty log.dirs on the new host.
	LogDirs []string
	// Partitions restricts the restore to these names, such as orders-3. Empty means all.
	Partitions []string
	// Kafka connects to the surviving brokers. If it is nil, the old broker is not fenced, and the restore includes all
	// stored RF=1 partitions that the broker led last.
	Kafka *kgo.Client
	// Owner is recorded in the fence marker.
	Owner incarnation.Owner
	// DryRun reports the plan without fencing or writing.
	DryRun bool
}

// Restore fences a broker and rebuilds its RF=1 partitions. The report is nil if it fails before writing.
func (j Job) Restore(ctx context.Context, o RestoreOptions) (*Report, error) {
	b := restore.Broker{Cluster: j.Config.ClusterID, ID: o.BrokerID, Dirs: o.LogDirs}
	if err := b.Check(); err != nil {
		return nil, UsageError{err}
	}
	var assigned map[catalog.Partition]bool
	if o.Kafka != nil {
		var err error
		if assigned, err = j.takeOver(ctx, o); err != nil {
			return nil, err
		}
	}
	store, err := j.openStore()
	if err != nil {
		return nil, err
	}
	defer store.Close()
	wanted := func(p catalog.Partition) bool {
		return len(o.Partitions) == 0 || slices.Contains(o.Partitions, p.String())
	}
	topics := map[string]bool{}
	logs, cat, err := j.readLogs(ctx, store, true, func(p catalog.Partition) bool {
		if !wanted(p) {
			return false
		}
		topics[p.Topic] = true
		return assigned == nil || assigned[p]
	})
	if err != nil {
		return nil, err
	}
	if o.Kafka != nil {
		if err = checkDescribeAccess(ctx, o.Kafka, slices.Sorted(maps.Keys(topics))); err != nil {
			return nil, err
		}
	}
	for _, l := range logs {
		delete(assigned, l.Partition)
	}
	report := newReport(cat)
	for _, p := range slices.SortedFunc(maps.Keys(assigned), catalog.Partition.Compare) {
		if !wanted(p) {
			continue
		}
		pin := cat.Pins.Of(p.TopicID, p.ID)
		if pin != nil {
			logs = append(logs, restore.EmptyLog(p, pin))
		}
		if pin.GetHighWatermark() == 0 {
			report.NotStored = append(report.NotStored, p.String())
		}
	}
	if assigned == nil {
		logs = b.LastLedLogs(logs)
	}
	b.AssignDirs(logs)
	if o.DryRun {
		report.DryRun = true
		for _, l := range logs {
			report.Partitions = append(report.Partitions, l.Plan())
		}
		return report.finish(nil, false)
	}
	w, stop := j.newWriter(store, logs)
	defer stop()
	report.Partitions, err = b.Restore(ctx, w, logs)
	return report.finish(err, false)
}

// takeOver checks that a restore is safe, and returns the broker's RF=1 partitions. Unless this is a dry run, it fences
// the old broker, so that a catalog that is read afterwards includes every acknowledged upload.
func (j Job) takeOver(ctx context.Context, o RestoreOptions) (map[catalog.Partition]bool, error) {
	cluster, err := describeCluster(ctx, o.Kafka, o.BrokerID)
	if err != nil {
		return nil, err
	}
	if cluster.id != j.Config.ClusterID {
		return nil, fmt.Errorf("the bootstrap server belongs to cluster %s, not %s", cluster.id, j.Config.ClusterID)
	}
	assigned, err := cluster.unreplicatedPartitions(o.BrokerID)
	if err != nil || o.DryRun {
		return assigned, err
	}
	if err := j.fence(ctx, o); err != nil {
		return nil, fmt.Errorf("fence the old broker: %w", err)
	}
	return assigned, nil
}

// fence prevents all earlier registrations of the broker from getting further RF=1 uploads acknowledged.
func (j Job) fence(ctx context.Context, o RestoreOptions) error {
	epoch, err := nextBrokerEpoch(ctx, o.Kafka)
	if err != nil {
		return fmt.Errorf("describe the KRaft quorum: %w", err)
	}
	c := j.Config
	zones, err := quorum.New(j.Open(c.Zones), quorum.Options{
		Quorum: c.Quorum, ZoneTimeout: 10 * time.Second, ReadTimeout: 10 * time.Second,
	})
	if err != nil {
		return err
	}
	err = fence.Broker{Zones: zones.Strict(c.ClusterID), Cluster: c.ClusterID, ID: o.BrokerID}.Fence(ctx, epoch, o.Owner)
	go func() { _ = zones.Close() }() // Close waits for stragglers, which must not delay the restore.
	return err
}
