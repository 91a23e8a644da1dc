// Package savings measures a Kafka cluster's cross-AZ replication traffic and estimates its cost with and without
// Walbridge.
package savings

import (
	"cmp"
	"slices"
	"time"

	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
)

// Cluster holds a cluster's metadata.
type Cluster struct {
	ID      string
	Brokers map[int32]Broker
	// Routing has the routing of each topic. A topic that is missing counts as RoutingUnselected.
	Routing map[string]Routing
	// DeniedConfigs lists the topics whose configuration the user is not authorized to read.
	DeniedConfigs []string
	// Offline lists the brokers that have replicas but are not in Brokers.
	Offline []int32
	// Assumptions are set by the caller.
	Assumptions Assumptions
}

// Assumptions describe what the admin protocol does not expose. Zero values select the defaults.
type Assumptions struct {
	// BatchSize is the mean size of a record batch in bytes, and Fetchers is num.replica.fetchers.
	BatchSize int `json:"batch_size"`
	Fetchers  int `json:"replica_fetchers"`
	// BurstFactor is the rate during short bursts, relative to the mean rate.
	BurstFactor float64 `json:"burst_factor"`
}

// WithDefaults returns the assumptions without zero values.
func (a Assumptions) WithDefaults() Assumptions {
	return Assumptions{cmp.Or(a.BatchSize, inlinepolicy.DefaultBatchSize), cmp.Or(a.Fetchers, 1), cmp.Or(a.BurstFactor, 1)}
}

// unknownBrokers returns the IDs that are not in Brokers.
func (c Cluster) unknownBrokers(ids []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool {
		_, ok := c.Brokers[id]
		return ok
	})
}

// sortedSet sorts s in place and removes duplicates.
func sortedSet[T cmp.Ordered](s []T) []T {
	slices.Sort(s)
	return slices.Compact(s)
}

// Broker holds a broker's advertised host and its broker.rack, which may be empty.
type Broker struct{ Host, Rack string }

// Racks returns the distinct rack names in sorted order.
func (c Cluster) Racks() (names []string) {
	for _, b := range c.Brokers {
		if b.Rack != "" {
			names = append(names, b.Rack)
		}
	}
	return sortedSet(names)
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
