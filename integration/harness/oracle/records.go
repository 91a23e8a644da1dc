package oracle

import (
	"fmt"
	"slices"
	"time"
)

// isPromised reports whether a backup that is complete as of a time must have a record.
func isPromised(t *Topic, record Record, asOf time.Time) bool {
	committed := record.Committed
	return !committed.IsZero() && (record.IsSynchronous || committed.Before(asOf) || committed.Before(t.Verified))
}

// JudgeRecords compares only the records. It returns the first violation of each partition.
func (r *Recovery) JudgeRecords(t *Topic, got *View) (violations []Violation) {
	verdicts := r.Verdicts(t)
	for id, partition := range t.Partitions {
		c := comparison{
			Recovery: r, topic: t, Partition: partition, versions: r.versions(t), readAt: got.Time, isCompacted: IsCompacted(got.Settings),
		}
		c.verdict.EvidenceTime = r.printedTime(t)
		if verdict, isRead := verdicts[id]; isRead {
			c.verdict = verdict
		}
		c.LogStart = partition.startSince(c.verdict.EvidenceTime)
		if id < len(got.Partitions) {
			c.got = got.Partitions[id].Records
		}
		for _, check := range []func() *Violation{c.checkIntegrity, c.checkVerdict, c.checkCompleteness} {
			if v := check(); v != nil {
				violations = append(violations, Violation{Rule: v.Rule, Text: fmt.Sprintf("partition %d: %s", id, v.Text)})
				break
			}
		}
	}
	return violations
}

// comparison is between a partition's ledger and its recovered log.
type comparison struct {
	*Recovery
	Partition
	topic    *Topic
	versions []Version
	verdict  Verdict
	got      []Read
	readAt   time.Time
	// isCompacted reports whether the cleaner may have removed old values from got.
	isCompacted bool

	// returned has the IDs in got, and returnedEnd is the old offset after the last of them. checkIntegrity sets both.
	returned    map[string]bool
	returnedEnd int64
}

// checkIntegrity requires committed records only, once, unchanged and in order.
func (c *comparison) checkIntegrity() *Violation {
	written := map[string]Record{}
	for _, record := range c.Records {
		written[record.ID] = record
	}
	c.returned = map[string]bool{}
	for _, read := range c.got {
		record, isKnown := written[read.ID]
		var fault string
		switch {
		case !isKnown:
			fault = "was never in this partition"
		case record.Committed.IsZero():
			fault = "was not committed"
		case record.Offset < c.returnedEnd:
			fault = "is repeated or out of order"
		case read.Message != record.Message:
			fault = fmt.Sprintf("has changed from %+v to %+v", record.Message, read.Message)
		case read.Timestamp < record.MinTimestamp || read.Timestamp > record.MaxTimestamp:
			fault = fmt.Sprintf("has the timestamp %d instead of %d", read.Timestamp, record.MinTimestamp)
		}
		if fault != "" {
			return new(Violationf(ExitCodeIsTrue, "the record %s at the new offset %d %s", read.ID, read.Offset, fault))
		}
		c.returned[read.ID], c.returnedEnd = true, record.Offset+1
	}
	return nil
}

// checkVerdict requires that what the output calls missing or superseded really is.
func (c *comparison) checkVerdict() *Violation {
	if c.verdict.IsFaulty() && c.ExitCode == 0 {
		return new(Violationf(ExitCodeIsTrue, "the exit code is 0 despite %+v", c.verdict))
	}
	if c.verdict.hasSupersededCommits() { // The drill has no unclean election.
		return new(Violationf(StoredComesBack, "acknowledged records are called superseded, but Kafka has truncated none"))
	}
	for _, gap := range c.verdict.Missing {
		inGap := slices.DeleteFunc(slices.Clone(c.Records), func(record Record) bool { return !gap.has(record.Offset) })
		isAllHeld := !slices.ContainsFunc(inGap, func(record Record) bool { return !c.holds(record) })
		if int64(len(inGap)) == gap.Last-gap.First+1 && isAllHeld && !c.mayHaveGapInCopy(c.topic) {
			return new(Violationf(StoredComesBack, "the buckets hold the offsets %d to %d, which are called missing: %s",
				gap.First, gap.Last, gap.Reason))
		}
	}
	return nil
}

