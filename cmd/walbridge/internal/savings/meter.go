// Package savings measures a Kafka cluster's logs, estimates the relay with each kind of bucket, and assembles the report
// of `walbridge savings`.
package savings

import (
	"cmp"
	"slices"
	"time"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/model"
)

// sortedSet sorts s in place and removes duplicates.
func sortedSet[T cmp.Ordered](s []T) []T {
	slices.Sort(s)
	return slices.Compact(s)
}

// Partition identifies a topic partition.
type Partition struct {
	Topic  string
	Number int32
}

// Log is a sample of a partition leader's log: End is the latest offset, and Size is in bytes.
type Log struct {
	Leader    int32
	Replicas  []int32
	End, Size int64
}

// Meter derives the bytes appended to logs from periodic samples. It is not safe for concurrent use.
type Meter struct {
	start, end time.Time
	logs       map[Partition]*growth
}

// growth accumulates the appends to one log.
type growth struct {
	last           Log
	bytes, records int64
	// unsizedRecords counts records appended in intervals for which the size difference is unusable.
	unsizedRecords int64
}

// Add records a sample. Partitions may be missing from some samples.
func (m *Meter) Add(now time.Time, logs map[Partition]Log) {
	if m.logs == nil {
		m.start, m.logs = now, map[Partition]*growth{}
	}
	m.end = now
	for p, log := range logs {
		g := m.logs[p]
		if g == nil {
			m.logs[p] = &growth{last: log}
			continue
		}
		records, bytes := log.End-g.last.End, log.Size-g.last.Size
		switch {
		case records < 0: // The topic was recreated.
		case bytes >= 0 && log.Leader == g.last.Leader:
			g.bytes, g.records = g.bytes+bytes, g.records+records
		default:
			// A segment was deleted or the leader changed, so the sizes are not comparable.
			g.unsizedRecords += records
		}
		g.last = log
	}
}

// Load is the result of a measurement.
type Load struct {
	Duration time.Duration
	Flows    []Flow
	// Unknown lists the topics whose record size could not be determined.
	Unknown []string
	// Incomplete lists the topics with partitions that were sampled for too short a time. FailedBrokers has the last
	// error of each leader that caused this.
	Incomplete    []string
	FailedBrokers map[int32]error
	// Hidden lists the topics that have logs but are not in the metadata, which requires the Describe permission.
	Hidden []string
}

// Flow holds the bytes appended to one partition.
type Flow struct {
	Topic          string
	Number, Leader int32
	Replicas       []int32
	Bytes          float64
}

// partitions returns the flows as rates, ordered by topic and number.
func (l Load) partitions() (all []model.Partition) {
	for _, f := range l.Flows {
		all = append(all, model.Partition{
			Topic: f.Topic, Number: f.Number, Leader: f.Leader, Replicas: f.Replicas, Rate: f.Bytes / l.Duration.Seconds(),
		})
	}
	slices.SortStableFunc(all, func(a, b model.Partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Number, b.Number))
	})
	return all
}

// Load returns the totals so far. Records of unknown size count as their topic's average.
func (m *Meter) Load() Load {
	type sum struct{ bytes, records float64 }
	topics := map[string]sum{}
	for p, g := range m.logs {
		s := topics[p.Topic]
		topics[p.Topic] = sum{s.bytes + float64(g.bytes), s.records + float64(g.records)}
	}
	l := Load{Duration: m.end.Sub(m.start)}
	for p, g := range m.logs {
		f := Flow{Topic: p.Topic, Number: p.Number, Leader: g.last.Leader, Replicas: g.last.Replicas, Bytes: float64(g.bytes)}
		if s := topics[p.Topic]; g.unsizedRecords > 0 && s.records > 0 {
			f.Bytes += float64(g.unsizedRecords) * s.bytes / s.records
		} else if g.unsizedRecords > 0 {
			l.Unknown = append(l.Unknown, p.Topic)
		}
		l.Flows = append(l.Flows, f)
	}
	l.Unknown = sortedSet(l.Unknown)
	return l
}
