package oracle

import (
	"maps"
	"slices"
)

// ExitAtRisk is the exit code with which a command names what may be missing.
const ExitAtRisk = 3

// Recovery is one run of replay.
type Recovery struct {
	Output
	ExitCode        int
	IncludesDeleted bool
	// Held has the IDs of the records that every bucket had when the command started.
	Held map[string]bool
}

// JudgeExitCode checks what concerns no single topic: the command has run to its end, and an exit code of 3 has a reason.
func (r *Recovery) JudgeExitCode() []Violation {
	switch {
	case r.ExitCode == ExitAtRisk && !r.namesAFault():
		return []Violation{Violationf(StoredComesBack, "exit code 3 names nothing")}
	case r.ExitCode != 0 && r.ExitCode != ExitAtRisk:
		return []Violation{Violationf(StoredComesBack, "exit code %d: %s", r.ExitCode, r.Error)}
	}
	return nil
}

// JudgeAbsence checks a topic that the replay should have selected, but has not returned.
func (r *Recovery) JudgeAbsence(t *Topic) []Violation {
	if target := r.Target(t.Name); target != nil && target.Error != "" {
		return []Violation{Violationf(StoredComesBack, "the topic is refused: %s", target.Error)}
	}
	if r.Holds(t) {
		return []Violation{Violationf(StoredComesBack, "the topic does not come back, although the buckets hold its records")}
	}
	if t.IsDeleted || t.IsDeselected {
		return nil
	}
	for record := range t.Records {
		if record.IsInLog && isPromised(t, *record, r.EvidenceTime) {
			return []Violation{Violationf(ExitCodeIsTrue, "the topic does not come back, although it had records at the printed time")}
		}
	}
	return nil
}

// Holds reports whether the buckets hold a record that Kafka still had in a topic.
func (r *Recovery) Holds(t *Topic) bool {
	for record := range t.Records {
		if record.IsInLog && r.holds(*record) {
			return true
		}
	}
	return false
}

func (r *Recovery) holds(record Record) bool { return r.Held[record.ID] && !record.IsShared }

// Judge compares a topic with the one that the replay has filled from it.
func (r *Recovery) Judge(t *Topic, target *Replayed, got *View) []Violation {
	violations := slices.Concat(r.JudgeRecords(t, got), r.judgeSettings(t, target, got))
	if target.Topic == t.Name { // Under another name, no application continues.
		for _, reader := range t.Readers {
			violations = append(violations, r.judgeReader(t, reader, target, got)...)
		}
	}
	return violations
}

// versions returns the configurations that the replay may restore: those that the topic had at or after the printed time. With
// --include-deleted, the current one may be the accident.
func (r *Recovery) versions(t *Topic) []Version {
	printed := r.printedTime(t)
	return slices.DeleteFunc(slices.Clone(t.Versions), func(v Version) bool {
		return !r.IncludesDeleted && !v.Until.IsZero() && v.Until.Add(propagation).Before(printed)
	})
}

func (r *Recovery) judgeSettings(t *Topic, target *Replayed, got *View) []Violation {
	var violations []Violation
	versions := r.versions(t)
	if had := versions[0].Partitions; len(got.Partitions) < had && !r.Blames(t) {
		violations = append(violations, Violationf(ExitCodeIsTrue, "the topic has %d partitions instead of %d", len(got.Partitions), had))
	}
	if target.SettingsUnknown && (r.Blames(t) || r.hasLoss(t, "lacks its settings")) {
		return violations
	}
	if target.Deselected {
		versions = t.Versions
	}
	var changes []string
	for _, key := range slices.Sorted(maps.Keys(t.Settings())) {
		isOld := slices.ContainsFunc(versions, func(v Version) bool { return v.Settings[key] == got.Settings[key] })
		if !isOld && !r.namesSetting(target, key) {
			changes = append(changes, key+": "+t.Settings()[key]+" -> "+got.Settings[key])
		}
	}
	if len(changes) > 0 {
		violations = append(violations, Violationf(ExitCodeIsTrue, "settings have changed without a word: %q", changes))
	}
	return violations
}
