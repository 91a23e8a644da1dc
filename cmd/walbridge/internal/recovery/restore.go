package recovery

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/quorum"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/catalog"
	"github.com/walbridge/walbridge/server/fence"
	"github.com/walbridge/walbridge/server/incarnation"
	"github.com/walbridge/walbridge/server/restore"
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
		lost, epoch, err := b.LostPartitions(ctx, o.Kafka)
		if err != nil {
			return nil, err
		}
		assigned = lost
		// Fence before reading, so that the catalog includes every acknowledged upload.
		if !o.DryRun {
			if err := j.fence(ctx, o, epoch); err != nil {
				return nil, fmt.Errorf("fence the old broker: %w", err)
			}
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
	cat := catalog.New(b.Cluster, store, true, func(e *framev1.Entry) bool {
		p := catalog.PartitionOf(e)
		if !wanted(p) {
			return false
		}
		topics[e.GetTopic()] = true
		return assigned == nil || assigned[p]
	})
	report, err := j.readCatalog(ctx, cat)
	if err != nil {
		return nil, err
	}
	if o.Kafka != nil {
		if err = restore.CheckDescribeAccess(ctx, o.Kafka, slices.Sorted(maps.Keys(topics))); err != nil {
			return nil, err
		}
	}
	for p := range assigned {
		if wanted(p) && !cat.Has(p) {
			report.NotStored = append(report.NotStored, p.String())
		}
	}
	slices.Sort(report.NotStored)
	logs := restore.Logs(cat)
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

// fence prevents broker epochs below epoch from getting further RF=1 uploads acknowledged.
func (j Job) fence(ctx context.Context, o RestoreOptions, epoch int64) error {
	c := j.Config
	zones, err := quorum.New(j.Open(c.Zones), quorum.Options{
		Quorum: c.Quorum, ZoneTimeout: 10 * time.Second, ReadTimeout: 10 * time.Second,
	})
	if err != nil {
		return err
	}
	err = fence.Broker{Zones: zones, Cluster: c.ClusterID, ID: o.BrokerID}.Fence(ctx, epoch, o.Owner)
	go func() { _ = zones.Close() }() // Close waits for stragglers, which must not delay the restore.
	return err
}