// checkCompleteness requires first what the output promises, and then what the buckets hold.
func (c *comparison) checkCompleteness() *Violation {
	promisedEnd := c.LogStart
	for _, record := range c.Records {
		if record.Offset >= c.LogStart && isPromised(c.topic, record, c.verdict.EvidenceTime) {
			promisedEnd = record.Offset + 1
		}
	}
	if fault := c.lacks(c.LogStart, promisedEnd); fault != "" && c.verdict.Doubt == "" {
		return &Violation{Rule: ExitCodeIsTrue, Text: fault}
	}
	if c.verdict.IsFaulty() {
		return nil
	}
	if fault := c.lacks(c.heldStart(), c.heldEnd(promisedEnd)); fault != "" {
		return &Violation{Rule: StoredComesBack, Text: "although the buckets hold the records, " + fault}
	}
	return nil
}

// heldStart returns the first offset that the command must return. With --include-deleted, the held records below the log start count.
func (c *comparison) heldStart() int64 {
	start := c.LogStart
	for _, record := range slices.Backward(c.Records) {
		if c.IncludesDeleted && record.Offset < c.LogStart {
			if !c.holds(record) {
				break
			}
			start = record.Offset
		}
	}
	return start
}

// heldEnd returns the offset up to which the buckets continue the log without a gap.
func (c *comparison) heldEnd(from int64) int64 {
	end := from
	for _, record := range c.Records {
		if record.Offset < from {
			continue
		}
		if !c.holds(record) {
			break
		}
		end = record.Offset + 1
		if record.IsTransactional { // A search cannot find a marker. Only a later record proves that the buckets have it.
			end = max(from, record.WriteStart)
		}
	}
	return end
}

// lacks describes what the recovered log lacks of a range of offsets, or returns "".
func (c *comparison) lacks(start, end int64) string {
	hasGaps, wasCompacted := len(c.verdict.Missing) > 0, c.topic.WasCompacted()
	if wasCompacted && !hasGaps {
		if fault := c.checkTable(start, end); fault != "" {
			return fault
		}
	}
	if c.isCompacted {
		return ""
	}
	var wanted int
	var missing []int64
	for _, record := range c.Records {
		isCleaned := wasCompacted && !record.IsInLog
		isInGap := slices.ContainsFunc(c.verdict.Missing, func(gap Gap) bool { return gap.has(record.Offset) })
		mayLackMarker := hasGaps && record.IsTransactional
		if record.Offset >= end || !c.isWanted(record, start) || isCleaned || isInGap || mayLackMarker {
			continue
		}
		wanted++
		if !c.returned[record.ID] {
			missing = append(missing, record.Offset)
		}
	}
	if len(missing) == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d records are missing, between the offsets %d and %d", len(missing), wanted, missing[0], missing[len(missing)-1])
}

// isWanted reports whether a record is committed, and neither deleted nor expired.
func (c *comparison) isWanted(record Record, start int64) bool {
	return !record.Committed.IsZero() && record.Offset >= start && (c.IncludesDeleted || !isExpired(record, c.versions, c.readAt))
}

// checkTable requires a table that Kafka had at minEnd or later. It describes the difference from the earliest such table, or returns "".
func (c *comparison) checkTable(start, minEnd int64) string {
	got := map[string]Message{}
	for _, read := range c.got {
		got[read.Key] = read.Message
	}
	var firstFault string
	earliest := max(minEnd, c.returnedEnd)
	for end := earliest; end <= max(earliest, c.End()); end++ {
		wrong := c.wrongKeys(got, start, end)
		if len(wrong) == 0 {
			return ""
		}
		if end == earliest {
			firstFault = fmt.Sprintf("Kafka never had this table; at the offset %d, %d keys differ, such as %s", end, len(wrong), slices.Min(wrong))
		}
	}
	return firstFault
}

// wrongKeys compares a table with the one that the records below end give.
func (c *comparison) wrongKeys(got map[string]Message, start, end int64) (wrong []string) {
	latest := map[string]Record{}
	for _, record := range c.Records {
		if record.Offset < end && !record.Committed.IsZero() {
			latest[record.Key] = record
		}
	}
	for key, record := range latest {
		value, exists := got[key]
		mayBeAbsent := record.IsTombstone || !c.isWanted(record, start)
		isRight := value == record.Message || mayBeAbsent && (!exists || value.IsTombstone)
		if !isRight {
			wrong = append(wrong, key)
		}
	}
	return wrong
}

// JudgeKeys requires that each key is in only one partition. A consumer would otherwise see a stale value, or a deleted key.
func JudgeKeys(got *View) []Violation {
	partitionOf := map[string]int{}
	for id, log := range got.Partitions {
		for _, read := range log.Records {
			if other, isKnown := partitionOf[read.Key]; isKnown && other != id {
				return []Violation{Violationf(ExitCodeIsTrue, "the key %s is in the partitions %d and %d", read.Key, other, id)}
			}
			partitionOf[read.Key] = id
		}
	}
	return nil
}
