package backuprestore

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/fence"
	"github.com/walbridge/walbridge/server/backup/restore"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// RestoreOptions describe the broker to restore.
type RestoreOptions struct {
	BrokerID int32
	// LogDirs are all of the broker's log.dirs.
	LogDirs []string
	// Partitions restricts the restore to these names, such as orders-3. Empty means all.
	Partitions []string
	// Cluster queries the surviving brokers.
	Cluster Cluster
	// Owner is recorded in the fence marker.
	Owner incarnation.Owner
	// DryRun reports the plan without fencing or writing.
	DryRun bool
	// AcceptDataLoss lets the broker start with incomplete logs.
	AcceptDataLoss bool
}

// includes reports whether the user has selected the partition.
func (o RestoreOptions) includes(p catalog.Partition) bool {
	return len(o.Partitions) == 0 || slices.Contains(o.Partitions, p.String())
}

// CheckFormatted returns the report of a restore that has nothing to do, or nil unless all log directories are formatted.
// It needs no configuration and no network.
func CheckFormatted(logDirs []string) *Report {
	_, unformatted := restore.SplitDirs(logDirs)
	if len(unformatted) > 0 {
		return nil
	}
	return skippedReport("the log directories are formatted")
}

func skippedReport(reason string) *Report {
	return &Report{OK: true, Skipped: reason, Partitions: []restore.Result{}, Problems: []catalog.Problem{}}
}

// Restore fences a broker, and writes the RF=1 partitions that its formatted log directories lack into the other ones. It
// formats those only if the report is OK or the loss is accepted. The report is nil if Restore fails before writing.
//
// If the configuration has no cluster ID, Restore sets that of the cluster.
func (j Job) Restore(ctx context.Context, o RestoreOptions) (*Report, error) {
	if j.Config.ClusterID == "" {
		cluster, err := awaitCluster(ctx, o.Cluster, func(*clusterState) error { return nil })
		if err != nil {
			return nil, fmt.Errorf("%w; for a new cluster, pass --cluster-id", err)
		}
		j.Config.ClusterID = cluster.id
	}
	broker := &restore.Broker{Cluster: j.Config.ClusterID, ID: o.BrokerID}
	broker.Formatted, broker.Dirs = restore.SplitDirs(o.LogDirs)
	if err := broker.Check(); err != nil {
		return nil, UsageError{err}
	}
	store, err := j.openStore()
	if err != nil {
		return nil, err
	}
	defer store.Close()

	r := restoration{Job: j, RestoreOptions: o, broker: broker, store: store}
	r.initialPins, err = catalog.ReadPins(ctx, store, broker.Cluster)
	if err != nil {
		return nil, fmt.Errorf("cannot tell whether broker %d is new: %w", broker.ID, err)
	}
	isNew, err := r.isNewBroker(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot tell whether broker %d is new: %w", broker.ID, err)
	}
	if isNew {
		return skippedReport(fmt.Sprintf("the buckets have no backup of broker %d in cluster %s", broker.ID, broker.Cluster)), nil
	}
	return r.run(ctx)
}

// restoration is one run of [Job.Restore].
type restoration struct {
	Job
	RestoreOptions
	broker *restore.Broker
	store  catalog.Store
	// initialPins were read before the fence, so their offsets may be stale.
	initialPins *catalog.Pins
}

// isNewBroker reports whether nothing shows that the broker has had records.
func (r restoration) isNewBroker(ctx context.Context) (bool, error) {
	if r.broker.IsUnfinished() {
		return false, nil
	}
	hasBackup, err := r.hasBackup(ctx)
	if err != nil || hasBackup {
		return false, err
	}
	// The buckets also look empty with a wrong cluster ID or a wrong URL. A running cluster reveals those mistakes.
	probeCtx, cancel := context.WithTimeout(ctx, newClusterTimeout)
	defer cancel()
	cluster, err := r.Cluster.describe(probeCtx)
	if err != nil {
		return true, ctx.Err() // The first brokers of a new cluster have no cluster to query.
	}
	if err := cluster.checkID(r.broker.Cluster); err != nil {
		return false, err
	}
	return len(cluster.lostPartitions(r.broker)) == 0, nil
}

// hasBackup reports whether the broker has stored pins or records. A daemon's claim does not count, because the daemon
// of a new broker may be running already.
func (r restoration) hasBackup(ctx context.Context) (bool, error) {
	if len(r.initialPins.StoredBy(r.broker.ID)) > 0 || r.initialPins.IsOutdated(r.broker.ID) {
		return true, nil
	}
	hasWindow := false
	err := catalog.Walk(ctx, r.store, catalog.Root(r.broker.Cluster, &r.broker.ID), func(dir catalog.Dir) error {
		if dir.Level == catalog.IncarnationLevel && dir.Incarnation == incarnation.Relay {
			return fs.SkipDir
		}
		hasWindow = hasWindow || dir.Level == catalog.WindowLevel
		return nil
	})
	return hasWindow, err
}

func (r restoration) run(ctx context.Context) (*Report, error) {
	lost, err := r.takeOver(ctx)
	if err != nil {
		return nil, err
	}
	stored, err := r.readLostLogs(ctx, lost)
	if err != nil {
		return nil, err
	}
	logs, report := r.plan(lost, stored)
	r.broker.AssignDirs(logs)
	if r.DryRun {
		for _, l := range logs {
			report.Partitions = append(report.Partitions, l.Plan())
		}
		report.setRestoreResult(nil)
		return report, nil
	}

	w, stopProgress := r.newWriter(r.store, logs)
	defer stopProgress()
	report.Partitions, err = r.broker.Restore(ctx, w, logs)
	report.setRestoreResult(err)
	if err == nil && (report.OK || r.AcceptDataLoss) {
		err = r.broker.Commit()
		report.setRestoreResult(err)
	}
	return report, err
}

