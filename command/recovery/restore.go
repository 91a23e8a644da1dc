package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/internal/usage"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/recovery/restore"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/fence"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// ReplayCommand returns the records that a restore cannot.
const ReplayCommand = "`walbridge backup replay --config FILE --bootstrap-server HOST:PORT --topic NAME`"

// noClusterRemedy ends the error of a broker that has a backup, but no other broker to query.
const noClusterRemedy = "A restore needs the cluster's metadata from another broker. If the controllers run on other nodes, start a spare " +
	"broker with a new node.id, and add it to --bootstrap-server. Otherwise format the empty disks, start the broker, and run " +
	ReplayCommand + ". If no disk has the metadata any more, format them with a new cluster id, and restart the daemon"

// RestoreOptions describe the broker to restore.
type RestoreOptions struct {
	ServerProperties
	// Cluster queries the surviving brokers.
	Cluster Cluster
	// BootstrapServers are the addresses through which it does so.
	BootstrapServers []string
	// Owner is recorded in the fence marker.
	Owner incarnation.Owner
	// DryRun reports the plan without fencing or writing. On a broker that has lost nothing, it checks the other options.
	DryRun bool
	// AcceptDataLoss lets the broker start with incomplete logs.
	AcceptDataLoss bool
}

// CheckFormatted returns the report of a restore that has nothing to do, or nil if a log directory is empty or missing.
// It needs no configuration and no network.
func CheckFormatted(logDirs []string) (*Report, error) {
	broker, err := restore.NewBroker(logDirs)
	if err != nil || len(broker.Dirs) > 0 {
		return nil, err
	}
	report := skippedReport("the log directories are formatted")
	for _, failure := range broker.Failures {
		report.addWarning("a log directory has failed, so its partitions stay offline until you replace the disk: %v", failure)
	}
	return report, nil
}

func skippedReport(format string, args ...any) *Report {
	report := newReport(&catalog.Catalog{})
	report.OK = true
	report.Skipped = fmt.Sprintf(format, args...)
	return report
}

// Restore fences a broker, and writes the RF=1 partitions that its formatted log directories lack into the other ones. It
// formats those only if the report is OK or the loss is accepted. The report is nil if Restore fails before writing.
//
// Restore stops a start only to protect records that were selected for the backup, and it never takes an error for evidence
// that there are none (ADR 11). If the configuration has no cluster ID, Restore sets that of the cluster.
func (j Job) Restore(ctx context.Context, o RestoreOptions) (*Report, error) {
	broker, err := restore.NewBroker(o.LogDirs)
	if err != nil {
		return nil, err
	}
	broker.ID = o.NodeID
	broker.Cluster = j.Config.ClusterID
	r := restoration{Job: j, RestoreOptions: o, broker: broker}
	if o.DryRun && len(broker.Dirs) == 0 {
		return r.rehearse(ctx)
	}

	if _, err := describeWithin(ctx, o.Cluster, newClusterTimeout); err != nil {
		return r.runWithoutCluster(ctx)
	}
	return r.run(ctx)
}

// restoration is one run of [Job.Restore].
type restoration struct {
	Job
	RestoreOptions
	broker *restore.Broker
}

// runWithoutCluster waits for the cluster, unless the buckets show that nothing is at stake. The first brokers of a new cluster
// have no cluster to query.
func (r restoration) runWithoutCluster(ctx context.Context) (*Report, error) {
	hasBackup, bucketErr := r.hasLostBackup(ctx)
	if bucketErr == nil && !hasBackup {
		return skippedReport("no cluster responds, and the buckets have no backup of broker %d that its disks lack", r.broker.ID), nil
	}
	if err := r.broker.Check(); err != nil && hasBackup {
		return nil, usage.Wrap(err)
	}
	report, err := r.run(ctx)
	if bucketErr != nil && errors.Is(err, errNoCluster) {
		return nil, fmt.Errorf("cannot tell whether broker %d has a backup: %w; %w", r.broker.ID, bucketErr, err)
	}
	if r.Config.ClusterID == "" && errors.Is(err, errNoCluster) {
		return nil, fmt.Errorf("%w. If the backup is that of another cluster, pass this one's --cluster-id", err)
	}
	return report, err
}

