package faulty

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/latency"
)

// The n-th Append's fault depends only on the seed and n.
func TestDeterminism(t *testing.T) {
	faults := Faults{Torn: 0.2, Hang: 0.1, Corrupt: 0.3, Latency: Exponential(time.Second)}
	draw := func(seed uint64, between func(*Plan)) (calls []call) {
		p := NewPlan(seed)
		p.Set(faults, Append)
		for range 100 {
			between(p)
			calls = append(calls, p.draw(Append, "a", 0))
		}
		return calls
	}
	want := draw(1, func(*Plan) {})
	same := draw(1, func(p *Plan) {
		p.Set(faults, Read)
		p.draw(Read, "b", 0)
	})
	require.Equal(t, want, same, "interleaved Reads changed the faults of the Appends")
	require.NotEqual(t, want, draw(2, func(*Plan) {}), "a different seed produced the same faults")
}

func TestProbabilities(t *testing.T) {
	const n = 100_000
	p := NewPlan(1)
	p.Set(Faults{Fail: 0.01, Torn: 0.02, LostAck: 0.04, Hang: 0.08, DropResponse: 0.05, Stuck: 0.1, Corrupt: 0.2})
	seen := make(map[faultKind]float64)
	for range n {
		seen[p.draw(Append, "a", 0).faultKind]++
	}
	for f, want := range map[faultKind]float64{
		none: 0.5, fail: 0.01, torn: 0.02, lostAck: 0.04, hang: 0.08, dropResponse: 0.05, stuck: 0.1, corrupt: 0.2,
	} {
		require.InDelta(t, want, seen[f]/n, 0.005, "fault %d", f)
	}
}

func TestLatency(t *testing.T) {
	for _, l := range []struct {
		name                 string
		latency              Latency
		lower, mid, p99, end time.Duration
	}{
		{"constant", Constant(5), 5, 5, 5, 5},
		{"uniform", Uniform(1000, 3000), 1000, 2000, 2980, 3000},
		{"exponential", Exponential(1000), 0, 693, 4605, math.MaxInt64},
		{"modeled", Modeled(latency.Model{Base: 2000, P99: 3300, PerMB: 500}), 500, 2500, 3800, math.MaxInt64},
	} {
		r := rand.New(rand.NewPCG(1, 1))
		all := make([]time.Duration, 100_000)
		for i := range all {
			all[i] = l.latency(r, 1e6)
		}
		slices.Sort(all)
		require.GreaterOrEqual(t, all[0], l.lower, l.name)
		require.LessOrEqual(t, all[len(all)-1], l.end, l.name)
		require.InEpsilon(t, l.mid, all[len(all)/2], 0.03, l.name)
		require.InEpsilon(t, l.p99, all[len(all)*99/100], 0.03, l.name)
	}
}
