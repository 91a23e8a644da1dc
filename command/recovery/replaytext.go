package recovery

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/internal/shell"
	"github.com/walbridge/walbridge/recovery/replay"
)

// writeReplay writes the text of a replay of one topic that has read the records.
func (r *Report) writeReplay(w io.Writer) error {
	topic := r.Replay
	if r.Error != "" { // The next run will not know of the topic's overrides, and the written records can expire before it.
		if topic.Settings != nil {
			return nil
		}
		_, err := io.WriteString(w, topic.creationNotes(r.DryRun)+topic.retentionNotes())
		return err
	}
	partitions := console.Table{Header: "PARTITION\tRECORDS\tOLD OFFSETS"}
	for i, p := range topic.Partitions {
		partitions.Add(p.Partition, p.Records, formatOffsets(r.Partitions[i]))
	}
	if err := partitions.Print(w); err != nil {
		return err
	}
	var notes strings.Builder
	notes.WriteString(r.notes() + topic.creationNotes(r.DryRun))
	topic.writeAdvice(&notes)
	r.writeTotals(&notes, "to "+topic.Topic)
	if topic.ResetCommand != "" {
		fmt.Fprintf(&notes, "Offsets start at 0 again. To make a consumer group read all records, stop its consumers and run:\n  %s\n",
			topic.ResetCommand)
	}
	notes.WriteString(topic.retentionNotes())
	return r.writeGroups(w, notes.String())
}

// writeReplays writes the text of a replay of all topics that has read the records.
func (r *Report) writeReplays(w io.Writer) error {
	topics := console.Table{Header: "TOPIC\tPARTITIONS\tRF\tRECORDS\tSETTINGS"}
	var notes strings.Builder
	notes.WriteString(r.notes())
	if r.SelectCommand != "" { // The commands that replace a topic need its backup, so this one comes first.
		fmt.Fprintf(&notes, "To back up these topics in this cluster, run this command. It replaces any list, and lacks your old patterns:\n  %s\n",
			r.SelectCommand)
		if tiered := r.tieredTopics(); len(tiered) > 0 {
			fmt.Fprintf(&notes, "Records of %s that leave the disks before the topic is selected get no backup in this cluster. "+
				"If verify then warns of tiered records, keep the old cluster's backup.\n", strings.Join(tiered, ", "))
		}
	}
	if len(r.WithoutBackup) > 0 {
		fmt.Fprintf(&notes, "WARNING: the cluster also had these topics, which have no backup: %s\n", strings.Join(r.WithoutBackup, ", "))
	}
	var replayed int
	var withoutSettings []string
	for _, topic := range r.Replays {
		if topic.Error != "" {
			fmt.Fprintf(&notes, "NOT REPLAYED: %s: %s\n", topic.Topic, topic.Error)
			continue
		}
		replayed++
		name, settings := topic.Topic, "unknown"
		if topic.Deleted {
			name += " (deleted)"
		}
		if topic.Settings != nil {
			settings = formatSettings(topic.Settings.Overrides)
		} else {
			withoutSettings = append(withoutSettings, topic.Topic)
			notes.WriteString(topic.creationNotes(r.DryRun) + topic.retentionNotes())
		}
		topics.Add(name, len(topic.Partitions), topic.replicas, topic.total().Records, settings)
		topic.writeAdvice(&notes)
	}
	if r.Error != "" && !slices.ContainsFunc(r.Replays, func(topic *Replayed) bool { return topic.Error != "" }) {
		return nil // The failure concerns all topics.
	}
	if len(withoutSettings) > 0 {
		fmt.Fprintf(&notes, "WARNING: the backup has neither the settings nor the groups of %s\n", strings.Join(withoutSettings, ", "))
	}
	if err := topics.Print(w); err != nil {
		return err
	}
	r.writeTotals(&notes, "to "+human.Count(replayed, "topic"))
	return r.writeGroups(w, notes.String())
}

