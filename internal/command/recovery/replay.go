package recovery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/server/backup/replay"
	"github.com/walbridge/walbridge/server/backup/restore"
)

// ReplayOptions select the records of a replay, and their destination.
type ReplayOptions struct {
	Selection
	// Period's Since also selects the records before the log start offset, unless StartOffset is set.
	replay.Period
	ToTopic string
	Connect replay.Connect
	// ToolFlags are the flags with which Kafka's tools connect to the target cluster, quoted for a shell.
	ToolFlags string
}

// Replayed is the part of a [Report] that describes the target of a replay.
type Replayed struct {
	Topic string `json:"topic"`
	// Created is set if the replay has created the topic.
	Created *replay.Creation `json:"created,omitempty"`
	// Partitions is indexed like Report.Partitions, which has the offsets in the backup.
	Partitions []ReplayedPartition `json:"partitions"`
	// ResetCommand moves a consumer group to the oldest record's time, so it skips nothing as printed.
	// It is empty if no record has a timestamp.
	ResetCommand string `json:"reset_command,omitempty"`
}

// ReplayedPartition counts the selected records of a partition.
type ReplayedPartition struct {
	Partition int32 `json:"partition"`
	// Records is the number of records in the target partition, and Resumed is how many of them an earlier replay had written.
	Records int64 `json:"records"`
	Resumed int64 `json:"resumed"`
	// Omitted is the number of records in aborted and open transactions.
	Omitted int64 `json:"omitted"`
}

// Replay produces the selected records into a topic. The report is nil if it fails before it has read the records.
func (j Job) Replay(ctx context.Context, o ReplayOptions) (*Report, error) {
	target, err := replay.OpenTarget(ctx, o.Connect, o.ToTopic)
	if err != nil {
		return nil, refusalAsUsage(err)
	}
	defer target.Close()
	topics, closeStores, err := j.findTopics(ctx, o.Topic)
	defer closeStores()
	if err != nil {
		return nil, err
	}
	// The target may have a backup too. Replaying that into the target would change it during the replay.
	isTarget := func(t storedTopic) bool { return t.id == target.ID }
	sources := slices.DeleteFunc(slices.Clone(topics), isTarget)
	if len(topics) > 0 && (len(sources) == 0 || o.TopicID == target.ID.String()) {
		return nil, usageErrorf("topic %s still exists: choose a new topic with --to-topic, or delete it first", o.Topic)
	}
	topic, err := j.chooseTopic(ctx, sources, o.Selection)
	if err != nil {
		return nil, err
	}
	logs, report, err := j.selectLogs(topic, o.Selection)
	if err != nil {
		return nil, err
	}
	if o.StartOffset < 0 {
		report.Warnings, err = selectOlderRecords(ctx, topic, logs, o.Period)
		if err != nil {
			return nil, err
		}
	}

	r := &replayRun{job: j, options: o, target: target, source: replay.NewSource(topic.store, logs, o.Period), report: report}
	for _, l := range logs {
		r.totalBytes += l.Bytes(l.Offsets)
	}
	err = refusalAsUsage(r.run(ctx, topic.partitionCount()))
	report.setResult(err)
	return report, err
}

func refusalAsUsage(err error) error {
	if errors.As(err, new(replay.Refusal)) {
		return UsageError{err}
	}
	return err
}

// selectOlderRecords extends the logs to their first stored record if the period has a start. It returns warnings about the
// earlier records that a replay then leaves out.
func selectOlderRecords(ctx context.Context, topic storedTopic, logs []restore.Log, period replay.Period) (warnings []string, err error) {
	var withOlderRecords []restore.Log
	for i := range logs {
		l := &logs[i]
		hasOlderRecords := len(l.Parts) > 0 && l.Parts[0].First < l.Offsets.First
		if hasOlderRecords && period.Since.IsZero() {
			withOlderRecords = append(withOlderRecords, *l)
		} else if hasOlderRecords {
			l.Offsets.First = l.Parts[0].First
		}
		if l.Start < l.Offsets.First {
			warnings = append(warnings, fmt.Sprintf("%s: offsets %d to %d were in tiered storage, and are not replayed",
				l.Partition, l.Start, l.Offsets.First-1))
		}
	}
	if len(withOlderRecords) == 0 {
		return warnings, nil
	}
	oldest, _, err := replay.TimeRange(ctx, topic.store, withOlderRecords)
	if oldest.IsZero() {
		oldest = time.Unix(0, 0)
	}
	return append(warnings, "the buckets also have older records, which Kafka had deleted. To include them, replay into a new "+
		"topic with --since "+formatTime(oldest)), err
}

