package storedlog

import (
	"math"
	"slices"
)

// Tail returns what a broker's log lacks at its end. lineage has the leader epochs of the log's records, and end is the offset after the
// last. The parts follow the offset from: that is the log's end, or before it if a later leader has truncated the last records. With them
// the two logs are the same. If the broker's log has later records than the stored one, or none in common with it, it lacks nothing, and
// same is false.
func (l *Log) Tail(lineage []Epoch, end int64) (from int64, parts []Part, same bool) {
	from, older := l.common(lineage, end)
	if !older {
		return end, nil, false
	}
	next := max(from, l.Start) // What is missing before the log start was deleted.
	for _, p := range l.Parts {
		if p.First > next {
			break
		}
		if p.Last >= next {
			parts = append(parts, Part{p.Section, next, p.Last})
			next = p.Last + 1
		}
	}
	return from, parts, true
}

// common returns up to where another log is the same, and whether the stored one decides what follows. Two logs that both have records
// of a leader epoch agree on everything up to where the first of them ends that epoch.
func (l *Log) common(lineage []Epoch, end int64) (same int64, older bool) {
	if len(lineage) == 0 || len(l.Epochs) == 0 {
		return end, len(l.Epochs) > 0
	}
	if lineage[len(lineage)-1].Epoch > l.Epochs[len(l.Epochs)-1].Epoch {
		return end, false
	}
	for i, e := range slices.Backward(lineage) {
		if j := slices.IndexFunc(l.Epochs, func(o Epoch) bool { return o.Epoch == e.Epoch }); j >= 0 {
			return min(endOf(lineage, i, end), endOf(l.Epochs, j, math.MaxInt64)), true
		}
	}
	return end, false
}

// Truncated reports whether Kafka has truncated something of a log with these leader epochs that ends there.
func (l *Log) Truncated(lineage []Epoch, end int64) bool {
	for i, e := range lineage {
		j := slices.IndexFunc(l.Epochs, func(o Epoch) bool { return o.Epoch == e.Epoch })
		if j < 0 || endOf(lineage, i, end) > endOf(l.Epochs, j, math.MaxInt64) {
			return true
		}
	}
	return false
}

// endOf returns where the epoch at i ends, in a log that ends at end.
func endOf(lineage []Epoch, i int, end int64) int64 {
	if i+1 < len(lineage) {
		return min(end, lineage[i+1].Start)
	}
	return end
}
