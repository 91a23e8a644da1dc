// Package oracle judges a recovery by what the applications get back. It compares three things: a ledger of what Kafka has
// acknowledged, the output of a command, and what a consumer reads afterwards. It imports nothing of the product, and does no I/O.
package oracle

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Rule is one of the promises that the drill checks.
type Rule string

// The rules. CONTRIBUTING.md states them in full.
const (
	ExitCodeIsTrue   Rule = "rule 1, exit code 0 is true"
	StoredComesBack  Rule = "rule 2, what the buckets hold comes back"
	VerifyPredicts   Rule = "rule 3, verify predicts replay"
	ErasureIsTrue    Rule = "rule 4, an erasure is true"
	OtherBackupsGoOn Rule = "rule 5, nothing ends another topic's backup"
)

// Violation is a broken rule.
type Violation struct {
	Rule Rule
	Text string
}

// Violationf returns a violation with a formatted text.
func Violationf(rule Rule, format string, args ...any) Violation {
	return Violation{Rule: rule, Text: fmt.Sprintf(format, args...)}
}

// Message is the part of a record that a recovery must not change, apart from its timestamp.
type Message struct {
	// ID is unique in a drill. It is also in the record's bytes, so that a search of the buckets can find it.
	ID                  string
	Key, Value, Headers string
	IsTombstone         bool
}

// Record is a record that a producer has written.
type Record struct {
	Message
	Offset int64
	// LeaderEpoch is known once a consumer has seen the record.
	LeaderEpoch int32
	// WriteStart and WriteEnd enclose the offsets that were produced together. No batch crosses them.
	WriteStart, WriteEnd int64
	// MinTimestamp and MaxTimestamp are in Unix milliseconds. They differ until a consumer has seen the time that the broker gave.
	MinTimestamp, MaxTimestamp int64
	// Committed is when the record was acknowledged, and visible to a read_committed consumer. It is zero for a record of an open or
	// aborted transaction.
	Committed       time.Time
	IsTransactional bool
	// IsSynchronous reports whether the ack has waited for the backup, and the buckets have lost nothing since.
	IsSynchronous bool
	// IsShared reports whether a recovery has copied the record between two topics. A search cannot tell whose it has found.
	IsShared bool
	// IsInLog reports whether a read_committed consumer saw the record at the last observation.
	IsInLog bool
}

// Partition has all records that were ever written to a partition, by offset.
type Partition struct {
	Records []Record
	// LogStart is that of the last observation.
	LogStart int64
	// formerStarts has the log starts that Kafka has taken back. A killed broker forgets a DeleteRecords until it has checkpointed it.
	formerStarts []formerStart
}

// formerStart is a log start, and the time at which a lower one was first seen.
type formerStart struct {
	offset int64
	until  time.Time
}

// startSince returns the offset from which Kafka has had the records ever since a time.
func (p *Partition) startSince(since time.Time) int64 {
	start := p.LogStart
	for _, former := range p.formerStarts {
		if former.until.After(since) {
			start = max(start, former.offset)
		}
	}
	return start
}

// End returns the offset after the last record.
func (p *Partition) End() int64 {
	if len(p.Records) == 0 {
		return 0
	}
	return p.Records[len(p.Records)-1].Offset + 1
}

// Version is a state of a topic's configuration, as a broker reported it.
type Version struct {
	Settings   map[string]string
	Partitions int
	// Until is when another version was first seen. It is zero for the current one.
	Until time.Time
}

// ReaderKind states where a reader keeps its position.
type ReaderKind string

// The kinds of readers.
const (
	ClassicGroup  ReaderKind = "classic group"
	ConsumerGroup ReaderKind = "new-protocol group"
	ShareGroup    ReaderKind = "share group"
	// Job keeps its offsets outside Kafka, as Flink does.
	Job ReaderKind = "job"
)

// Reader is an application that consumes a topic.
type Reader struct {
	Name    string
	Kind    ReaderKind
	Commits []Commit
}

// Commit has all offsets of a reader after a change, by partition.
type Commit struct {
	Time    time.Time
	Offsets map[int32]int64
}

// Topic is the ledger of one topic ID.
type Topic struct {
	Name, ID   string
	Partitions []Partition
	Versions   []Version
	Readers    []Reader
	// Verified is the time as of which verify has last called the backup complete. It is zero if the buckets have lost objects since.
	Verified                time.Time
	IsDeleted, IsDeselected bool
	// History describes each event of the topic in one line.
	History []string

	// wasDamaged reports whether the buckets have lost objects, and hasUnhealedDamage whether no leader uploaded the topic then.
	wasDamaged, hasUnhealedDamage bool
}

