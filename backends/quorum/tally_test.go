package quorum

import (
	"cmp"
	"iter"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/internal/sim"
)

// vote is one zone's vote, as the oracle keeps it.
type vote int

const (
	none vote = iota
	yes
	no
)

// oracleVerdict is the definition, by brute force: the result is decided if every possible combination of the missing
// votes ends with a quorum, or none does.
func oracleVerdict(votes []vote, quorum int) Verdict {
	var with, without bool
	var walk func(i, copies int)
	walk = func(i, copies int) {
		switch {
		case i == len(votes):
			with = with || copies >= quorum
			without = without || copies < quorum
		case votes[i] == yes:
			walk(i+1, copies+1)
		case votes[i] == no:
			walk(i+1, copies)
		default:
			walk(i+1, copies+1)
			walk(i+1, copies)
		}
	}
	walk(0, 0)
	switch {
	case with && without:
		return Possible
	case with:
		return Committed
	}
	return Lost
}

// combinations yields every sequence of n values. It reuses the slice.
func combinations[T any](n int, values ...T) iter.Seq[[]T] {
	return func(yield func([]T) bool) {
		if n == 0 {
			yield(nil)
			return
		}
		for head := range combinations(n-1, values...) {
			for _, v := range values {
				if !yield(append(head, v)) {
					return
				}
			}
		}
	}
}

// Every combination of votes of up to seven zones, with every quorum.
func TestTallyExhaustive(t *testing.T) {
	for n := 1; n <= 7; n++ {
		for votes := range combinations(n, none, yes, no) {
			for quorum := 1; quorum <= n; quorum++ {
				tally, copies := NewTally(n, quorum), 0
				for zone, v := range votes {
					if v != none {
						require.True(t, tally.Vote(zone, v == yes), "the first vote counts")
						require.False(t, tally.Vote(zone, v == no), "the second vote does not count")
					}
					if v == yes {
						copies++
					}
				}
				require.Equal(t, oracleVerdict(votes, quorum), tally.Verdict(), "votes %v, quorum %d", votes, quorum)
				require.Equal(t, copies, tally.Copies(), votes)
				require.Equal(t, !slices.Contains(votes, none), tally.Complete(), votes)
				for zone, v := range votes {
					require.True(t, tally.Voted(zone) == (v != none), votes)
				}
			}
		}
	}
}

// For any order of votes, the verdict after each vote matches the oracle, and it never changes once decided. Zones may
// vote more than once.
func TestTallyRandom(t *testing.T) {
	r := rand.New(rand.NewPCG(sim.Seed(t), 0))
	for range 5000 {
		zones := 1 + r.IntN(12)
		quorum := 1 + r.IntN(zones)
		tally, votes := NewTally(zones, quorum), make([]vote, zones)
		for range r.IntN(2 * zones) {
			zone, v, before := r.IntN(zones), pick(r, yes, no), tally.Verdict()
			require.Equal(t, votes[zone] == none, tally.Vote(zone, v == yes))
			votes[zone] = cmp.Or(votes[zone], v)
			require.Equal(t, oracleVerdict(votes, quorum), tally.Verdict(), "votes %v, quorum %d", votes, quorum)
			require.True(t, before == Possible || before == tally.Verdict(), "the verdict changed")
		}
	}
}
