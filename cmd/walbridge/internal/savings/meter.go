// Package savings measures what a cluster replicates between zones, and computes what that costs with Walbridge and without.
package savings

import (
	"slices"
	"time"
)

// Cluster is what is known before anything is measured.
type Cluster struct {
	ID      string
	Brokers map[int32]Broker
	// Routing has the routing of each topic. A topic that is missing counts as RoutingAutomatic.
	Routing map[string]Routing
}

// Broker is one of the cluster. Its rack is empty if it has none.
type Broker struct{ Host, Rack string }

// Racks returns the racks' names.
func (c Cluster) Racks() (names []string) {
	for _, b := range c.Brokers {
		if b.Rack != "" {
			names = append(names, b.Rack)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Partition is one of a topic.
type Partition struct {
	Topic  string
	Number int32
}

// Log is a partition's log as its leader has it.
type Log struct {
	Leader    int32
	Replicas  []int32
	End, Size int64
}

// Meter adds up what is appended to logs, from their sizes at several times.
type Meter struct {
	began, ended time.Time
	logs         map[Partition]*growth
}

// growth is what was appended to a log.
type growth struct {
	last           Log
	bytes, records int64
	// hidden records were appended while the size did not say how many bytes they have.
	hidden int64
}

// Add adds what was appended until now. A log that is missing may be there the next time.
func (m *Meter) Add(now time.Time, logs map[Partition]Log) {
	if m.logs == nil {
		m.began, m.logs = now, map[Partition]*growth{}
	}
	m.ended = now
	for p, log := range logs {
		g := m.logs[p]
		if g == nil {
			m.logs[p] = &growth{last: log}
			continue
		}
		records, bytes := log.End-g.last.End, log.Size-g.last.Size
		switch {
		case records < 0: // It is another topic with that name.
		case bytes >= 0 && log.Leader == g.last.Leader:
			g.bytes, g.records = g.bytes+bytes, g.records+records
		default:
			// The log has lost a segment, which is much more than is appended between two looks. Or this is another
			// broker's log, which has other segments.
			g.hidden += records
		}
		g.last = log
	}
}

// Load is what was appended while a cluster was measured.
type Load struct {
	Took  time.Duration
	Flows []Flow
	// Unknown are topics whose logs only ever became shorter.
	Unknown []string
}

// Flow is what was appended to a partition.
type Flow struct {
	Topic    string
	Leader   int32
	Replicas []int32
	Bytes    float64
}

// Load returns what was added up. Records whose size was not seen count as much as others of their topic.
func (m *Meter) Load() Load {
	type sum struct{ bytes, records float64 }
	topics := map[string]sum{}
	for p, g := range m.logs {
		s := topics[p.Topic]
		topics[p.Topic] = sum{s.bytes + float64(g.bytes), s.records + float64(g.records)}
	}
	l := Load{Took: m.ended.Sub(m.began)}
	for p, g := range m.logs {
		f := Flow{Topic: p.Topic, Leader: g.last.Leader, Replicas: g.last.Replicas, Bytes: float64(g.bytes)}
		if s := topics[p.Topic]; g.hidden > 0 && s.records > 0 {
			f.Bytes += float64(g.hidden) * s.bytes / s.records
		} else if g.hidden > 0 {
			l.Unknown = append(l.Unknown, p.Topic)
		}
		l.Flows = append(l.Flows, f)
	}
	slices.Sort(l.Unknown)
	l.Unknown = slices.Compact(l.Unknown)
	return l
}
