package recovery

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/fence"
	"github.com/walbridge/walbridge/server/backup/restore"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// RestoreOptions describe the broker to restore.
type RestoreOptions struct {
	BrokerID int32
	// LogDirs are the empty log.dirs on the new host.
	LogDirs []string
	// Partitions restricts the restore to these names, such as orders-3. Empty means all.
	Partitions []string
	// Kafka connects to the surviving brokers.
	Kafka *kgo.Client
	// Owner is recorded in the fence marker.
	Owner incarnation.Owner
	// DryRun reports the plan without fencing or writing.
	DryRun bool
}

// includes reports whether the user has selected the partition.
func (o RestoreOptions) includes(p catalog.Partition) bool {
	return len(o.Partitions) == 0 || slices.Contains(o.Partitions, p.String())
}

// Restore fences a broker and rebuilds its RF=1 partitions. The report is nil if it fails before writing.
func (j Job) Restore(ctx context.Context, o RestoreOptions) (*Report, error) {
	broker := restore.Broker{Cluster: j.Config.ClusterID, ID: o.BrokerID, Dirs: o.LogDirs}
	if err := broker.Check(); err != nil {
		return nil, UsageError{err}
	}
	assigned, err := j.takeOver(ctx, o)
	if err != nil {
		return nil, err
	}

	store, err := j.openStore()
	if err != nil {
		return nil, err
	}
	defer store.Close()
	stored, err := j.readAssignedLogs(ctx, store, o, assigned)
	if err != nil {
		return nil, err
	}

	report := newReport(stored.catalog)
	logs := stored.logs
	for _, p := range partitionsWithoutLog(assigned, stored.logs) {
		if !o.includes(p) {
			continue
		}
		// A retention pin records a partition's offsets even after all of its records have expired.
		pin := stored.catalog.Pins.Of(p.TopicID, p.ID)
		if pin != nil {
			logs = append(logs, restore.EmptyLog(p, pin))
		}
		if pin.GetHighWatermark() == 0 {
			report.NotStored = append(report.NotStored, p.String())
		}
	}
	broker.AssignDirs(logs)

	if o.DryRun {
		report.DryRun = true
		for _, l := range logs {
			report.Partitions = append(report.Partitions, l.Plan())
		}
		report.setRestoreResult(nil)
		return report, nil
	}
	w, stopProgress := j.newWriter(store, logs)
	defer stopProgress()
	report.Partitions, err = broker.Restore(ctx, w, logs)
	report.setRestoreResult(err)
	return report, err
}

// readAssignedLogs returns the stored logs that are both selected and assigned.
//
// It fails if the Kafka client may not describe a stored topic. Such a topic is missing from assigned, so its
// partitions would silently not be restored.
func (j Job) readAssignedLogs(
	ctx context.Context, store catalog.Store, o RestoreOptions, assigned map[catalog.Partition]bool,
) (storedLogs, error) {
	storedTopics := map[string]bool{}
	includes := func(p catalog.Partition) bool {
		if !o.includes(p) {
			return false
		}
		storedTopics[p.Topic] = true
		return assigned[p]
	}
	stored, err := j.readLogs(ctx, store, logSelection{includes: includes})
	if err != nil {
		return storedLogs{}, err
	}
	if err := checkDescribeAccess(ctx, o.Kafka, slices.Sorted(maps.Keys(storedTopics))); err != nil {
		return storedLogs{}, err
	}
	return stored, nil
}

// partitionsWithoutLog returns the assigned partitions that have none of the logs, sorted.
func partitionsWithoutLog(assigned map[catalog.Partition]bool, logs []restore.Log) []catalog.Partition {
	remaining := maps.Clone(assigned)
	for _, l := range logs {
		delete(remaining, l.Partition)
	}
	return slices.SortedFunc(maps.Keys(remaining), catalog.Partition.Compare)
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
	if err != nil {
		return nil, err
	}
	if o.DryRun {
		return assigned, nil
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
	options := quorum.Options{Quorum: c.Quorum, ZoneTimeout: requestTimeout, ReadTimeout: requestTimeout}
	zones, err := quorum.New(j.Open(c.Zones), options)
	if err != nil {
		return err
	}
	broker := fence.Broker{Zones: zones.Strict(c.ClusterID), Cluster: c.ClusterID, ID: o.BrokerID}
	err = broker.Fence(ctx, epoch, o.Owner)
	go func() { _ = zones.Close() }() // Close waits for the writes to slow zones, which must not delay the restore.
	return err
}
