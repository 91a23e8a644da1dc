package oracle

import (
	"slices"
	"strings"
	"time"
)

// Output is the part of `walbridge backup replay --output json` that the rules need.
type Output struct {
	Error        string
	EvidenceTime time.Time `json:"evidence_time"`
	Partitions   []Verdict
	// Replay is set for --topic, and Replays for --all-topics.
	Replay        *Replayed
	Replays       []*Replayed
	Losses        []struct{ Partition, Reason string }
	WithoutBackup []string     `json:"without_backup"`
	SelectCommand string       `json:"select_command"`
	Differences   []Difference `json:"setting_differences"`
	// ChangedOffsets names the topics whose records have other offsets now.
	ChangedOffsets []string `json:"offsets_changed"`
}

// Verdict is what a command prints about a partition.
type Verdict struct {
	Topic        string
	TopicID      string `json:"topic_id"`
	Partition    int
	EvidenceTime time.Time `json:"evidence_time"`
	Missing      []Gap
	Doubt        string
	Superseded   []struct{ Committed bool }
}

// Gap is a range of offsets that a command calls missing.
type Gap struct {
	First, Last int64
	Reason      string
}

func (g Gap) has(offset int64) bool { return g.First <= offset && offset <= g.Last }

// IsFaulty reports whether the verdict is a reason for exit code 3.
func (v Verdict) IsFaulty() bool {
	return len(v.Missing) > 0 || v.Doubt != "" || v.hasSupersededCommits()
}

func (v Verdict) hasSupersededCommits() bool {
	return slices.ContainsFunc(v.Superseded, func(s struct{ Committed bool }) bool { return s.Committed })
}

// Replayed is what replay prints about a topic that it fills.
type Replayed struct {
	Topic, Error string
	// Deselected says that the settings are from before a deselection, and SettingsUnknown that the backup has none.
	Deselected      bool
	SettingsUnknown bool `json:"settings_unknown"`
	// SecondTopics have the records of replaced topics that had another number of partitions.
	SecondTopics  []*Replayed `json:"second_topics"`
	GroupsTime    time.Time   `json:"groups_time"`
	UnknownGroups string      `json:"unknown_groups"`
	Groups        []struct{ Group, State string }
	Created       struct{ Overrides []struct{ Key string } }
	Settings      struct {
		Rejected  []string
		Postponed []struct{ Key string }
		Pending   struct {
			Set    map[string]string
			Delete []string
		}
	}
}

// Difference is a setting that some topics had another value of.
type Difference struct {
	Key    string
	Topics []string
}

// Targets returns all topics that the replay has filled or refused.
func (o *Output) Targets() []*Replayed {
	if o.Replay != nil {
		return append([]*Replayed{o.Replay}, o.Replay.SecondTopics...)
	}
	return o.Replays
}

// Target returns the topic with a name among [Output.Targets], or nil.
func (o *Output) Target(name string) *Replayed {
	for _, target := range o.Targets() {
		if target.Topic == name {
			return target
		}
	}
	return nil
}

// Verdicts returns the verdicts on a topic's partitions. There are none if the replay has not read that topic.
func (o *Output) Verdicts(t *Topic) map[int]Verdict {
	verdicts := map[int]Verdict{}
	for _, v := range o.Partitions {
		if v.TopicID == t.ID {
			verdicts[v.Partition] = v
		}
	}
	return verdicts
}

// printedTime returns the time as of which the replay calls all partitions of a topic complete.
func (o *Output) printedTime(t *Topic) time.Time {
	var oldest time.Time
	for _, v := range o.Verdicts(t) {
		if oldest.IsZero() || v.EvidenceTime.Before(oldest) {
			oldest = v.EvidenceTime
		}
	}
	return oldest
}

// OffersID reports whether the output fails because several topics had a name, and has the flags that replay this one.
func (o *Output) OffersID(t *Topic) bool { return o.hasLoss(t, "--topic-id="+t.ID) }

// hasLoss reports whether the output fails for a topic's name, with a reason that contains some text.
func (o *Output) hasLoss(t *Topic, text string) bool {
	return slices.ContainsFunc(o.Losses, func(loss struct{ Partition, Reason string }) bool {
		return loss.Partition == t.Name && strings.Contains(loss.Reason, text)
	})
}

// namesSetting reports whether the output says that a target differs from the old topic in a setting.
func (o *Output) namesSetting(target *Replayed, key string) bool {
	isKey := func(s struct{ Key string }) bool { return s.Key == key }
	s := target.Settings
	_, isPending := s.Pending.Set[key]
	return isPending || slices.Contains(s.Pending.Delete, key) ||
		slices.ContainsFunc(s.Postponed, isKey) || slices.ContainsFunc(target.Created.Overrides, isKey) ||
		slices.ContainsFunc(s.Rejected, func(text string) bool { return strings.HasPrefix(text, key) }) ||
		slices.ContainsFunc(o.Differences, func(d Difference) bool { return d.Key == key && slices.Contains(d.Topics, target.Topic) })
}

// hasUnsetGroups reports whether the target names groups that may skip records.
func (r *Replayed) hasUnsetGroups() bool {
	return r.UnknownGroups != "" ||
		slices.ContainsFunc(r.Groups, func(g struct{ Group, State string }) bool { return g.State != "set" && g.State != "computed" })
}

// Blames reports whether the output names a topic as a reason for exit code 3.
func (o *Output) Blames(t *Topic) bool {
	verdicts := o.Verdicts(t)
	for _, v := range verdicts {
		if v.IsFaulty() {
			return true
		}
	}
	target := o.Target(t.Name)
	return len(verdicts) > 0 && target != nil && (target.Error != "" || target.hasUnsetGroups())
}

// MissesRecords reports whether the output calls records of a topic missing.
func (o *Output) MissesRecords(t *Topic) bool {
	return slices.ContainsFunc(o.Partitions, func(v Verdict) bool { return v.TopicID == t.ID && len(v.Missing) > 0 })
}

// namesAFault reports whether the output has any reason for exit code 3.
func (o *Output) namesAFault() bool {
	return len(o.Losses) > 0 || slices.ContainsFunc(o.Partitions, Verdict.IsFaulty) ||
		slices.ContainsFunc(o.Targets(), func(r *Replayed) bool { return r.Error != "" || r.hasUnsetGroups() })
}
