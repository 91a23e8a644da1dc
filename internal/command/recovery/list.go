package recovery

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/backup/replay"
)

// Listing describes the topics that have a backup. It is the JSON output of list and verify.
type Listing struct {
	Topics []ListedTopic `json:"topics"`
	// Warnings names each cluster directory that could not be read.
	Warnings []string `json:"warnings,omitempty"`
	// Problems describes the first corrupt objects of each cluster.
	Problems []catalog.Problem `json:"problems,omitempty"`
}

// ListedTopic describes the backup of a topic.
type ListedTopic struct {
	ClusterID string `json:"cluster_id"`
	Topic     string `json:"topic"`
	TopicID   string `json:"topic_id"`
	// Deleted reports whether a broker has seen the topic's deletion, and Expired whether GC is deleting its records.
	Deleted bool `json:"deleted"`
	Expired bool `json:"expired"`
	// Deselected reports whether the brokers no longer back it up.
	Deselected bool `json:"deselected"`
	Partitions int  `json:"partitions"`
	// FirstUpload and LastUpload are the starts of time windows, so they can be a few minutes early.
	FirstUpload time.Time `json:"first_upload,omitzero"`
	LastUpload  time.Time `json:"last_upload,omitzero"`
	// Bytes estimates the size of the record batches, without duplicates. It includes those that Kafka has deleted.
	Bytes int64 `json:"bytes"`
	// Complete reports whether a replay would return all records that were committed by EvidenceTime.
	Complete     bool      `json:"complete"`
	EvidenceTime time.Time `json:"evidence_time,omitzero"`
	// Incomplete has the partitions that are or may be missing records.
	Incomplete []catalog.Verdict `json:"incomplete,omitempty"`
	// Truncated has the partitions from which Kafka has truncated acknowledged records.
	Truncated []catalog.Verdict `json:"truncated,omitempty"`
}

// List describes all topics in the buckets. It reads no records unless readData is set.
func (j Job) List(ctx context.Context, readData bool) (*Listing, error) {
	found, err := j.findTopics(ctx, Selection{})
	defer found.close()
	if err != nil {
		return nil, err
	}
	if readData {
		for _, cluster := range found.clusters {
			if err := j.readRecords(ctx, cluster, found.topics); err != nil {
				return nil, fmt.Errorf("cluster %s: %w", cluster.id, err)
			}
		}
	}
	return found.describe(), nil
}

// readRecords makes the first pass of a replay over all topics of a cluster, and sets cluster.verdicts.
func (j Job) readRecords(ctx context.Context, cluster *storedCluster, topics []storedTopic) error {
	var logs []catalog.Log
	for _, topic := range topics {
		if topic.cluster == cluster {
			logs = append(logs, topic.Logs...)
		}
	}
	source, err := replay.NewSource(cluster.store, logs, replay.Period{})
	if err != nil {
		return err
	}
	defer j.showReading(source, "checking the records")()
	scanned, err := source.Scan(ctx)
	cluster.verdicts = map[catalog.Partition]catalog.Verdict{}
	for i, s := range scanned {
		cluster.verdicts[logs[i].Partition] = s.Verdict
	}
	return err
}

func (f *foundTopics) describe() *Listing {
	listing := &Listing{Topics: []ListedTopic{}, Warnings: f.warnings}
	for _, cluster := range f.clusters {
		listing.Problems = append(listing.Problems, cluster.catalog.Problems...)
	}
	for _, topic := range f.topics {
		listing.Topics = append(listing.Topics, topic.describe())
	}
	return listing
}

func (t storedTopic) describe() ListedTopic {
	listed := ListedTopic{
		ClusterID:   t.cluster.id,
		Topic:       t.Name,
		TopicID:     t.ID.String(),
		Deleted:     t.IsDeleted,
		Expired:     t.IsExpired,
		Deselected:  t.IsDeselected(),
		Partitions:  len(t.Logs),
		FirstUpload: t.firstUpload,
		LastUpload:  t.lastUpload,
	}
	for _, l := range t.Logs {
		verdict, wasRead := t.cluster.verdicts[l.Partition]
		if !wasRead {
			verdict = l.Plan()
		}
		if !verdict.IsComplete() {
			listed.Incomplete = append(listed.Incomplete, verdict)
		}
		if verdict.HasSupersededCommits() {
			listed.Truncated = append(listed.Truncated, verdict)
		}
		listed.EvidenceTime = earlier(listed.EvidenceTime, verdict.EvidenceTime)
		listed.Bytes += l.Bytes(storedlog.Range{Last: storedlog.MaxOffset})
	}
	listed.Complete = len(listed.Incomplete) == 0
	return listed
}

// HasLoss reports whether any topic is incomplete, although it is neither expired nor deselected.
func (l *Listing) HasLoss() bool { return slices.ContainsFunc(l.Topics, ListedTopic.hasLoss) }

func (t ListedTopic) hasLoss() bool { return !t.Complete && !t.Expired && !t.Deselected }

// WriteText writes one row for each topic, and then the losses.
func (l *Listing) WriteText(w io.Writer) error {
	if len(l.Topics) == 0 {
		fmt.Fprintln(w, "The buckets have no backup.")
	}
	if err := l.table().Print(w); err != nil {
		return err
	}
	var notes strings.Builder
	writeProblems(&notes, l.Problems)
	for _, topic := range l.Topics {
		if topic.hasLoss() {
			for _, verdict := range topic.Incomplete {
				writeLosses(&notes, verdict)
			}
		}
		for _, verdict := range topic.Truncated {
			writeSuperseded(&notes, verdict)
		}
	}
	writeWarnings(&notes, l.Warnings)
	_, err := io.WriteString(w, notes.String())
	return err
}

func (l *Listing) table() *console.Table {
	t := &console.Table{Header: "TOPIC\tPARTITIONS\tSIZE\tFIRST UPLOAD\tLAST UPLOAD\tCOMPLETE AS OF\tTOPIC ID\tCLUSTER ID"}
	for _, topic := range l.Topics {
		name := topic.Topic
		if topic.Deleted {
			name += " (deleted)"
		}
		state := formatTime(topic.EvidenceTime)
		switch {
		case topic.Expired:
			state = "expired"
		case topic.Deselected:
			state = "deselected"
		case !topic.Complete:
			state = "INCOMPLETE"
		}
		t.Add(name, topic.Partitions, console.FormatBytes(topic.Bytes), formatTime(topic.FirstUpload), formatTime(topic.LastUpload),
			state, topic.TopicID, topic.ClusterID)
	}
	return t
}

func formatTime(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format(time.RFC3339)
}
