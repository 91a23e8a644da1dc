package replay

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// stats has the properties of a set of records that decide whether a topic accepts and keeps them.
type stats struct {
	records int64
	// bytes is the sum of the records' sizes, and maxBytes is the largest one. See [sizeOf].
	bytes, maxBytes int64
	// withoutKey counts the records that a compacted topic would reject.
	withoutKey int64
	// needsHistory reports whether any record is not from the copy of a compacted topic, so that a compaction would lose data.
	needsHistory bool
	// oldest and newest are zero if no record has a timestamp.
	oldest, newest time.Time
}

// Upper bounds for the encoding of a record, in bytes (https://kafka.apache.org/documentation/#recordbatch).
const (
	recordOverhead = 23
	headerOverhead = 10
)

// sizeOf returns an upper bound for the size of an uncompressed record at the start of a batch.
func sizeOf(r *kgo.Record) int64 {
	size := recordOverhead + len(r.Key) + len(r.Value)
	for _, header := range r.Headers {
		size += headerOverhead + len(header.Key) + len(header.Value)
	}
	return int64(size)
}

func (s *stats) add(r *kgo.Record) {
	size := sizeOf(r)
	one := stats{records: 1, bytes: size, maxBytes: size}
	if r.Key == nil {
		one.withoutKey = 1
	}
	if r.Timestamp.UnixMilli() >= 0 { // Kafka uses -1 for a record without a timestamp.
		one.oldest = r.Timestamp
		one.newest = r.Timestamp
	}
	s.merge(one)
}

func (s *stats) merge(other stats) {
	s.records += other.records
	s.bytes += other.bytes
	s.withoutKey += other.withoutKey
	s.needsHistory = s.needsHistory || other.needsHistory
	s.maxBytes = max(s.maxBytes, other.maxBytes)
	if other.oldest.IsZero() {
		return
	}
	if s.oldest.IsZero() || other.oldest.Before(s.oldest) {
		s.oldest = other.oldest
	}
	if other.newest.After(s.newest) {
		s.newest = other.newest
	}
}

// sumOf returns the statistics of several sets of records.
func sumOf(parts []stats) (sum stats) {
	for _, part := range parts {
		sum.merge(part)
	}
	return sum
}

// acrossPartitions returns the statistics of a topic, given those of its partitions. Its bytes are those of the largest partition,
// because retention.bytes applies to each.
func acrossPartitions(partitions []stats) stats {
	total := sumOf(partitions)
	total.bytes = 0
	for _, p := range partitions {
		total.bytes = max(total.bytes, p.bytes)
	}
	return total
}