func (r restoration) run(ctx context.Context) (*Report, error) {
	cluster, err := r.awaitSessionExpiry(ctx)
	if err != nil {
		return nil, err
	}
	r.Config.ClusterID = cluster.id
	r.broker.Cluster = cluster.id
	needsBuckets, err := r.needsBuckets(ctx, cluster)
	if err != nil {
		return nil, err
	}
	if !needsBuckets {
		return r.write(ctx, nil, evidence{cluster: cluster, pins: &catalog.Pins{}})
	}

	store, err := r.openStore()
	if err != nil {
		return nil, err
	}
	defer store.Close()
	found, err := r.takeOver(ctx, store, cluster)
	if err != nil {
		return nil, err
	}
	return r.write(ctx, store, found)
}

// awaitSessionExpiry describes the cluster once the controller has fenced the broker, and has moved its leaderships.
func (r restoration) awaitSessionExpiry(ctx context.Context) (*clusterState, error) {
	defer r.Progress(func() string { return "waiting for the cluster, and for the broker's session to expire" })()
	cluster, err := awaitCluster(ctx, r.Cluster, func(c *clusterState) error {
		return cmp.Or(c.checkID(r.broker.Cluster), c.checkOffline(r.broker.ID))
	})
	if errors.Is(err, errNoCluster) {
		return nil, fmt.Errorf("%w. %s", err, noClusterRemedy)
	}
	return cluster, err
}

// needsBuckets reports whether the broker may have lost the only copy of a partition that has a backup.
func (r restoration) needsBuckets(ctx context.Context, cluster *clusterState) (bool, error) {
	endangered := slices.Concat(cluster.lostPartitions(r.broker), cluster.lostDuringReassignment(r.broker))
	if slices.ContainsFunc(endangered, partitionState.isEligible) {
		return true, nil
	}
	accessErr := r.Cluster.checkSeesAllTopics(ctx)
	if accessErr == nil {
		return false, nil
	}
	hasBackup, err := r.hasLostBackup(ctx)
	if err != nil {
		return false, fmt.Errorf("the cluster may hide topics: %w; the buckets do not respond: %w", accessErr, err)
	}
	return hasBackup, nil
}

// hasLostBackup reports whether the buckets show a backup of the broker that its formatted directories may lack. Without a
// cluster ID, it searches the backups of all clusters.
func (r restoration) hasLostBackup(ctx context.Context) (bool, error) {
	if r.broker.IsUnfinished() {
		return true, nil
	}
	clusters, err := r.clustersToSearch(ctx)
	if err != nil {
		return false, err
	}
	for _, cluster := range clusters {
		hasBackup, err := r.hasLostBackupIn(ctx, cluster)
		if err != nil || hasBackup {
			return hasBackup, err
		}
	}
	return false, nil
}

// hasLostBackupIn is hasLostBackup for one cluster. A daemon's claim does not count, because the daemon of a new broker may
// be running already.
func (r restoration) hasLostBackupIn(ctx context.Context, cluster string) (bool, error) {
	store, err := r.inCluster(cluster).openStore()
	if err != nil {
		return false, err
	}
	defer store.Close()
	pins, err := catalog.ReadPins(ctx, store, cluster)
	if err != nil {
		return false, err
	}
	hasRecords := false
	err = catalog.Walk(ctx, store, catalog.Root(cluster, &r.broker.ID), func(dir catalog.Dir) error {
		if dir.IsRelayed() {
			return fs.SkipDir
		}
		hasRecords = hasRecords || dir.Level == catalog.WindowLevel
		return nil
	})
	own := pins.StoredBy(r.broker.ID)
	hasLostPin := slices.ContainsFunc(own, func(pin *framev1.Pin) bool {
		name := catalog.Partition{Topic: pin.GetTopic(), ID: pin.GetPartition()}.String()
		return !r.broker.Has(name) && (catalog.IsSelected(pin) || hasRecords)
	})
	return hasLostPin || pins.IsOutdated(r.broker.ID) || (hasRecords && len(own) == 0), err
}

