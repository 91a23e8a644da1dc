package storedlog

import (
	"math"
	"slices"
)

// Tail returns the stored parts that are missing from the end of a local log, given its epoch history and log end
// offset. The parts start at from, which is below end if a later leader truncated the local log's last records.
//
// If the local log has a newer epoch than the stored log, or shares none with it, same is false and there are no parts.
func (l *Log) Tail(epochs []Epoch, end int64) (from int64, parts []Part, same bool) {
	from, ok := l.divergence(epochs, end)
	if !ok {
		return end, nil, false
	}
	next := max(from, l.Start) // Records below the log start offset were deleted.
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

// divergence returns the offset at which a local log diverges, and whether the stored log is authoritative from there.
// Two logs that share a leader epoch agree up to the lower of their end offsets for it.
func (l *Log) divergence(epochs []Epoch, end int64) (offset int64, ok bool) {
	if len(epochs) == 0 || len(l.Epochs) == 0 {
		return end, len(l.Epochs) > 0
	}
	if epochs[len(epochs)-1].Epoch > l.Epochs[len(l.Epochs)-1].Epoch {
		return end, false
	}
	for i, e := range slices.Backward(epochs) {
		if j := slices.IndexFunc(l.Epochs, func(o Epoch) bool { return o.Epoch == e.Epoch }); j >= 0 {
			return min(epochEnd(epochs, i, end), epochEnd(l.Epochs, j, math.MaxInt64)), true
		}
	}
	return end, false
}

// Truncated reports whether a local log with this epoch history and end offset contains records that Kafka has
// truncated.
func (l *Log) Truncated(epochs []Epoch, end int64) bool {
	for i, e := range epochs {
		j := slices.IndexFunc(l.Epochs, func(o Epoch) bool { return o.Epoch == e.Epoch })
		if j < 0 || epochEnd(epochs, i, end) > epochEnd(l.Epochs, j, math.MaxInt64) {
			return true
		}
	}
	return false
}

// epochEnd returns the end offset of the i-th epoch in a log that ends at end.
func epochEnd(epochs []Epoch, i int, end int64) int64 {
	if i+1 < len(epochs) {
		return min(end, epochs[i+1].Start)
	}
	return end
}
