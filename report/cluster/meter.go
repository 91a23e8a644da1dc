package cluster

import (
	"cmp"
	"slices"
	"time"
)

// Load is the result of a measurement: the growth of the cluster's logs, and the gaps in that data. Its lists of topics are
// sorted.
type Load struct {
	// Duration is the time from the first to the last sample.
	Duration time.Duration
	// Flows has an element for each partition that was sampled, in no particular order.
	Flows []Flow
	// Unsized lists the topics that have received records, but for which no interval showed the size of a record. Their
	// growth counts as zero.
	Unsized []string
	// Incomplete lists the topics with a partition whose samples span too little of the measurement; see [gapTracker].
	Incomplete []string
	// FailedBrokers has the last error of each leader that made a topic incomplete, by broker id.
	FailedBrokers map[int32]error
	// Hidden lists the topics that have logs, but are not in the metadata, because the user lacks Describe on them.
	Hidden []string
	// Shrinking lists the topics with a log that has often shrunk between two samples. Such a log has probably also lost segments
	// in intervals in which it has grown, which makes its growth too low.
	Shrinking []string
	// OldCommits lists the groups that count as reading, although their commits were old in the last sample. HiddenRacks lists those
	// with a member whose rack is not visible. Neither list is sorted.
	OldCommits, HiddenRacks []string
	// groups tells what is missing of the consumer groups.
	groups groupCoverage
}

// Flow is the growth of one partition's log during some period.
type Flow struct {
	Topic  string
	Number int32
	// Leader is the id of the partition's leader in its last sample.
	Leader int32
	// Replicas has the ids of the brokers that had a replica in the partition's last sample, including the leader. It leaves
	// out the replicas that a reassignment is still adding, because their traffic will replace that of other replicas.
	Replicas []int32
	// Bytes is the size of the record batches that were appended.
	Bytes float64
}

// Partitions returns the partitions with their rates, ordered by topic and number.
func (l Load) Partitions() []Partition {
	var partitions []Partition
	for _, flow := range l.Flows {
		partitions = append(partitions, Partition{
			Topic:    flow.Topic,
			Number:   flow.Number,
			Leader:   flow.Leader,
			Replicas: flow.Replicas,
			Rate:     flow.Bytes / l.Duration.Seconds(),
		})
	}
	slices.SortStableFunc(partitions, func(a, b Partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Number, b.Number))
	})
	return partitions
}

// PartitionID identifies a partition.
type PartitionID struct {
	Topic  string
	Number int32
}

// Log is the state of a partition's log on its leader, at the time of one sample.
type Log struct {
	Leader   int32
	Replicas []int32
	// End is the offset of the next record.
	End int64
	// Size is the size of all segments, in bytes.
	Size int64
	// Copies has the logs of all other replicas, including those that a reassignment is adding.
	Copies []Copy
}

// Copy is the state of a follower's log, at the time of one sample.
type Copy struct {
	Broker   int32
	IsInSync bool
	// Size is the size of all segments in bytes, or unknownSize.
	Size int64
}

// unknownSize is the size of a log whose broker has not responded.
const unknownSize = -1

// maxShrunkShare is the fraction of the intervals in which a log may shrink without counting as [Load.Shrinking]. By default,
// retention runs in every thirtieth interval.
const maxShrunkShare = 0.1

// LogMeter derives the bytes that are appended to logs from periodic samples. The zero value is ready to use. It is not safe
// for concurrent use.
//
// Usually, the appended bytes are the difference between two sizes of a log. That does not hold if Kafka has deleted a segment
// in between, or if the sizes come from different leaders. For such an interval, the meter counts the records by their offsets,
// and assumes that they have the latest known mean size.
type LogMeter struct {
	firstSampleAt time.Time
	lastSampleAt  time.Time
	logs          map[PartitionID]*logGrowth
}

// logGrowth accumulates the appends to one log.
type logGrowth struct {
	// last is the latest sample of the log.
	last Log
	// bytes and records are the sums of all intervals. bytes lacks the unsizedRecords.
	bytes   float64
	records int64
	// firstSampleAt and lastSampleAt are the times of the log's own samples.
	firstSampleAt, lastSampleAt time.Time
	// recordBytes is the mean size of a record in the latest interval that has shown it, or 0.
	recordBytes float64
	// unsizedRecords is the number of records that have been appended while recordBytes was unknown.
	unsizedRecords int64
	// intervals is the number of all intervals, and shrunkIntervals the number of those in which the log has shrunk.
	intervals, shrunkIntervals float64
}