// takeOver fences the old broker, unless this is a dry run, and then reads the backup of the lost partitions. That order
// makes the result include every acknowledged upload.
func (r restoration) takeOver(ctx context.Context, store catalog.Store, cluster *clusterState) (evidence, error) {
	found, err := r.readEvidence(ctx, store, cluster)
	if err != nil {
		return evidence{}, err
	}

	isLost := map[catalog.Partition]bool{}
	lostTopics := map[string]bool{}
	for _, p := range cluster.lostPartitions(r.broker) {
		isLost[p.id()] = true
		lostTopics[p.Topic] = true
	}
	if len(isLost) > 0 && !r.DryRun {
		if err := r.fence(ctx, store, cluster.nextBrokerEpoch); err != nil {
			return evidence{}, fmt.Errorf("fence the old broker: %w", err)
		}
	}
	storedTopics := map[string]bool{}
	found.stored = catalog.New(cluster.id, store, func(p catalog.Partition) bool {
		storedTopics[p.Topic] = true
		return isLost[p]
	})
	found.stored.HasTopic = func(name string) bool {
		storedTopics[name] = true
		return lostTopics[name]
	}
	defer r.showIndexing(found.stored)()
	if err := found.stored.Read(ctx); err != nil {
		return evidence{}, fmt.Errorf("read object indexes: %w", err)
	}
	found.pins = found.stored.Pins
	// The cluster's metadata omits a topic that the client may not describe, so it would silently not be restored.
	return found, r.Cluster.checkDescribeAccess(ctx, slices.Sorted(maps.Keys(storedTopics)))
}

// readEvidence returns the evidence without the stored logs. It fails if the Kafka client may not describe a topic that the
// broker has backed up.
func (r restoration) readEvidence(ctx context.Context, store catalog.Store, cluster *clusterState) (evidence, error) {
	pins, err := catalog.ReadPins(ctx, store, cluster.id)
	if err != nil {
		return evidence{}, fmt.Errorf("cannot tell which partitions of broker %d have a backup: %w", r.broker.ID, err)
	}
	var topics []string
	for _, pin := range pins.StoredBy(r.broker.ID) {
		if catalog.IsSelected(pin) {
			topics = append(topics, pin.GetTopic())
		}
	}
	slices.Sort(topics)
	if err := r.Cluster.checkDescribeAccess(ctx, slices.Compact(topics)); err != nil {
		return evidence{}, err
	}
	lists, err := r.Cluster.topicLists(ctx, cluster.liveBrokers)
	if err != nil {
		lists = []string{".*"} // Any topic may be selected.
	}
	return evidence{cluster: cluster, pins: pins, topicLists: append(lists, r.TopicLists...)}, nil
}

// fence prevents the broker's registrations below epoch from getting uploads acknowledged that store lacks.
func (r restoration) fence(ctx context.Context, store catalog.Store, epoch int64) error {
	c := r.Config
	options := quorum.Options{Quorum: c.Quorum, ZoneTimeout: requestTimeout, ReadTimeout: requestTimeout, Patience: patience}
	zones, err := quorum.New(r.Open(c.Zones), options)
	if err != nil {
		return err
	}
	broker := fence.Broker{Zones: zones.Strict(c.ClusterID), Cluster: c.ClusterID, ID: r.broker.ID}
	err = broker.Fence(ctx, epoch, r.Owner, store)
	go func() { _ = zones.Close() }() // Close waits for the writes to slow zones, which must not delay the restore.
	return err
}