// replayRun is the state of one call to Job.Replay, once its logs are selected.
type replayRun struct {
	job        Job
	options    ReplayOptions
	source     *replay.Source
	target     *replay.Target
	report     *Report
	totalBytes int64
}

func (r *replayRun) run(ctx context.Context, partitions int32) error {
	stopProgress := r.showProgress("checking the records")
	scanned, err := r.source.Scan(ctx)
	stopProgress()
	if err != nil {
		return err
	}
	replayed := &Replayed{Topic: r.options.ToTopic}
	r.report.Replay = replayed
	for _, s := range scanned {
		r.report.Partitions = append(r.report.Partitions, s.Result)
		replayed.Partitions = append(replayed.Partitions, ReplayedPartition{Partition: s.Partition, Records: s.Records, Omitted: s.Uncommitted})
	}
	if replayed.records() == 0 {
		return nil
	}

	stopProgress = r.showProgress("comparing them with " + replayed.Topic)
	positions, err := r.target.Resume(ctx, r.source, r.options.Partition >= 0)
	stopProgress()
	if err != nil {
		return err
	}
	for i, p := range replayed.Partitions {
		replayed.Partitions[i].Resumed = positions[p.Partition].Records
	}
	replayed.Created, err = r.target.Prepare(ctx, r.source, partitions)
	if err != nil {
		return err
	}

	stopProgress = r.showProgress("producing them to " + replayed.Topic)
	defer stopProgress()
	if err := r.target.Produce(ctx, r.source, positions); err != nil {
		return err
	}
	if oldest := r.source.Oldest(); !oldest.IsZero() {
		replayed.ResetCommand = fmt.Sprintf("kafka-consumer-groups.sh %s --group GROUP --topic %s --reset-offsets --to-datetime %s --execute",
			r.options.ToolFlags, replayed.Topic, oldest.UTC().Format("2006-01-02T15:04:05.000Z"))
	}
	return nil
}

func (r *replayRun) showProgress(stage string) (stop func()) {
	return r.job.Progress(func() string {
		return fmt.Sprintf("%s: %d of about %d MiB", stage, r.source.BytesRead()>>20, r.totalBytes>>20)
	})
}

func (r *Replayed) records() (total int64) {
	for _, p := range r.Partitions {
		total += p.Records
	}
	return total
}

// writeReplay writes the text of a replay that has not failed.
func (r *Report) writeReplay(w io.Writer) error {
	t := console.Table{Header: "PARTITION\tRECORDS\tOLD OFFSETS"}
	var resumed, omitted int64
	for i, p := range r.Replay.Partitions {
		t.Add(p.Partition, p.Records, formatOffsets(r.Partitions[i]))
		resumed += p.Resumed
		omitted += p.Omitted
	}
	var footer strings.Builder
	footer.WriteString(r.notes())
	if created := r.Replay.Created; created != nil {
		fmt.Fprintf(&footer, "Created topic %s with %d partitions and the cluster's default replication factor, %d.\n",
			r.Replay.Topic, created.Partitions, created.ReplicationFactor)
		for _, c := range created.Overrides {
			fmt.Fprintf(&footer, "It has %s=%s, because the default %s.\n", c.Key, c.Value, c.Reason)
		}
	}
	if resumed > 0 {
		fmt.Fprintf(&footer, "An earlier replay had written %d of the records.\n", resumed)
	}
	if omitted > 0 {
		fmt.Fprintf(&footer, "Omitted %d records of aborted and open transactions.\n", omitted)
	}
	fmt.Fprintf(&footer, "Replayed %d records to %s.", r.Replay.records(), r.Replay.Topic)
	if r.Replay.ResetCommand != "" {
		fmt.Fprintf(&footer, "\nOffsets start at 0 again. Move each consumer group to the time at which it had stopped, as in:\n  %s",
			r.Replay.ResetCommand)
	}
	t.Footer = footer.String()
	return t.Print(w)
}
