// Package recovery sequences the restore and export commands: it reads the catalog from the buckets, selects logs and
// writes them as Kafka segment files.
package recovery

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/wal/catalog"
	"github.com/walbridge/walbridge/server/wal/restore"
	"github.com/walbridge/walbridge/server/wal/rf1/archive"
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
	return &Report{Corrupt: c.Corrupt, Problems: append([]catalog.Problem{}, c.Problems...)}
}

// finish sets OK and Error. Open transactions block read_committed consumers of a restored log, but are harmless in an
// export.
func (r *Report) finish(err error, allowOpenTransactions bool) (*Report, error) {
	isIncomplete := func(p restore.Result) bool {
		return len(p.Missing) > 0 || len(p.OpenTransactions) > 0 && !allowOpenTransactions
	}
	r.OK = err == nil && r.Corrupt == 0 && len(r.NotStored) == 0 && !slices.ContainsFunc(r.Partitions, isIncomplete)
	if err != nil {
		r.Error = err.Error()
	}
	return r, err
}

// UsageError is an error that requires different arguments.
type UsageError struct{ error }

func usageErrorf(format string, args ...any) error { return UsageError{fmt.Errorf(format, args...)} }

// openStore opens the zones and the archive with timeouts for bulk reads.
func (j Job) openStore() (catalog.Store, error) {
	c := j.Config
	buckets := j.Open(c.Buckets())
	options := quorum.Options{ReadTimeout: 10 * time.Second, HedgeDelay: time.Second, BulkTimeout: 10 * time.Minute}
	zoneOptions := options
	zoneOptions.Quorum, zoneOptions.Local = c.Quorum, c.LocalZone
	zones, err := quorum.New(buckets[:len(c.Zones)], zoneOptions)
	if err != nil {
		return nil, err
	}
	if zones = zones.Strict(c.ClusterID); c.Archive == "" {
		return zones, nil
	}
	archived, err := quorum.New(buckets[len(c.Zones):], options)
	return &archive.TieredBucket{Bucket: zones, Archive: archived}, err
}

// readLogs returns the stored logs of the partitions that filter accepts, as of j.LeaderEpochs.
func (j Job) readLogs(
	ctx context.Context, store catalog.Store, unreplicatedOnly bool, filter func(catalog.Partition) bool,
) ([]restore.Log, *catalog.Catalog, error) {
	c := catalog.New(j.Config.ClusterID, store, unreplicatedOnly, func(e *framev1.Entry) bool {
		p := catalog.PartitionOf(e)
		epoch, limited := j.LeaderEpochs[p.String()]
		return filter(p) && (!limited || int(e.GetLeaderEpoch()) <= epoch)
	})
	defer j.Progress(func() string { return fmt.Sprintf("%d objects indexed", c.Objects()) })()
	if err := c.Read(ctx); err != nil {
		return nil, nil, fmt.Errorf("read object indexes: %w", err)
	}
	logs := restore.Logs(c)
	for name, epoch := range j.LeaderEpochs {
		i := slices.IndexFunc(logs, func(l restore.Log) bool { return l.String() == name })
		if i < 0 {
			return nil, nil, usageErrorf("--leader-epoch: no selected partition %s has data of epoch %d or earlier",
				name, epoch)
		}
		logs[i].Committed = 0 // It may belong to a later leader.
	}
	return logs, c, nil
}

// newWriter returns a writer whose progress is displayed until stop is called.
func (j Job) newWriter(store catalog.Store, logs []restore.Log) (w *restore.Writer, stop func()) {
	total := int64(0)
	for _, l := range logs {
		total += l.Plan().Bytes
	}
	w = restore.NewWriter(store)
	return w, j.Progress(func() string { return fmt.Sprintf("%d of %d MiB written", w.Bytes()>>20, total>>20) })
}