// Clone returns a copy that later changes of t do not affect.
func (t *Topic) Clone() *Topic {
	c := *t
	c.Partitions, c.Versions, c.Readers = slices.Clone(t.Partitions), slices.Clone(t.Versions), slices.Clone(t.Readers)
	for i := range c.Partitions {
		c.Partitions[i].Records = slices.Clone(c.Partitions[i].Records)
	}
	return &c
}

// Records iterates over the records of all partitions.
func (t *Topic) Records(yield func(*Record) bool) {
	for _, p := range t.Partitions {
		for i := range p.Records {
			if !yield(&p.Records[i]) {
				return
			}
		}
	}
}

// Settings returns the topic's current settings.
func (t *Topic) Settings() map[string]string { return t.Versions[len(t.Versions)-1].Settings }

// WasCompacted reports whether the topic has ever had compact in its cleanup.policy.
func (t *Topic) WasCompacted() bool {
	return slices.ContainsFunc(t.Versions, func(v Version) bool { return IsCompacted(v.Settings) })
}

// IsCompacted reports whether a topic with these settings is a table.
func IsCompacted(settings map[string]string) bool {
	return strings.Contains(settings["cleanup.policy"], "compact")
}

// Observe records what clients see of the topic.
func (t *Topic) Observe(view *View) {
	last := len(t.Versions) - 1
	if last < 0 || !maps.Equal(t.Settings(), view.Settings) || t.Versions[last].Partitions != len(view.Partitions) {
		if last >= 0 {
			t.Versions[last].Until = view.Time
		}
		t.Versions = append(t.Versions, Version{Settings: view.Settings, Partitions: len(view.Partitions)})
	}
	for len(t.Partitions) < len(view.Partitions) {
		t.Partitions = append(t.Partitions, Partition{})
	}
	for i, log := range view.Partitions {
		p := &t.Partitions[i]
		if log.Start < p.LogStart {
			p.formerStarts = append(p.formerStarts, formerStart{p.LogStart, view.Time})
		}
		p.LogStart = log.Start
		reads := map[string]Read{}
		for _, read := range log.Records {
			reads[read.ID] = read
		}
		for j := range p.Records {
			record := &p.Records[j]
			read, isInLog := reads[record.ID]
			record.IsInLog = isInLog
			if isInLog {
				record.MinTimestamp, record.MaxTimestamp, record.LeaderEpoch = read.Timestamp, read.Timestamp, read.LeaderEpoch
			}
		}
	}
}

// Adopt returns the ledger of a topic that a recovery has created.
func Adopt(name string, view *View) *Topic {
	t := &Topic{Name: name, ID: view.ID}
	for _, log := range view.Partitions {
		var p Partition
		for _, read := range log.Records {
			record := Record{Message: read.Message, Offset: read.Offset, WriteEnd: log.End, Committed: view.Time, IsShared: true}
			p.Records = append(p.Records, record)
		}
		t.Partitions = append(t.Partitions, p)
	}
	t.Observe(view)
	return t
}

// View is what Kafka's clients see of a topic.
type View struct {
	ID string
	// Time is when the topic had been read.
	Time       time.Time
	Settings   map[string]string
	Partitions []Log
	// Offsets has the offsets of the groups, by name and partition.
	Offsets map[string]map[int32]int64
}

// Log is a partition as a read_committed consumer sees it.
type Log struct {
	Start, End int64
	Records    []Read
}

// Read is a record that a consumer has got.
type Read struct {
	Message
	Offset, Timestamp int64
	LeaderEpoch       int32
}

// Split returns a view with only the records of a topic, and another with the rest.
func (v *View) Split(t *Topic) (own, rest *View) {
	isOwn := map[string]bool{}
	for record := range t.Records {
		isOwn[record.ID] = true
	}
	filter := func(wantsOwn bool) *View {
		part := *v
		part.Partitions = slices.Clone(v.Partitions)
		for i, log := range v.Partitions {
			part.Partitions[i].Records = slices.DeleteFunc(slices.Clone(log.Records), func(r Read) bool { return isOwn[r.ID] != wantsOwn })
		}
		return &part
	}
	return filter(true), filter(false)
}
