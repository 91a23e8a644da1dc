package recovery

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/human"
)

// advice returns the end of a replay's text, which is what the operator must still do. Only commands are indented.
func (r *Report) advice() string {
	var text strings.Builder
	r.writeSelection(&text) // The commands that replace a topic need its backup, so this one comes first.
	for _, topic := range r.Replays {
		if topic.Error != "" {
			fmt.Fprintf(&text, "NOT REPLAYED: %s: %s\n", topic.Topic, topic.Error)
		}
	}
	r.writeShardsAdvice(&text)
	if r.Shard != "" { // The run that finishes the topics has the rest, but no commands for the groups.
		r.writeGroupsAdvice(&text)
		return withHeading(text.String())
	}
	if len(r.WithoutBackup) > 0 {
		fmt.Fprintf(&text, "WARNING: the cluster also had these topics, which have no backup: %s\n", strings.Join(r.WithoutBackup, ", "))
	}
	r.writeSettingsAdvice(&text)
	r.writeGroupsAdvice(&text)
	r.writeMomentAdvice(&text)
	if r.Replay != nil {
		for _, second := range r.Replay.SecondTopics {
			fmt.Fprintf(&text, "WARNING: the topic with ID %s had %s instead of %d, so its %s are in %s and not in %s. "+
				"If you need them there, produce them with the application's partitioner.\n", second.ReplacedID,
				human.Count(len(second.Partitions), "partition"), r.Replay.storedPartitions, human.Count(second.total().Records, "record"),
				second.Topic, r.Replay.Topic)
		}
	}
	if len(r.OffsetsChanged) > 0 {
		fmt.Fprintf(&text, "The offsets have changed in %s. A job that keeps its own offsets, such as Flink or Spark, must restart from a "+
			"timestamp, and Kafka Streams must drop its local state.\n", r.nameTopics(r.OffsetsChanged))
	}
	if r.isOtherCluster {
		text.WriteString("Users, ACLs and quotas did not return, because the backup has none. Create them before you start the clients.\n")
	}
	return withHeading(text.String())
}

func withHeading(advice string) string {
	if advice == "" {
		return ""
	}
	return "Still to do:\n" + advice
}

// nameTopics returns the names of some replayed topics, or the number of all of them.
func (r *Report) nameTopics(names []string) string {
	if len(names) > 1 && len(names) == len(r.replayed()) {
		return fmt.Sprintf("all %d topics", len(names))
	}
	return strings.Join(names, ", ")
}

// namesWhere returns the names of the replayed topics that match.
func (r *Report) namesWhere(matches func(*Replayed) bool) (names []string) {
	for _, topic := range r.replayed() {
		if matches(topic) {
			names = append(names, topic.Topic)
		}
	}
	return names
}

func (r *Report) writeSelection(w io.Writer) {
	if r.SelectCommand != "" {
		fmt.Fprintf(w, "To back up the replayed topics in this cluster, add them to its lists:\n  %s\n", r.SelectCommand)
	} else {
		for _, key := range slices.Sorted(maps.Keys(r.missingFromLists)) {
			fmt.Fprintf(w, "Make sure that the brokers' %s has a pattern for %s. replay cannot read that list, or cannot extend it.\n",
				key, r.nameTopics(r.missingFromLists[key]))
		}
	}
	tiered := r.namesWhere(func(topic *Replayed) bool {
		isTiered := topic.Settings != nil && strings.EqualFold(topic.Settings.Overrides["remote.storage.enable"], "true")
		return isTiered && slices.Contains(r.UnselectedTopics, topic.Topic)
	})
	if len(tiered) > 0 {
		fmt.Fprintf(w, "Records of %s that leave the disks before the topic is selected get no backup in this cluster. "+
			"If verify then reports them as missing, keep the old cluster's backup.\n", strings.Join(tiered, ", "))
	}
}

// writeSettingsAdvice writes where the topics differ from the stored ones, with the commands that change that.
func (r *Report) writeSettingsAdvice(w io.Writer) {
	if names := r.namesWhere(func(topic *Replayed) bool { return topic.SettingsUnknown }); len(names) > 0 {
		fmt.Fprintf(w, "WARNING: the backup lacks the settings of %s. Set them, and keep an unlimited retention until then.\n", r.nameTopics(names))
	}
	if names := r.namesWhere(func(topic *Replayed) bool { return topic.lacksDefaults }); len(names) > 0 {
		fmt.Fprintf(w, "WARNING: an earlier version has backed up %s, and has stored no inherited setting but the retention and "+
			"cleanup.policy. Compare the brokers' other defaults with the old ones.\n", r.nameTopics(names))
	}
	for _, d := range r.SettingDifferences {
		line := fmt.Sprintf("WARNING: %s is %s instead of %s in %s, because %s",
			d.Key, cmp.Or(d.New, "unset"), cmp.Or(d.Old, "the old value"), r.nameTopics(d.Topics), d.Reason)
		fmt.Fprintln(w, console.Printable(line))
	}
	writeCommands := func(introduction string, commandOf func(*Replayed) string) {
		for _, topic := range r.replayed() {
			if command := commandOf(topic); command != "" {
				fmt.Fprintf(w, "%s  %s\n", introduction, command)
				introduction = ""
			}
		}
	}
	pendingIntroduction := "WARNING: replay alters only a topic that it has created, and needs AlterConfigs. To change the other settings, run:\n"
	if r.Replay != nil && r.Replay.Settings != nil && r.Replay.Settings.IsUnfinished {
		pendingIntroduction = "The topic is unfinished, because other partitions may follow. A replay without --partition adds them, and " +
			"finishes it. If it gets no other partition, run:\n"
	}
	writeCommands(pendingIntroduction, func(topic *Replayed) string { return topic.PendingCommand })
	writeCommands("If the setting that would delete or reject records is right, and once those records may go, run:\n",
		func(topic *Replayed) string { return topic.LaterCommand })
}