// tieredTopics returns the targets that use tiered storage.
func (r *Report) tieredTopics() (names []string) {
	for _, topic := range r.Replays {
		if topic.Settings != nil && strings.EqualFold(topic.Settings.Overrides["remote.storage.enable"], "true") {
			names = append(names, topic.Topic)
		}
	}
	return names
}

func formatSettings(settings map[string]string) string {
	if len(settings) == 0 {
		return "-"
	}
	return strings.Join(assignments(settings), ", ")
}

// assignments returns key=value for each setting, sorted by key.
func assignments(settings map[string]string) (entries []string) {
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		entries = append(entries, key+"="+settings[key])
	}
	return entries
}

// writeGroups writes the table of the groups, and then the notes.
func (r *Report) writeGroups(w io.Writer, notes string) error {
	type row struct {
		ReplayedGroup
		topic string
	}
	var rows []row
	for _, topic := range r.replays() {
		for _, group := range topic.Groups {
			rows = append(rows, row{group, topic.Topic})
		}
	}
	slices.SortStableFunc(rows, func(a, b row) int { return strings.Compare(a.Name, b.Name) })
	table := console.Table{Header: "GROUP\tTOPIC\tUNREAD\tNEW OFFSETS", Footer: strings.TrimSuffix(notes, "\n")}
	for _, group := range rows {
		var offsets []string
		for _, partition := range slices.Sorted(maps.Keys(group.Offsets)) {
			offsets = append(offsets, fmt.Sprintf("%d:%d", partition, group.Offsets[partition]))
		}
		table.Add(shell.Name(group.Name), group.topic, group.Unread, human.List(offsets))
	}
	return table.Print(w)
}

// writeTotals writes how many records were omitted and replayed, and how many groups continue.
func (r *Report) writeTotals(w io.Writer, destination string) {
	var total ReplayedPartition
	var groupsTime time.Time
	isSet := map[string]bool{}
	for _, topic := range r.replays() {
		if topic.Error == "" {
			total.add(topic.total())
		}
		for _, group := range topic.Groups {
			groupsTime = earlier(groupsTime, topic.GroupsTime)
			if group.State == replay.GroupSet {
				isSet[group.Name] = true
			}
		}
	}
	writeOmitted := func(reason string, count int64) {
		if count > 0 {
			fmt.Fprintf(w, "Omitted %s %s.\n", human.Count(count, "record"), reason)
		}
	}
	writeOmitted("of aborted transactions", total.Aborted)
	writeOmitted("of open transactions, which may have been committed in other partitions; export returns them", total.Open)
	writeOmitted("because of --since or --until", total.OutsidePeriod)
	if total.Resumed > 0 {
		fmt.Fprintf(w, "An earlier replay had written %d of the records.\n", total.Resumed)
	}
	verb := "Replayed"
	if r.DryRun {
		verb = "Would replay"
	}
	fmt.Fprintf(w, "%s %s %s.\n", verb, human.Count(total.Records, "record"), destination)
	if len(isSet) > 0 {
		fmt.Fprintf(w, "Set the offsets of %s. They are from %s, so a group may repeat later records.\n",
			human.Count(len(isSet), "group"), formatTime(groupsTime))
	}
}

// groupAdvice has what an operator must know about a group whose offsets are not set. The group's command follows it.
var groupAdvice = map[replay.GroupState]string{
	replay.GroupComputed: "is not changed, because the topic has a new name. To make it continue there, stop its consumers and run",
	replay.GroupDiffers:  "has other offsets already, which stay. To set the replayed ones, stop its consumers and run",
	replay.GroupDenied:   "is not set, because that needs Read on the group and the topic. Before you start its consumers, run",
	replay.GroupRunning:  "is not set, because it is running, and may skip records. Stop its consumers and run",
	replay.GroupFailed:   "is not set, and may skip records. Before you start its consumers, run",
}

