// Package verify audits stored objects, and never modifies them. A replica is the copy of an object in one bucket.
//
// A [Verifier] reads all replicas of each object frame by frame. It checks the bytes against their checksums, the record
// batches against the frame's index, and the replicas against each other.
package verify

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/walbridge/walbridge/backends"
)

// Options configures a Verifier. Cluster, Zones and Quorum are required.
type Options struct {
	Cluster string
	// Broker selects one broker's objects; nil selects all.
	Broker *int32
	// From excludes the windows that end before it. It may be zero.
	From  time.Time
	Zones []backends.Zone
	// Quorum is the number of replicas expected of an acknowledged frame. Relayed frames have only one replica.
	Quorum int
	// BytesPerSecond limits the total read rate; 0 is unlimited.
	BytesPerSecond int64
}

// Report is the result of a run. Its JSON form is CLI output and must stay backward compatible.
type Report struct {
	Windows int `json:"windows"`
	Objects int `json:"objects"`
	Frames  int `json:"frames"`
	Entries int `json:"entries"`
	// Bytes is the total read from all buckets.
	Bytes int64        `json:"bytes"`
	Zones []ZoneReport `json:"zones"`
	// BelowQuorum counts frames that were never acknowledged or have lost replicas.
	BelowQuorum int `json:"frames_below_quorum"`
	// Truncated counts replicas that end within a frame, as is normal after a daemon crash.
	Truncated int `json:"truncated_replicas"`
	// Corrupt counts integrity violations.
	Corrupt int `json:"corrupt"`
	// Problems describes the first 1,000 violations.
	Problems []Problem `json:"problems"`
}

// ZoneReport is the result for one bucket.
type ZoneReport struct {
	Name    string `json:"name"`
	Objects int    `json:"objects"`
	// BackupFrames counts the bucket's intact frames, except for the relay's, from which nothing can be restored.
	BackupFrames int `json:"backup_frames"`
	// Error is set if the bucket could not be read completely.
	Error string `json:"error,omitempty"`
}

// Problem is an integrity violation.
type Problem struct {
	// Zone is empty if the problem is not specific to one bucket.
	Zone   string `json:"zone,omitempty"`
	Object string `json:"object"`
	Error  string `json:"error"`
}

const (
	// maxProblems bounds the report, since a failed disk can corrupt every object.
	maxProblems = 1000
	// concurrency limits the objects read at a time. Each holds two frames per bucket in memory.
	concurrency = 4
	// timeout bounds a read or a listing, including backend retries.
	timeout = time.Minute
	// maxBurstBytes keeps the burst of the rate limiter within the range of an int.
	maxBurstBytes = 1 << 30
)

// Progress holds the counters of a running verification.
type Progress struct {
	Windows, TotalWindows int64
	Bytes                 int64
	Corrupt               int64
}

// Verifier performs a single verification run.
type Verifier struct {
	opts  Options
	zones []*zone
	// limiter counts the bytes that are read. It is nil if the rate is unlimited.
	limiter *rate.Limiter

	mu           sync.Mutex
	report       Report
	totalWindows int
}

// New returns a Verifier. Call Run to start it.
func New(opts Options) *Verifier {
	v := &Verifier{opts: opts, report: Report{Problems: []Problem{}}}
	if opts.BytesPerSecond > 0 {
		burst := min(opts.BytesPerSecond, maxBurstBytes)
		v.limiter = rate.NewLimiter(rate.Limit(opts.BytesPerSecond), int(burst))
	}
	for _, z := range opts.Zones {
		v.zones = append(v.zones, &zone{Zone: z, verifier: v})
	}
	return v
}

// Progress returns the current counters. It may be called concurrently with Run.
func (v *Verifier) Progress() Progress {
	v.mu.Lock()
	defer v.mu.Unlock()
	return Progress{
		Windows:      int64(v.report.Windows),
		TotalWindows: int64(v.totalWindows),
		Bytes:        v.report.Bytes,
		Corrupt:      int64(v.report.Corrupt),
	}
}

// Run verifies the windows, oldest first. Corruption is reported in the Report; an error means that the Report is
// incomplete. A bucket that fails is excluded from the rest of the run.
func (v *Verifier) Run(ctx context.Context) (Report, error) {
	err := v.run(ctx)
	v.mu.Lock()
	defer v.mu.Unlock()
	r := v.report
	for _, z := range v.zones {
		zoneReport := ZoneReport{Name: z.Name, Objects: int(z.objects.Load()), BackupFrames: int(z.backupFrames.Load())}
		if failed := z.failed.Load(); failed != nil {
			zoneReport.Error = (*failed).Error()
			err = errors.Join(err, fmt.Errorf("zone %s: %w", z.Name, *failed))
		}
		r.Zones = append(r.Zones, zoneReport)
	}
	return r, err
}

func (v *Verifier) run(ctx context.Context) error {
	windows := v.listWindows(ctx)
	v.mu.Lock()
	v.totalWindows = len(windows)
	v.mu.Unlock()
	for _, dir := range windows {
		if err := v.verifyWindow(ctx, dir); err != nil {
			return err
		}
		v.updateReport(func(r *Report) { r.Windows++ })
	}
	return ctx.Err()
}

func (v *Verifier) verifyWindow(ctx context.Context, dir string) error {
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for name, sizes := range v.listObjects(ctx, dir) {
		if groupCtx.Err() != nil {
			break
		}
		group.Go(func() error { return v.verifyObject(groupCtx, name, sizes) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}

func (v *Verifier) addProblem(p Problem) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.report.Corrupt++
	if len(v.report.Problems) < maxProblems {
		v.report.Problems = append(v.report.Problems, p)
	}
}

// updateReport calls change with the report locked.
func (v *Verifier) updateReport(change func(*Report)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	change(&v.report)
}
