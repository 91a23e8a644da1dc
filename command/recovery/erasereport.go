package recovery

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/recovery/erase"
)

// Erasure is the result of [Job.Erase], and the JSON output of its command.
type Erasure struct {
	// OK is false if the buckets have or may have some of the records. A dry run is OK although it finds records.
	OK        bool   `json:"ok"`
	DryRun    bool   `json:"dry_run,omitempty"`
	ClusterID string `json:"cluster_id,omitempty"`
	Topic     string `json:"topic"`
	// TopicID and LogStartOffsets describe the topic that had the name at the request, if there was one. The erasure covers the batches
	// before these offsets, which are indexed by partition number, and all records of earlier topics with the name.
	TopicID         string  `json:"topic_id,omitempty"`
	LogStartOffsets []int64 `json:"log_start_offsets,omitempty"`
	// Compacted reports whether that topic is compacted, or has copies. The erasure removes the uploads that its last copy has replaced.
	Compacted bool `json:"compacted,omitempty"`
	// Searched reports whether the search of the cluster's own backup has succeeded.
	Searched bool           `json:"searched"`
	Rounds   []ErasureRound `json:"rounds,omitempty"`
	Buckets  Buckets        `json:"buckets"`
	// BucketSettings has the deleted objects that the buckets keep, the settings that may keep some, and what could not be checked.
	BucketSettings []BucketSetting `json:"bucket_settings,omitempty"`
	// OtherBackups has the other clusters that have records of the topic name in the buckets, unless IgnoredOtherClusters is set.
	OtherBackups         []OtherBackup `json:"other_backups,omitempty"`
	IgnoredOtherClusters bool          `json:"ignored_other_clusters,omitempty"`
	Error                string        `json:"error,omitempty"`

	// knowsDeletedTopic reports whether a deleted topic had the name, which is then not misspelled.
	knowsDeletedTopic bool
}

// ErasureRound counts the windows of one search. See [erase.Round].
type ErasureRound struct {
	Searched            int `json:"searched"`
	WithRecords         int `json:"with_records"`
	WithIncompleteFrame int `json:"with_incomplete_frame"`
	Rewritten           int `json:"rewritten"`
	Failed              int `json:"failed"`
}

// BucketSetting is a finding about one bucket, which is named by its URL.
type BucketSetting struct {
	Bucket string `json:"bucket"`
	backends.Finding
}

// OtherBackup is the backup of another cluster in the same buckets.
type OtherBackup struct {
	ClusterID string    `json:"cluster_id"`
	LastPins  time.Time `json:"last_pins,omitzero"`
	// MayBeLost reports whether the last pins are more than an hour old.
	MayBeLost bool `json:"may_be_lost"`
}

// checkBucketSettings fails if a bucket may keep deleted objects.
func (e *Erasure) checkBucketSettings() error {
	var errs []error
	for _, s := range e.BucketSettings {
		if s.Verdict == backends.Problem {
			errs = append(errs, fmt.Errorf("%s may keep deleted records (%s: %s): %s", s.Bucket, s.Check, s.Detail, s.Remedy))
		}
	}
	return errors.Join(errs...)
}

// otherBackupsErr returns an error for each other cluster whose backup has records of the topic name.
func (e *Erasure) otherBackupsErr() error {
	var errs []error
	for _, other := range e.OtherBackups {
		lastPins := "it has no pins"
		if !other.LastPins.IsZero() {
			lastPins = "its last pins are from " + formatTime(other.LastPins)
		}
		text := fmt.Sprintf("the backup of the cluster %q has a topic %s too, and %s: run walbridge backup erase against that cluster, "+
			"or pass --cluster-id=%s if its topic is unrelated", other.ClusterID, e.Topic, lastPins, e.ClusterID)
		if other.MayBeLost {
			text += fmt.Sprintf(". If that cluster is lost, and you need none of its topics, delete the prefix %q from every bucket and "+
				"from the archive", other.ClusterID+"/")
		} else {
			text += `. It may still be running. If you know that it is lost, see "Delete data by hand" in docs/guides/backup-maintenance.md`
		}
		errs = append(errs, errors.New(text))
	}
	return errors.Join(errs...)
}

// scope describes the records that the erasure covers.
func (e *Erasure) scope() string {
	if e.TopicID == "" {
		return fmt.Sprintf("records of %s, which Kafka does not have", e.Topic)
	}
	var starts []string
	for partition, offset := range e.LogStartOffsets {
		if offset > 0 {
			starts = append(starts, fmt.Sprintf("%s-%d before offset %d", e.Topic, partition, offset))
		}
	}
	if len(starts) == 0 {
		return fmt.Sprintf("records of earlier topics named %s (Kafka has deleted none of the current one)", e.Topic)
	}
	return fmt.Sprintf("record batches of %s, or of earlier topics with that name", strings.Join(starts, ", "))
}

