package storedlog

import (
	"cmp"
	"slices"
)

// Range is an inclusive range of offsets.
type Range struct {
	First int64 `json:"first"`
	Last  int64 `json:"last"`
}

// Intersect returns the offsets that are in both ranges, and whether there are any.
func (r Range) Intersect(o Range) (Range, bool) {
	both := Range{max(r.First, o.First), min(r.Last, o.Last)}
	return both, both.First <= both.Last
}

// Ranges is a set of offsets. Its ranges are ascending and neither overlap nor touch.
type Ranges []Range

// Add returns the union of r and a. It may modify r.
func (r Ranges) Add(a Range) Ranges {
	// Merge a with every range that overlaps or touches it.
	from, _ := slices.BinarySearchFunc(r, a.First-1, func(b Range, at int64) int { return cmp.Compare(b.Last, at) })
	to := from
	for ; to < len(r) && r[to].First <= a.Last+1; to++ {
		a.First, a.Last = min(a.First, r[to].First), max(a.Last, r[to].Last)
	}
	return slices.Replace(r, from, to, a)
}

// Gaps returns the offsets in within that are not in r.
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