// writeAdvice writes where the topic and its groups differ from the stored ones, with the commands that change that.
func (r *Replayed) writeAdvice(w io.Writer) {
	if r.Settings == nil {
		return
	}
	for _, rejected := range r.Settings.Rejected {
		fmt.Fprintf(w, "WARNING: %s does not get %s\n", r.Topic, console.Printable(rejected))
	}
	if r.Created == nil && r.storedReplicas > 0 && r.replicas != r.storedReplicas {
		fmt.Fprintf(w, "WARNING: %s has the replication factor %d, and had %d\n", r.Topic, r.replicas, r.storedReplicas)
	}
	if r.PendingCommand != "" {
		fmt.Fprintf(w, "WARNING: %s had other settings. replay alters only a topic that it has created, and needs AlterConfigs. To set them, run:\n  %s\n",
			r.Topic, r.PendingCommand)
	}
	for _, c := range r.Settings.Postponed {
		fmt.Fprintf(w, "WARNING: %s gets %s=%s for now, because its %s\n", r.Topic, c.Key, c.Value, console.Printable(c.Reason))
	}
	if r.LaterCommand != "" {
		fmt.Fprintf(w, "If the stored value is right, and once those records may go, run:\n  %s\n", r.LaterCommand)
	}
	for _, group := range r.Groups {
		if group.Error != "" {
			fmt.Fprintf(w, "WARNING: group %s: %s\n", shell.Name(group.Name), group.Error)
		}
		if group.Command != "" {
			fmt.Fprintf(w, "WARNING: %s: group %s %s:\n  %s\n", r.Topic, shell.Name(group.Name), groupAdvice[group.State], group.Command)
		}
	}
	if r.UnknownGroups != "" {
		fmt.Fprintf(w, "WARNING: %s: the offsets of some groups are unknown, because %s\n", r.Topic, r.UnknownGroups)
	}
}

// creationNotes returns the lines about the topic that the replay creates, if any.
func (r *Replayed) creationNotes(isDryRun bool) string {
	if r.Created == nil {
		return ""
	}
	deleted, verb := "Deleted", "Created"
	if isDryRun {
		deleted, verb = "Would delete", "Would create"
	}
	var notes strings.Builder
	if r.ReplacedID != "" {
		fmt.Fprintf(&notes, "%s the topic with ID %s. Its records follow the old ones, as its rows do in the table.\n", deleted, r.ReplacedID)
	}
	fmt.Fprintf(&notes, "%s topic %s with %s", verb, r.Topic, human.Count(r.Created.Partitions, "partition"))
	if r.Settings == nil {
		fmt.Fprintf(&notes, " and the cluster's default replication factor, %d.\n", r.replicas)
	} else if len(r.Settings.Overrides) == 0 {
		fmt.Fprintf(&notes, " and the replication factor %d.\n", r.replicas)
	} else {
		fmt.Fprintf(&notes, ", the replication factor %d, and %s.\n", r.replicas, console.Printable(formatSettings(r.Settings.Overrides)))
	}
	for _, c := range r.Created.Overrides {
		fmt.Fprintf(&notes, "It has %s=%s, because the default %s.\n", c.Key, c.Value, c.Reason)
	}
	return notes.String()
}

// retentionNotes returns the lines about how long the target keeps the records, once that is known.
func (r *Replayed) retentionNotes() string {
	if r.Retention == nil {
		return ""
	}
	expiry := "no replayed record expires by age"
	if !r.Retention.Expiry.IsZero() {
		expiry = "the oldest replayed record expires at " + formatTime(r.Retention.Expiry)
	}
	var notes strings.Builder
	fmt.Fprintf(&notes, "With the topic's retention.ms=%d, %s.\n", r.Retention.Ms, expiry)
	if r.Retention.HasSizeLimit() {
		fmt.Fprintf(&notes, "With its retention.bytes=%d, new records displace the oldest ones.\n", r.Retention.Bytes)
	}
	if r.KeepCommand != "" {
		fmt.Fprintf(&notes, "The backup lacks the original retention. To keep all records until you have set it, run:\n  %s\n", r.KeepCommand)
	}
	return notes.String()
}
