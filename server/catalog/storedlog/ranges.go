package storedlog

import (
	"cmp"
	"slices"
)

// Range is a run of offsets, both inclusive.
type Range struct {
	First int64 `json:"first"`
	Last  int64 `json:"last"`
}

// Ranges are offsets: ascending, and neither overlapping nor adjacent.
type Ranges []Range

// Add returns the offsets with those of another range.
func (r Ranges) Add(a Range) Ranges {
	// Those that end before a begins stay as they are; those that overlap or touch it become one with it.
	from, _ := slices.BinarySearchFunc(r, a.First-1, func(b Range, at int64) int { return cmp.Compare(b.Last, at) })
	to := from
	for ; to < len(r) && r[to].First <= a.Last+1; to++ {
		a.First, a.Last = min(a.First, r[to].First), max(a.Last, r[to].Last)
	}
	return slices.Replace(r, from, to, a)
}

// Gaps returns the offsets of within that are missing.
func (r Ranges) Gaps(within Range) (missing Ranges) {
	next := within.First
	for _, b := range r {
		if b.First > within.Last {
			break
		}
		if b.First > next {
			missing = append(missing, Range{next, b.First - 1})
		}
		next = max(next, b.Last+1)
	}
	if next <= within.Last {
		missing = append(missing, Range{next, within.Last})
	}
	return missing
}