// WriteText writes what the search has established, and what it could not check. It writes nothing if the search has failed.
func (e *Erasure) WriteText(w io.Writer) error {
	if !e.Searched {
		return nil
	}
	verdict := "The search has found no"
	switch {
	case e.DryRun:
		verdict = "Nothing was changed. An erasure would rewrite " + human.Count(e.Rounds[0].WithRecords, "window") + " with"
	case e.OK:
		verdict = "OK: the backup has no"
	}
	text := fmt.Sprintf("%s %s.\nSearched the cluster %s in %s.\n", verdict, e.scope(), e.ClusterID, e.Buckets)
	if e.TopicID == "" && !e.knowsDeletedTopic && !slices.ContainsFunc(e.Rounds, func(r ErasureRound) bool { return r.WithRecords > 0 }) {
		text += "WARNING: there was nothing to erase under this name. Unless the topic was erased before, or its backup has expired, " +
			"check the name with walbridge backup list.\n"
	}
	if e.Compacted {
		text += "That includes all that the last copy of this compacted topic has replaced. A deleted or overwritten value stays in the " +
			"backup until Kafka's cleaner has removed it and a later copy is complete. Each leader election starts a copy.\n"
	}

	if unchecked := e.unchecked(); len(unchecked) > 0 {
		text += "Not checked, and may keep the records: " + strings.Join(unchecked, "; ") + ".\n"
	}
	_, err := io.WriteString(w, text)
	return err
}

// unchecked describes the places that the command could not look at. It names the buckets with the same finding together.
func (e *Erasure) unchecked() (places []string) {
	if e.IgnoredOtherClusters {
		places = append(places, "the backups of other clusters")
	}
	var skipped []backends.Finding
	buckets := map[backends.Finding][]string{}
	for _, s := range e.BucketSettings {
		if s.Verdict == backends.Skipped && buckets[s.Finding] == nil {
			skipped = append(skipped, s.Finding)
		}
		buckets[s.Finding] = append(buckets[s.Finding], s.Bucket)
	}
	for _, f := range skipped {
		places = append(places, fmt.Sprintf("the %s of %s (%s)", f.Check, human.List(buckets[f]), f.Detail))
	}
	return places
}

// erasureObserver implements [erase.Observer]. It prints the events, and adds them to the report.
type erasureObserver struct {
	report *Erasure
	logf   func(format string, args ...any)
}

func (o erasureObserver) Requested(topic erase.Topic) {
	if topic.Exists() {
		o.report.TopicID = topic.ID.String()
		o.report.LogStartOffsets = topic.LogStartOffsets
	}
	o.logf("Searching for %s.", o.report.scope())
}

func (o erasureObserver) Disagreed(reason error, until time.Time) {
	o.logf("Reading the pins again until %s: %v.", formatTime(until), reason)
}

func (o erasureObserver) Searched(r erase.Round) {
	o.report.Rounds = append(o.report.Rounds, ErasureRound{r.Searched, r.WithRecords, r.WithIncompleteFrame, r.Rewritten, r.Failed})
	text := fmt.Sprintf("Round %d: searched %s, found such records in %d, and rewrote %d.", r.Number, human.Count(r.Searched, "window"), r.WithRecords, r.Rewritten)
	if r.WithIncompleteFrame > 0 {
		text += fmt.Sprintf(" %s had an incomplete write.", human.Count(r.WithIncompleteFrame, "other window"))
	}
	if r.Err != nil {
		text += fmt.Sprintf(" The round has failed: %v.", r.Err)
	}
	o.logf("%s", text)
}

func (o erasureObserver) Pausing(last erase.Round, until time.Time) {
	reason := "so that any copy that a daemon is still writing arrives before the next search"
	switch {
	case last.Err != nil:
		reason = "and then trying again"
	case !last.HasLeftNothing():
		reason = "so that the remaining windows accept no more uploads when they are rewritten"
	}
	o.logf("Waiting until %s, %s.", formatTime(until), reason)
}

// progressOf returns the status line of an erasure.
func progressOf(eraser *erase.Eraser) string {
	r, isSearching := eraser.Progress()
	if !isSearching {
		return "waiting"
	}
	return fmt.Sprintf("round %d: %d of %s searched, %d rewritten", r.Number, r.Searched, human.Count(r.Listed, "window"), r.Rewritten)
}
