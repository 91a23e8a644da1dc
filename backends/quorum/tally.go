package quorum

import "math/bits"

// MaxZones is the maximum number of zones of a Tally, and of a Bucket.
const MaxZones = 64

// Verdict is the result of the votes so far.
type Verdict int

// Committed and Lost are final, regardless of the remaining votes.
const (
	Possible  Verdict = iota // not decided yet
	Committed                // a quorum of buckets has succeeded
	Lost                     // a quorum is out of reach
)

func (v Verdict) String() string {
	return [...]string{"possible", "committed", "lost"}[v]
}

// Tally counts the zones' votes on one operation that needs a quorum, such as opening an object or appending a frame.
// It is a value: no I/O, no clock, no lock.
type Tally struct {
	zones, quorum int
	yes, no       uint64 // disjoint sets of zones
}

// NewTally returns a Tally without votes for the zones 0 to zones-1.
func NewTally(zones, quorum int) Tally {
	return Tally{zones: zones, quorum: quorum}
}

// Vote counts a zone's vote and reports whether it counted: only the first vote of a zone does.
func (t *Tally) Vote(zone int, yes bool) bool {
	if t.Voted(zone) {
		return false
	}
	if yes {
		t.yes |= 1 << zone
	} else {
		t.no |= 1 << zone
	}
	return true
}

// Voted reports whether zone has voted.
func (t *Tally) Voted(zone int) bool { return (t.yes|t.no)&(1<<zone) != 0 }

// Verdict returns the result of the votes so far.
func (t *Tally) Verdict() Verdict {
	switch {
	case t.Copies() >= t.quorum:
		return Committed
	case t.zones-bits.OnesCount64(t.no) < t.quorum:
		return Lost
	}
	return Possible
}

// Copies returns how many zones have succeeded so far.
func (t *Tally) Copies() int { return bits.OnesCount64(t.yes) }

// Complete reports whether every zone has voted, so that Copies is final.
func (t *Tally) Complete() bool { return bits.OnesCount64(t.yes|t.no) == t.zones }
