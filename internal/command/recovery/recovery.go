// Package recovery implements the commands that bring back RF=1 partitions from the backup.
//
//   - [Job.Restore] writes a failed broker's partitions into the empty log directories of its replacement.
//   - [Job.Export] writes one topic into any directory, for inspection.
//
// Both read the catalog from the buckets, select logs, and have package restore write them as Kafka
// segment files.
package recovery

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/archive"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/restore"
	"github.com/walbridge/walbridge/server/config"
)

// The timeouts of bucket requests. They are longer than the daemon's, because no client waits for a recovery.
const (
	requestTimeout = 10 * time.Second
	// hedgeDelay is how long a read may take before another bucket is tried too.
	hedgeDelay = time.Second
	// bulkTimeout limits a listing.
	bulkTimeout = 10 * time.Minute
)

// Job holds the dependencies of a restore or export. All fields but LeaderEpochs are required.
type Job struct {
	Config *config.Config
	// Open returns new buckets for the zones. The job closes them.
	Open func([]config.Zone) []backends.Zone
	// Progress displays a status line until stop is called. It may call line from another goroutine.
	Progress func(line func() string) (stop func())
	// LeaderEpochs maps partition names, such as orders-3, to the last leader epoch whose uploads are used.
	LeaderEpochs map[string]int
}

// Report is the result of a job and the JSON output of its command.
type Report struct {
	// OK is false if the job failed, data is missing or corrupt, or a restored log has an open transaction.
	OK         bool             `json:"ok"`
	DryRun     bool             `json:"dry_run,omitempty"`
	Partitions []restore.Result `json:"partitions"`
	// NotStored lists the broker's RF=1 partitions that have no data in the buckets, and whose end offset is unknown.
	NotStored []string `json:"not_stored,omitempty"`
	// Corrupt is the number of corrupt objects. Problems describes the first few.
	Corrupt  int               `json:"corrupt"`
	Problems []catalog.Problem `json:"problems"`
	Error    string            `json:"error,omitempty"`
}

func newReport(c *catalog.Catalog) *Report {
	problems := append([]catalog.Problem{}, c.Problems...) // In JSON, an empty list must be [] and not null.
	return &Report{Corrupt: c.Corrupt, Problems: problems}
}

// setResult sets OK and Error from the job's error and the report's other fields.
func (r *Report) setResult(err error) {
	if err != nil {
		r.Error = err.Error()
	}
	hasMissingRecords := slices.ContainsFunc(r.Partitions, func(p restore.Result) bool { return len(p.Missing) > 0 })
	r.OK = err == nil && r.Corrupt == 0 && len(r.NotStored) == 0 && !hasMissingRecords
}

// setRestoreResult is like setResult, but also clears OK if a log has an open transaction. Such a transaction blocks
// the read_committed consumers of a restored log, whereas it is harmless in an export.
func (r *Report) setRestoreResult(err error) {
	r.setResult(err)
	for _, p := range r.Partitions {
		if len(p.OpenTransactions) > 0 {
			r.OK = false
		}
	}
}

// UsageError is an error that requires different arguments.
type UsageError struct{ error }

func usageErrorf(format string, args ...any) error { return UsageError{fmt.Errorf(format, args...)} }

// openStore opens the zones and the archive as one store. The caller must close it.
func (j Job) openStore() (catalog.Store, error) {
	c := j.Config
	buckets := j.Open(c.Buckets()) // The archive, if there is one, follows the zones.
	options := quorum.Options{ReadTimeout: requestTimeout, HedgeDelay: hedgeDelay, BulkTimeout: bulkTimeout}

	zoneOptions := options
	zoneOptions.Quorum = c.Quorum
	zoneOptions.Local = c.LocalZone
	zones, err := quorum.New(buckets[:len(c.Zones)], zoneOptions)
	if err != nil {
		return nil, err
	}
	zones = zones.Strict(c.ClusterID)
	if c.Archive == "" {
		return zones, nil
	}

	archived, err := quorum.New(buckets[len(c.Zones):], options)
	return &archive.TieredBucket{Bucket: zones, Archive: archived}, err
}

// logSelection selects the logs that readLogs returns.
type logSelection struct {
	includes func(catalog.Partition) bool
}

// storedLogs is the result of readLogs.
type storedLogs struct {
	logs    []restore.Log
	catalog *catalog.Catalog
}

// readLogs reads the indexes of the stored objects, and returns the selected logs. For a partition in j.LeaderEpochs,
// it ignores the uploads of later leaders.
func (j Job) readLogs(ctx context.Context, store catalog.Store, selection logSelection) (storedLogs, error) {
	includesEntry := func(entry *framev1.Entry) bool {
		partition := catalog.PartitionOf(entry)
		lastEpoch, hasLastEpoch := j.LeaderEpochs[partition.String()]
		isTooNew := hasLastEpoch && int(entry.GetLeaderEpoch()) > lastEpoch
		return selection.includes(partition) && !isTooNew
	}
	c := catalog.New(j.Config.ClusterID, store, includesEntry)
	stopProgress := j.Progress(func() string { return fmt.Sprintf("%d objects indexed", c.Objects()) })
	defer stopProgress()
	if err := c.Read(ctx); err != nil {
		return storedLogs{}, fmt.Errorf("read object indexes: %w", err)
	}

	logs := restore.Logs(c)
	for name, epoch := range j.LeaderEpochs {
		i := slices.IndexFunc(logs, func(l restore.Log) bool { return l.String() == name })
		if i < 0 {
			return storedLogs{}, usageErrorf("--leader-epoch: no selected partition %s has data of epoch %d or earlier",
				name, epoch)
		}
		logs[i].Committed = 0 // The recorded high watermark may be that of a later leader.
	}
	return storedLogs{logs: logs, catalog: c}, nil
}

// newWriter returns a writer for the logs, whose progress is displayed until stopProgress is called.
func (j Job) newWriter(store catalog.Store, logs []restore.Log) (w *restore.Writer, stopProgress func()) {
	var totalBytes int64
	for _, l := range logs {
		totalBytes += l.Plan().Bytes
	}
	w = restore.NewWriter(store)
	stopProgress = j.Progress(func() string {
		return fmt.Sprintf("%d of %d MiB written", w.Bytes()>>20, totalBytes>>20)
	})
	return w, stopProgress
}