// takeOver checks that a restore is safe, and returns the lost partitions. Unless this is a dry run, it fences the old
// broker, so that a catalog that is read afterwards includes every acknowledged upload.
func (r restoration) takeOver(ctx context.Context) (lost map[catalog.Partition]bool, _ error) {
	cluster, err := awaitCluster(ctx, r.Cluster, func(c *clusterState) error {
		return cmp.Or(c.checkID(r.broker.Cluster), c.checkOffline(r.broker.ID), c.checkReplicated(r.broker))
	})
	if err != nil {
		return nil, err
	}
	lost = cluster.lostPartitions(r.broker)
	if err := r.checkSelection(lost); err != nil {
		return nil, err
	}
	if r.DryRun {
		return lost, nil
	}
	if err := r.fence(ctx, cluster.nextBrokerEpoch); err != nil {
		return nil, fmt.Errorf("fence the old broker: %w", err)
	}
	return lost, nil
}

// checkSelection returns an error if the user has selected a partition that is not lost.
func (r restoration) checkSelection(lost map[catalog.Partition]bool) error {
	isLost := map[string]bool{}
	for p := range lost {
		isLost[p.String()] = true
	}
	for _, name := range r.Partitions {
		if !isLost[name] {
			return usageErrorf("--partition %s: broker %d has not lost an RF=1 partition with this name", name, r.broker.ID)
		}
	}
	return nil
}

// fence prevents the broker's registrations below epoch from getting uploads acknowledged that r.store lacks.
func (r restoration) fence(ctx context.Context, epoch int64) error {
	c := r.Config
	options := quorum.Options{Quorum: c.Quorum, ZoneTimeout: requestTimeout, ReadTimeout: requestTimeout}
	zones, err := quorum.New(r.Open(c.Zones), options)
	if err != nil {
		return err
	}
	broker := fence.Broker{Zones: zones.Strict(c.ClusterID), Cluster: c.ClusterID, ID: r.broker.ID}
	err = broker.Fence(ctx, epoch, r.Owner, r.store)
	go func() { _ = zones.Close() }() // Close waits for the writes to slow zones, which must not delay the restore.
	return err
}

// readLostLogs returns the stored logs that are both lost and selected.
//
// It fails if the Kafka client may not describe a topic that the buckets name. The cluster's metadata omits such a topic,
// so its partitions would silently not be restored.
func (r restoration) readLostLogs(ctx context.Context, lost map[catalog.Partition]bool) (storedLogs, error) {
	topics := map[string]bool{}
	includes := func(p catalog.Partition) bool {
		topics[p.Topic] = true
		return lost[p] && r.includes(p)
	}
	stored := storedLogs{catalog: &catalog.Catalog{}}
	if len(lost) > 0 { // Reading the catalog can take hours.
		var err error
		stored, err = r.readLogs(ctx, r.store, includes)
		if err != nil {
			return storedLogs{}, err
		}
	}
	for _, pin := range r.initialPins.StoredBy(r.broker.ID) {
		topics[pin.GetTopic()] = true
	}
	return stored, r.Cluster.checkDescribeAccess(ctx, slices.Sorted(maps.Keys(topics)))
}

// plan returns the logs to write, and a report with the losses that their offsets do not show.
func (r restoration) plan(lost map[catalog.Partition]bool, stored storedLogs) ([]restore.Log, *Report) {
	report := newReport(stored.catalog)
	report.DryRun = r.DryRun
	report.ignoreProblemsOutside(frame.Dir(r.broker.Cluster, r.broker.ID))
	logs := stored.logs
	hasLog := map[catalog.Partition]bool{}
	for _, l := range logs {
		hasLog[l.Partition] = true
	}
	for _, p := range slices.SortedFunc(maps.Keys(lost), catalog.Partition.Compare) {
		if !r.includes(p) {
			report.addLoss(p, "--partition excludes it, and no formatted --log-dir has it")
			continue
		}
		// A pin records a partition's offsets even if it has no records.
		pin := stored.catalog.Pins.Of(p.TopicID, p.ID)
		if pin != nil && !hasLog[p] {
			logs = append(logs, restore.EmptyLog(p, pin))
		}
		lastIgnored, hasIgnored := stored.ignoredUpTo[p]
		switch {
		case hasIgnored:
			report.addLoss(p, fmt.Sprintf("--leader-epoch discards the records of later leaders, up to offset %d", lastIgnored))
		case pin == nil:
			report.addLoss(p, "the buckets have no retention pin of its leader, so its end offset is unknown")
		case stored.catalog.Pins.IsOutdated(r.broker.ID):
			report.addLoss(p, "the broker's latest retention pins are corrupt, so its end offset is unknown")
		case !pin.GetBackedUp():
			report.addLoss(p, "it is not backed up, so its end offset is unknown")
		}
	}
	return logs, report
}

// ignoreProblemsOutside forgets the corrupt objects of other brokers. Such an object cannot hide the end of a log that
// this broker has led since, and a gap is reported anyway.
func (r *Report) ignoreProblemsOutside(brokerDir string) {
	listed := len(r.Problems)
	r.Problems = slices.DeleteFunc(r.Problems, func(p catalog.Problem) bool { return !strings.HasPrefix(p.Object, brokerDir+"/") })
	r.Corrupt -= listed - len(r.Problems)
}