// write writes the logs that the evidence calls for, and formats the directories. store may be nil if there are no logs.
func (r restoration) write(ctx context.Context, store catalog.Store, found evidence) (*Report, error) {
	logs, report := found.plan(r.broker)
	if store != nil {
		report.Buckets = r.buckets()
	}
	report.DryRun = r.DryRun
	dirErr := r.broker.Check()
	hasWork := len(logs) > 0 || len(report.Losses) > 0 || r.broker.IsUnfinished()
	switch {
	case hasWork && dirErr != nil:
		return nil, usage.Wrap(dirErr)
	case !hasWork && (dirErr != nil || !found.cluster.hasReplicaOn(r.broker.ID)):
		// kafka-storage.sh formats a new broker. It also accepts the directories that a restore rejects.
		report.Skipped = fmt.Sprintf("broker %d has lost no partition that needs its backup", r.broker.ID)
		report.setRestoreResult(nil)
		return report, nil
	}

	r.broker.AssignDirs(logs)
	if r.DryRun {
		for _, l := range logs {
			report.Partitions = append(report.Partitions, restore.Result{Verdict: l.Plan(), Dir: l.Path()})
		}
		report.setRestoreResult(nil)
		report.Accepted = r.AcceptDataLoss && !report.OK
		return report, nil
	}
	w, stopProgress := r.newWriter(store, logs)
	defer stopProgress()
	var err error
	report.Partitions, err = r.broker.Restore(ctx, w, logs)
	report.setRestoreResult(err)
	if err == nil && (report.OK || r.AcceptDataLoss) {
		err = r.commit(ctx, found.cluster)
		report.setRestoreResult(err)
		report.Accepted = err == nil && !report.OK
	}
	return report, err
}

// commit formats the directories, unless the old broker has returned since the cluster was described. A restart gives that
// broker an epoch above the fence, so it can acknowledge records that the restore has not read.
func (r restoration) commit(ctx context.Context, before *clusterState) error {
	now, err := awaitCluster(ctx, r.Cluster, func(c *clusterState) error { return c.checkID(before.id) })
	if err != nil {
		return fmt.Errorf("check that the old broker has not returned: %w", err)
	}
	if err := now.checkNoLeaderSince(before.lostPartitions(r.broker)); err != nil {
		return err
	}
	if err := now.checkOffline(r.broker.ID); err != nil {
		return err
	}
	return r.broker.Commit()
}

// rehearse checks on a healthy broker that a restore of all its disks would reach the cluster and find the backup. It reads
// only the pins, because the records change meanwhile.
func (r restoration) rehearse(ctx context.Context) (*Report, error) {
	cluster, err := describeWithin(ctx, r.Cluster, probeTimeout)
	if err != nil {
		return nil, err
	}
	if err := r.checkOptions(cluster); err != nil {
		return nil, err
	}
	r.Config.ClusterID = cluster.id
	store, err := r.openStore()
	if err != nil {
		return nil, err
	}
	defer store.Close()
	found, err := r.readEvidence(ctx, store, cluster)
	if err != nil {
		return nil, err
	}
	logs, report := found.plan(&restore.Broker{Cluster: cluster.id, ID: r.broker.ID})
	for _, l := range logs {
		if l.Doubt != "" {
			report.addLoss(l.Partition, l.Doubt)
		}
	}
	report.Buckets = r.buckets()
	report.DryRun = true
	report.Skipped = "the log directories are formatted. If they were lost, restore would write " + human.Count(len(logs), "partition")
	report.setRestoreResult(nil)
	return report, nil
}

// checkOptions fails unless the options describe this healthy broker, and reach the cluster while it is down.
func (r restoration) checkOptions(cluster *clusterState) error {
	if err := cluster.checkID(r.broker.Cluster); err != nil {
		return err
	}
	for _, dir := range r.broker.Formatted {
		meta, err := readProperties(filepath.Join(dir, "meta.properties"))
		if err != nil {
			return err
		}
		clusterID := meta["cluster.id"]
		nodeID := cmp.Or(meta["node.id"], meta["broker.id"]) // Clusters that were migrated from ZooKeeper have broker.id.
		if clusterID != cluster.id || nodeID != fmt.Sprint(r.broker.ID) {
			return usage.Errorf("%s belongs to broker %s of cluster %s, but the flags describe broker %d of cluster %s",
				dir, nodeID, clusterID, r.broker.ID, cluster.id)
		}
	}
	if !slices.ContainsFunc(cluster.liveBrokers, func(id int32) bool { return id != r.broker.ID }) {
		return fmt.Errorf("broker %d is the only running broker. %s", r.broker.ID, noClusterRemedy)
	}
	if cluster.isOnlyBootstrapServer(r.broker.ID, r.BootstrapServers) {
		return usage.Errorf("--bootstrap-server names only broker %d, which is down during its restore: add other brokers", r.broker.ID)
	}
	return nil
}
