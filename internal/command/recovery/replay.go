package recovery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/replay"
	"github.com/walbridge/walbridge/server/backup/restore"
)

// ReplayOptions select the records of a replay, and their destination.
type ReplayOptions struct {
	Selection
	replay.Period
	// IncludeDeleted adds the stored records that Kafka has deleted.
	IncludeDeleted bool
	// DryRun makes all checks, but neither creates the topic nor produces.
	DryRun  bool
	ToTopic string
	Connect replay.Connect
	// ToolFlags are the flags with which Kafka's tools connect to the target cluster, quoted for a shell.
	ToolFlags string
}

// Replayed is the part of a [Report] that describes the target of a replay.
type Replayed struct {
	Topic string `json:"topic"`
	// Created is set if the replay has created the topic, or would create it.
	Created *replay.Creation `json:"created,omitempty"`
	// UndoCommands is indexed like Created.Overrides. Each command restores the cluster's default.
	UndoCommands []string `json:"undo_commands,omitempty"`
	// Partitions is indexed like Report.Partitions, which has the offsets in the backup.
	Partitions []ReplayedPartition `json:"partitions"`
	// ResetCommand moves a consumer group to the oldest record's time, so it skips nothing as printed.
	// It is empty if no record has a timestamp.
	ResetCommand string `json:"reset_command,omitempty"`
}

// ReplayedPartition counts the selected records of a partition.
type ReplayedPartition struct {
	Partition int32 `json:"partition"`
	replay.Counts
	// Resumed is how many of the records an earlier replay had written.
	Resumed int64 `json:"resumed"`
}

// Replay produces the selected records into a topic. The report is nil if it fails before it has read the records.
func (j Job) Replay(ctx context.Context, o ReplayOptions) (*Report, error) {
	target, err := replay.OpenTarget(ctx, o.Connect, o.ToTopic)
	if err != nil {
		return nil, refusalAsUsage(err)
	}
	defer target.Close()
	found, err := j.findTopics(ctx, o.Selection)
	defer found.close()
	if err != nil {
		return nil, err
	}
	// The target may have a backup too. Replaying that into the target would change it during the replay.
	isTarget := func(t storedTopic) bool { return t.ID == target.ID }
	hasTargetBackup := slices.ContainsFunc(found.topics, isTarget)
	found.topics = slices.DeleteFunc(found.topics, isTarget)
	if hasTargetBackup && (len(found.topics) == 0 || o.TopicID == target.ID.String()) {
		return nil, usageErrorf("topic %s still exists: choose a new topic with --to-topic", o.Topic)
	}
	topic, err := found.choose(o.Selection)
	if err != nil {
		return nil, err
	}
	logs, err := topic.selectLogs(o.Selection)
	if err != nil {
		return nil, err
	}
	report := found.newReport(topic)
	report.DryRun = o.DryRun
	for i := range logs {
		l := &logs[i]
		if o.IncludeDeleted {
			l.IncludeDeleted()
		}
		if l.Start < l.Offsets.First {
			report.addWarning("%s: offsets %d to %d were in tiered storage, and are not replayed", l.Partition, l.Start, l.Offsets.First-1)
		}
	}
	report.warnOfDeleted(logs)
	hasPin := func(l catalog.Log) bool { return l.Doubt != catalog.NoPin }
	if !slices.ContainsFunc(topic.Logs, hasPin) {
		report.addWarning("the topic may have had more than %s; if so, create the target topic first",
			human.Count(len(topic.Logs), "partition"))
	}

	source, err := replay.NewSource(topic.cluster.store, logs, o.Period)
	if err != nil {
		return nil, err
	}
	r := &replayRun{Job: j, options: o, target: target, source: source, report: report}
	err = refusalAsUsage(r.run(ctx, int32(len(topic.Logs))))
	report.setResult(err, o.LeaderEpochs)
	return report, err
}

func refusalAsUsage(err error) error {
	if errors.As(err, new(replay.Refusal)) {
		return UsageError{err}
	}
	return err
}

// replayRun is the state of one call to Job.Replay, once its logs are selected.
type replayRun struct {
	Job
	options ReplayOptions
	source  *replay.Source
	target  *replay.Target
	report  *Report
}

