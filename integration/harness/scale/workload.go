// Package scale models one leader of a large cluster, with its agent and its followers' replica fetchers, around real
// daemons. [Simulate] runs the model in virtual time, and `make bench ONLY=daemon` runs it against daemon processes.
//
// If all brokers have the same load, the reads of one leader's followers equal those of one daemon for all its leaders.
package scale

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/walbridge/walbridge/server/cost/costmodel"
)

// Shape is how the produce rate changes over time.
type Shape string

const (
	Steady Shape = ""
	// Bursty has one burst in each second.
	Bursty Shape = "bursty"
	// Falling drops to a tenth of the rate after a third of the duration.
	Falling Shape = "falling"
)

// burstFactor is the rate of a Bursty load during its bursts, relative to its mean.
const burstFactor = 5

// The leader is in the first of three zones. Broker ids are assigned to the zones in turn.
const (
	LeaderID = 1
	zones    = 3
	topics   = 20
)

// Workload describes a cluster and one leader's traffic. Brokers, Rate and Duration are required.
type Workload struct {
	Brokers int
	// Rate is in bytes per second. Batches arrive as a Poisson process.
	Rate     float64
	Shape    Shape
	Duration time.Duration
	// BatchSize is in bytes. Default 16,000.
	BatchSize int
	// Partitions is the number of partitions that the leader has. Default 333.
	Partitions int
	// Skewed gives the partitions rates with a Zipf distribution, instead of equal ones.
	Skewed bool
	// RF is 2 or 3, the default. Each partition has a random follower in each other zone, as with Kafka's placement.
	RF int
	// Narrow, if set, limits the leader's followers to this many brokers per zone.
	Narrow int
	// Fetchers is num.replica.fetchers. Default 1.
	Fetchers int
	// TimeScale slows the model down by a factor. Rate and Duration are unscaled. Default 1.
	TimeScale int
	Seed      uint64
}

func (w Workload) withDefaults() Workload {
	w.BatchSize, w.Partitions, w.RF = cmp.Or(w.BatchSize, 16_000), cmp.Or(w.Partitions, 333), cmp.Or(w.RF, 3)
	w.Fetchers, w.TimeScale = cmp.Or(w.Fetchers, 1), cmp.Or(w.TimeScale, 1)
	return w
}

func (w Workload) scaled(d time.Duration) time.Duration { return d * time.Duration(w.TimeScale) }

// followers returns the broker ids of each partition's followers.
func (w Workload) followers() [][]int32 {
	random, all := rand.New(rand.NewPCG(w.Seed, 1)), make([][]int32, w.Partitions)
	for p := range all {
		first := random.IntN(zones - 1)
		for i := range w.RF - 1 {
			zone := 1 + (first+i)%(zones-1)
			all[p] = append(all[p], int32(LeaderID+zone+zones*random.IntN(cmp.Or(w.Narrow, w.Brokers/zones))))
		}
	}
	return all
}

// shares returns each partition's share of the rate.
func (w Workload) shares() []float64 {
	shares, sum := make([]float64, w.Partitions), 0.0
	for p := range shares {
		if shares[p] = 1; w.Skewed {
			shares[p] /= float64(p + 1)
		}
		sum += shares[p]
	}
	for p := range shares {
		shares[p] /= sum
	}
	return shares
}

// Flows returns each partition's initial mean rate and its followers.
func (w Workload) Flows() []costmodel.Flow {
	w = w.withDefaults()
	flows, shares := make([]costmodel.Flow, w.Partitions), w.shares()
	for p, ids := range w.followers() {
		rate := w.Rate * shares[p]
		flows[p] = costmodel.Flow{Rate: rate, Batches: rate / float64(w.BatchSize), Partitions: 1, Followers: map[int32]int{}}
		for _, id := range ids {
			flows[p].Followers[id] = 1
		}
	}
	return flows
}

// arrival is the append of one batch, at an unscaled time since the start.
type arrival struct {
	at        time.Duration
	partition int
}

func (w Workload) arrivals() (all []arrival) {
	random, cumulative := rand.New(rand.NewPCG(w.Seed, 2)), w.shares()
	for p := 1; p < len(cumulative); p++ {
		cumulative[p] += cumulative[p-1]
	}
	const burst = time.Second / burstFactor
	for at := time.Duration(0); ; {
		rate := w.Rate
		if w.Shape == Bursty {
			rate *= burstFactor
		} else if w.Shape == Falling && at > w.Duration/3 {
			rate /= 10
		}
		at += time.Duration(random.ExpFloat64() * float64(w.BatchSize) / rate * float64(time.Second))
		for w.Shape == Bursty && at%time.Second >= burst {
			at += time.Second - burst
		}
		if at >= w.Duration {
			return all
		}
		p, _ := slices.BinarySearch(cumulative, random.Float64())
		all = append(all, arrival{at, min(p, w.Partitions-1)})
	}
}