// Add records a sample, and returns the activity of each of its logs that has an earlier sample. The activity has no reads.
func (m *LogMeter) Add(now time.Time, logs map[PartitionID]Log) map[PartitionID]PartitionActivity {
	if m.logs == nil {
		m.firstSampleAt = now
		m.logs = map[PartitionID]*logGrowth{}
	}
	m.lastSampleAt = now

	activities := map[PartitionID]PartitionActivity{}
	type appended struct{ bytes, records float64 }
	sizedByTopic := map[string]appended{}
	for id, log := range logs {
		growth := m.logs[id]
		if growth == nil {
			m.logs[id] = &logGrowth{last: log, firstSampleAt: now, lastSampleAt: now}
			continue
		}
		activities[id] = growth.add(id, log, now)
		sized := sizedByTopic[id.Topic]
		if activities[id].Bytes > 0 {
			sizedByTopic[id.Topic] = appended{bytes: sized.bytes + activities[id].Bytes, records: sized.records + activities[id].Records}
		}
	}

	for id, activity := range activities {
		growth := m.logs[id]
		sized := sizedByTopic[id.Topic]
		if growth.recordBytes == 0 && sized.records > 0 {
			growth.recordBytes = sized.bytes / sized.records
		}
		if growth.recordBytes > 0 {
			activity.Bytes += float64(growth.unsizedRecords) * growth.recordBytes
			growth.unsizedRecords = 0
		}
		growth.bytes += activity.Bytes
		activities[id] = activity
	}
	return activities
}

// add returns the activity between the log's previous sample and the given sample, without the bytes of unsizedRecords.
func (g *logGrowth) add(id PartitionID, log Log, now time.Time) PartitionActivity {
	activity := PartitionActivity{Flow: Flow{Topic: id.Topic, Number: id.Number, Leader: log.Leader, Replicas: log.Replicas}}
	previous := g.last
	g.last = log
	g.lastSampleAt = now

	records := log.End - previous.End
	if records < 0 { // The topic was deleted and created again, so nothing is known about this interval.
		return activity
	}
	g.records += records
	activity.Records = float64(records)

	bytes := log.Size - previous.Size
	g.intervals++
	if bytes < 0 && log.Leader == previous.Leader {
		g.shrunkIntervals++
	}
	if bytes >= 0 && log.Leader == previous.Leader {
		activity.Bytes = float64(bytes)
		if bytes > 0 && records > 0 {
			g.recordBytes = activity.Bytes / activity.Records
		}
	} else {
		g.unsizedRecords += records
	}
	activity.CatchUps = findCatchUps(previous, log, activity.Records*g.recordBytes)
	return activity
}

// findCatchUps returns the followers that were outside of the ISR in the previous sample, and whose logs have grown by more than
// the appended bytes since then.
func findCatchUps(previous, now Log, appendedBytes float64) []CatchUp {
	var catchUps []CatchUp
	leader := Copy{Broker: now.Leader, Size: now.Size} // A new replica may have become the leader already.
	for _, replica := range append(slices.Clone(now.Copies), leader) {
		var before Copy // A new replica starts with an empty log.
		i := slices.IndexFunc(previous.Copies, func(c Copy) bool { return c.Broker == replica.Broker })
		if i >= 0 {
			before = previous.Copies[i]
		}
		if replica.Broker == previous.Leader || before.IsInSync || before.Size == unknownSize {
			continue
		}
		backlogBytes := float64(replica.Size-before.Size) - appendedBytes
		if backlogBytes > 0 {
			catchUps = append(catchUps, CatchUp{Leader: previous.Leader, Follower: replica.Broker, Bytes: backlogBytes})
		}
	}
	return catchUps
}

// recordsPerSecond returns the mean rate of all intervals, or 0 if there is no interval yet.
func (g *logGrowth) recordsPerSecond() float64 {
	if g.records == 0 {
		return 0
	}
	return float64(g.records) / g.lastSampleAt.Sub(g.firstSampleAt).Seconds()
}

// Load returns the growth of the logs so far. It does not set the fields that describe gaps in the samples.
func (m *LogMeter) Load() Load {
	load := Load{Duration: m.lastSampleAt.Sub(m.firstSampleAt)}
	for id, growth := range m.logs {
		if growth.unsizedRecords > 0 {
			load.Unsized = append(load.Unsized, id.Topic)
		}
		if growth.shrunkIntervals > maxShrunkShare*growth.intervals {
			load.Shrinking = append(load.Shrinking, id.Topic)
		}
		flow := Flow{Topic: id.Topic, Number: id.Number, Leader: growth.last.Leader, Replicas: growth.last.Replicas, Bytes: growth.bytes}
		load.Flows = append(load.Flows, flow)
	}
	load.Unsized = sortedSet(load.Unsized)
	load.Shrinking = sortedSet(load.Shrinking)
	return load
}

// sortedSet sorts the values in place, and returns them without duplicates.
func sortedSet[T cmp.Ordered](values []T) []T {
	slices.Sort(values)
	return slices.Compact(values)
}