func (r *replayRun) run(ctx context.Context, partitions int32) error {
	stopProgress := r.showReading(r.source, "checking the records")
	scanned, err := r.source.Scan(ctx)
	stopProgress()
	if err != nil {
		return err
	}
	replayed := &Replayed{Topic: r.options.ToTopic}
	r.report.Replay = replayed
	for _, s := range scanned {
		r.report.Partitions = append(r.report.Partitions, restore.Result{Verdict: s.Verdict, OpenTransactions: s.OpenTransactions})
		replayed.Partitions = append(replayed.Partitions, ReplayedPartition{Partition: s.Partition, Counts: s.Counts})
	}

	stopProgress = r.showReading(r.source, "comparing them with "+replayed.Topic)
	positions, err := r.target.Resume(ctx, r.source, r.options.Partition >= 0)
	stopProgress()
	if err != nil {
		return err
	}
	for i, p := range replayed.Partitions {
		replayed.Partitions[i].Resumed = positions[p.Partition].Records
	}
	replayed.Created, err = r.target.Prepare(ctx, r.source, partitions, r.options.DryRun)
	if err != nil || r.options.DryRun {
		return err
	}
	replayed.UndoCommands = r.undoCommands(replayed.Created)

	defer r.showReading(r.source, "producing them to "+replayed.Topic)()
	if err := r.target.Produce(ctx, r.source, positions); err != nil {
		return err
	}
	if oldest := r.source.Oldest(); !oldest.IsZero() {
		replayed.ResetCommand = fmt.Sprintf("kafka-consumer-groups.sh %s --group GROUP --topic %s --reset-offsets --to-datetime %s --execute",
			r.options.ToolFlags, replayed.Topic, oldest.UTC().Format("2006-01-02T15:04:05.000Z"))
	}
	return nil
}

func (r *replayRun) undoCommands(created *replay.Creation) (commands []string) {
	if created == nil {
		return nil
	}
	for _, override := range created.Overrides {
		commands = append(commands, fmt.Sprintf("kafka-configs.sh %s --alter --topic %s --delete-config %s",
			r.options.ToolFlags, r.options.ToTopic, override.Key))
	}
	return commands
}

// showReading displays the progress of a pass over a source until stop is called.
func (j Job) showReading(source *replay.Source, stage string) (stop func()) {
	totalBytes := source.Bytes()
	return j.Progress(func() string {
		return fmt.Sprintf("%s: %d of about %d MiB", stage, source.BytesRead()>>20, totalBytes>>20)
	})
}

// total returns the sums of all partitions.
func (r *Replayed) total() (total ReplayedPartition) {
	for _, p := range r.Partitions {
		total.Records += p.Records
		total.Aborted += p.Aborted
		total.Open += p.Open
		total.OutsidePeriod += p.OutsidePeriod
		total.Resumed += p.Resumed
	}
	return total
}

// writeReplay writes the text of a replay that has read the records.
func (r *Report) writeReplay(w io.Writer) error {
	if r.Error != "" { // The run that continues this one will not know of the topic's overrides.
		_, err := io.WriteString(w, r.creationNotes())
		return err
	}
	t := console.Table{Header: "PARTITION\tRECORDS\tOLD OFFSETS"}
	for i, p := range r.Replay.Partitions {
		t.Add(p.Partition, p.Records, formatOffsets(r.Partitions[i]))
	}
	var footer strings.Builder
	footer.WriteString(r.notes() + r.creationNotes())
	writeOmitted := func(reason string, count int64) {
		if count > 0 {
			fmt.Fprintf(&footer, "Omitted %s %s.\n", human.Count(count, "record"), reason)
		}
	}
	total := r.Replay.total()
	writeOmitted("of aborted transactions", total.Aborted)
	writeOmitted("of open transactions, which may have been committed in other partitions; export returns them", total.Open)
	writeOmitted("because of --since or --until", total.OutsidePeriod)
	if total.Resumed > 0 {
		fmt.Fprintf(&footer, "An earlier replay had written %d of the records.\n", total.Resumed)
	}
	verb := "Replayed"
	if r.DryRun {
		verb = "Would replay"
	}
	fmt.Fprintf(&footer, "%s %s to %s.", verb, human.Count(total.Records, "record"), r.Replay.Topic)
	if r.Replay.ResetCommand != "" {
		fmt.Fprintf(&footer, "\nOffsets start at 0 again. Move each consumer group to the time at which it had stopped, as in:\n  %s",
			r.Replay.ResetCommand)
	}
	t.Footer = footer.String()
	return t.Print(w)
}

// creationNotes returns the lines about the topic that the replay creates, if any.
func (r *Report) creationNotes() string {
	created := r.Replay.Created
	if created == nil {
		return ""
	}
	verb := "Created"
	if r.DryRun {
		verb = "Would create"
	}
	var notes strings.Builder
	fmt.Fprintf(&notes, "%s topic %s with %s and the cluster's default replication factor, %d.\n",
		verb, r.Replay.Topic, human.Count(created.Partitions, "partition"), created.ReplicationFactor)
	for _, c := range created.Overrides {
		fmt.Fprintf(&notes, "It has %s=%s, because the default %s.\n", c.Key, c.Value, c.Reason)
	}
	if len(r.Replay.UndoCommands) > 0 {
		fmt.Fprintf(&notes, "Once the old records are consumed, restore the defaults:\n  %s\n", strings.Join(r.Replay.UndoCommands, "\n  "))
	}
	return notes.String()
}
