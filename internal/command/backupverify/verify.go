// Package backupverify implements `walbridge backup verify`. A [Verification] checks and compares all configured buckets, and an
// [Inspection] lists the frames at one URL.
package backupverify

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/daemonconfig"
	"github.com/walbridge/walbridge/server/backup/verify"
	"github.com/walbridge/walbridge/server/config"
)

// ErrCorrupt means that stored data does not match its checksum or its format.
var ErrCorrupt = errors.New("stored data is corrupt")

// Verification selects the objects of a cluster, in all buckets and the archive.
type Verification struct {
	// Broker is negative for all brokers.
	Broker int32
	// Since excludes the data that was written before it. It may be zero.
	Since time.Time
	// BytesPerSecond limits the reads of all buckets together. Zero means no limit.
	BytesPerSecond int64
	// JSON selects a [Result] instead of text.
	JSON bool
}

// Result is the JSON output of a [Verification].
type Result struct {
	OK bool `json:"ok"`
	verify.Report
	// Archive is nil unless an archive is configured.
	Archive *verify.Report `json:"archive,omitempty"`
	// Error is set if the verification is incomplete.
	Error string `json:"error,omitempty"`
}

// Run verifies the objects and compares their replicas. It writes the result to stdout, and shows its progress on stderr.
// It fails with [ErrCorrupt] if it finds corrupt data, and with another error if it cannot read all objects or
// a zone has no backup.
func (v Verification) Run(ctx context.Context, c *config.Config, stdout, stderr io.Writer) error {
	buckets := daemonconfig.OpenZones(ctx, c.Buckets())
	for _, z := range buckets {
		defer z.Bucket.Close()
	}
	opts := verify.Options{
		Cluster:        c.ClusterID,
		Zones:          buckets[:len(c.Zones)],
		Quorum:         c.Quorum,
		BytesPerSecond: v.BytesPerSecond,
	}
	if v.Broker >= 0 {
		opts.Broker = &v.Broker
	}
	if !v.Since.IsZero() {
		// Objects are selected by their creation time, and an older object can still contain data from this period.
		opts.From = v.Since.Add(-c.MaxObjectOpenTime())
	}
	var result Result
	var err error
	result.Report, err = verifyBuckets(ctx, stderr, opts)
	if c.Archive != "" { // Read the archive last, so that objects that are archived meanwhile are not missed.
		opts.Zones = buckets[len(c.Zones):]
		opts.Quorum = 1
		archiveReport, archiveErr := verifyBuckets(ctx, stderr, opts)
		result.Archive = &archiveReport
		err = errors.Join(err, archiveErr)
	}
	return v.finish(stdout, c.ClusterID, result, err)
}

// verifyBuckets verifies a set of buckets that are replicas of each other.
func verifyBuckets(ctx context.Context, stderr io.Writer, opts verify.Options) (verify.Report, error) {
	verifier := verify.New(opts)
	stop := console.ShowProgress(stderr, func() string {
		p := verifier.Progress()
		return fmt.Sprintf("%d of %d windows, %s read, %d corrupt", p.Windows, p.TotalWindows, console.FormatBytes(p.Bytes), p.Corrupt)
	})
	defer stop()
	return verifier.Run(ctx)
}

// finish prints the result and returns the command's error.
func (v Verification) finish(w io.Writer, cluster string, r Result, err error) error {
	corrupt := r.Corrupt
	if r.Archive != nil {
		corrupt += r.Archive.Corrupt
	}
	if err == nil && corrupt == 0 {
		err = checkBackupExists(r, cluster)
	}
	r.OK = err == nil && corrupt == 0
	if err != nil {
		r.Error = err.Error()
	}
	if v.JSON {
		if printErr := console.PrintJSON(w, r); printErr != nil {
			return printErr
		}
	} else {
		printBucketReport(w, r.Report)
		if r.Archive != nil {
			printBucketReport(w, *r.Archive)
		}
	}
	switch {
	case corrupt > 0:
		return errors.Join(ErrCorrupt, err)
	case err != nil:
		return fmt.Errorf("verification incomplete: %w", err)
	}
	return nil
}

// checkBackupExists fails if a zone has nothing of the backup, unless all of the backup has moved to the archive.
func checkBackupExists(r Result, cluster string) error {
	var emptyZones []string
	for _, z := range r.Zones {
		if z.BackupFrames == 0 {
			emptyZones = append(emptyZones, z.Name)
		}
	}
	isAllArchived := len(emptyZones) == len(r.Zones) && r.Archive != nil && r.Archive.Zones[0].BackupFrames > 0
	if len(emptyZones) == 0 || isAllArchived {
		return nil
	}
	return fmt.Errorf("zones without a backup of cluster %s: %s; check the buckets, --cluster-id, --broker and --since",
		cluster, strings.Join(emptyZones, ", "))
}

func printBucketReport(w io.Writer, r verify.Report) {
	for _, problem := range r.Problems {
		location := problem.Object
		if problem.Zone != "" {
			location = problem.Zone + ": " + problem.Object
		}
		fmt.Fprintf(w, "CORRUPT: %s: %s\n", location, problem.Error)
	}
	if r.Corrupt > len(r.Problems) {
		fmt.Fprintf(w, "and %d more\n", r.Corrupt-len(r.Problems))
	}
	for _, z := range r.Zones {
		fmt.Fprintf(w, "zone %s: %d objects, %d frames of the backup\n", z.Name, z.Objects, z.BackupFrames)
	}
	fmt.Fprintf(w, "%d windows, %d objects, %d frames, %d entries: %d corrupt\n",
		r.Windows, r.Objects, r.Frames, r.Entries, r.Corrupt)
	if r.BelowQuorum > 0 {
		fmt.Fprintf(w, "WARNING: %d frames are below quorum: they were never acknowledged, or replicas were lost\n", r.BelowQuorum)
	}
	if r.Truncated > 0 {
		fmt.Fprintf(w, "%d object replicas end in a partial frame, which is expected after a daemon crash\n", r.Truncated)
	}
	fmt.Fprintf(w, "%s read\n", console.FormatBytes(r.Bytes))
}
