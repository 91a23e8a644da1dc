package relaycost_test

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/integration/harness/scale"
	"github.com/walbridge/walbridge/internal/sim"
	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/report/plan/relaycost"
	"github.com/walbridge/walbridge/server/cost/costmodel"
)

// maxLag is the lag at which a follower would fall back. The simulation has no fallback, so it must stay below.
const maxLag = 2500 * time.Millisecond

// TestScale simulates the daemon in clusters of up to 300 brokers, in virtual time. It is in this package because it also
// compares each simulation with the estimate.
func TestScale(t *testing.T) {
	for _, rate := range []float64{30e6, 200e6}[:sim.Size(1, 2)] { // High rates take minutes with the race detector.
		for _, brokers := range []int{3, 12, 30, 90} {
			run(t, scale.Workload{Brokers: brokers, Rate: rate}, func(t *testing.T, _ *scale.Simulation, p scale.Period) {
				assert.LessOrEqual(t, p.DollarsPerGB(), 0.013)
				assert.Less(t, p.InlineShare(), 0.01)
				assert.Zero(t, p.Canceled, "a hedge must not close a connection")
			})
		}
	}
	run(t, scale.Workload{Brokers: 90, Rate: 30e6, BatchSize: 2000, Partitions: 1333}, func(t *testing.T, _ *scale.Simulation, p scale.Period) {
		assert.LessOrEqual(t, p.DollarsPerGB(), 0.018)
		assert.LessOrEqual(t, p.Reads/p.Seconds, 6000.0)
	})
	// With one fetcher, a follower's reads cannot overlap, and the delay grows with the rate.
	for _, c := range []struct {
		rate     float64
		maxDelay time.Duration
	}{{30e6, 24 * time.Millisecond}, {100e6, 30 * time.Millisecond}} {
		run(t, scale.Workload{Brokers: 3, Rate: c.rate, Fetchers: 4}, func(t *testing.T, s *scale.Simulation, _ scale.Period) {
			assert.LessOrEqual(t, s.Latency(time.Second, s.Duration, 0.5), c.maxDelay)
		})
	}
	t.Run("pause", testPause)
	t.Run("bucket_fails", testBucketFails)
	t.Run("overload", testOverload)
	t.Run("highest_target", func(t *testing.T) { // The agent's lag limit does not depend on the target.
		w := scale.Workload{Brokers: 3, Rate: 30e6, Duration: 5 * time.Second}
		s := scale.Simulate(t, scale.Scenario{Workload: w, Profile: latency.Standard, Target: 500 * time.Millisecond})
		assert.Less(t, s.Latency(0, s.Duration, 1), 1500*time.Millisecond)
		assert.Less(t, s.Whole().InlineShare(), 0.1)
	})
	t.Run("any", testAnyScenario)
}

// run simulates a steady workload on S3 Express, and passes the period after the first second to check.
func run(t *testing.T, w scale.Workload, check func(*testing.T, *scale.Simulation, scale.Period)) {
	w.Duration = 3 * time.Second
	sc := scale.Scenario{Workload: w}
	t.Run(name(sc), func(t *testing.T) {
		s := scale.Simulate(t, sc)
		p := s.Between(1, 3)
		logPeriod(t, s, p)
		check(t, s, p)
		checkCost(t, sc, s)
	})
}

func name(sc scale.Scenario) string {
	parts := []string{cmp.Or(sc.Profile.Name, "express"), fmt.Sprint(sc.Brokers, "_brokers"), fmt.Sprint(sc.Rate/1e6, "MBps")}
	for label, isSet := range map[string]bool{
		string(sc.Shape): sc.Shape != "", "skewed": sc.Skewed, fmt.Sprint("RF=", sc.RF): sc.RF != 0,
		fmt.Sprint("batch=", sc.BatchSize): sc.BatchSize != 0, fmt.Sprint("fetchers=", sc.Fetchers): sc.Fetchers != 0,
	} {
		if isSet {
			parts = append(parts, label)
		}
	}
	slices.Sort(parts[3:])
	return strings.Join(parts, ",")
}

func logPeriod(t *testing.T, s *scale.Simulation, p scale.Period) {
	t.Logf("$%.4f/GB, %.1f %% inline, %.0f PUT/s, %.0f GET/s, p50 %v", p.DollarsPerGB(), 100*p.InlineShare(), p.Writes/p.Seconds,
		p.Reads/p.Seconds, s.Latency(0, s.Duration, 0.5).Round(time.Millisecond))
}

// A backlog is read in whole objects. What does not fit into one response is sent inline.
func testPause(t *testing.T) {
	for _, c := range []struct {
		rate       float64
		partitions int
		pause      time.Duration
		maxInline  float64 // in multiples of the bytes produced during the pause
	}{
		{100e6, 333, 500 * time.Millisecond, 2}, {100e6, 333, 200 * time.Millisecond, 0}, {100e6, 12, 500 * time.Millisecond, 2},
		{200e6, 333, 500 * time.Millisecond, 3},
	}[:sim.Size(1, 4)] {
		w := scale.Workload{Brokers: 3, Rate: c.rate, Partitions: c.partitions, Duration: 5 * time.Second}
		s := scale.Simulate(t, scale.Scenario{Workload: w, Script: func(second int, s *scale.Simulation) {
			if second == 2 {
				s.Pause(c.pause)
			}
		}})
		recovery, before, after := s.Recovery(2*time.Second, 2*time.Second+c.pause), s.Between(1, 2), s.Between(2, 5)
		t.Logf("%+v: normal latency after %v, %.0f MB inline", c, recovery, after.Inline/1e6)
		assert.LessOrEqual(t, recovery, 2*time.Second)
		assert.LessOrEqual(t, after.Reads/after.Seconds, 1.1*before.Reads/before.Seconds)
		assert.LessOrEqual(t, after.Inline, c.maxInline*c.rate*c.pause.Seconds())
	}
}

// Each bucket has as many leaders as the failed one, so it gets its own load plus its share of this leader's.
func testBucketFails(t *testing.T) {
	w := scale.Workload{Brokers: 90, Rate: 30e6, Duration: 6 * time.Second}
	s := scale.Simulate(t, scale.Scenario{Workload: w, Script: func(second int, s *scale.Simulation) {
		s.SetFaults(scale.Faults{IsDown: second >= 3}, 0)
	}})
	before, after := s.Between(1, 3), s.Between(4, 6)
	load := 1 + max(after.BucketReads[1], after.BucketReads[2])/before.Reads
	t.Logf("the busiest bucket has %.2f times its normal reads", load)
	assert.LessOrEqual(t, load, 1.6)
	assert.Less(t, after.InlineShare(), 0.01)
}

// The followers get about half of the reads or of the bandwidth that they need, for ten seconds.
func testOverload(t *testing.T) {
	for name, c := range map[string]struct {
		brokers int
		faults  scale.Faults
	}{"throttled": {90, scale.Faults{MaxReads: 1500}}, "bandwidth": {3, scale.Faults{MaxBandwidth: 30e6}}} {
		t.Run(name, func(t *testing.T) {
			w := scale.Workload{Brokers: c.brokers, Rate: 30e6, Duration: 22 * time.Second}
			s := scale.Simulate(t, scale.Scenario{Workload: w, Script: func(second int, s *scale.Simulation) {
				if s.SetFaults(scale.Faults{}, 0, 1, 2); second >= 2 && second < 12 {
					s.SetFaults(c.faults, 0, 1, 2)
				}
			}})
			during, after := s.Between(2, 12), s.Between(20, 22)
			logPeriod(t, s, during)
			assert.Less(t, during.InlineShare(), 0.7)
			assert.Positive(t, during.Saved())
			if c.faults.MaxReads > 0 {
				assert.Less(t, during.Reads/during.Seconds, 1.4*c.faults.MaxReads, "the followers back off")
			}
			assert.Less(t, s.Latency(0, s.Duration, 1), maxLag)
			assert.Less(t, after.InlineShare(), 0.01, "the longest cooldown has ended")
		})
	}
}

// testAnyScenario runs a grid of scenarios, or a few of them with -short.
func testAnyScenario(t *testing.T) {
	var all []scale.Scenario
	for _, profile := range []latency.Profile{latency.Express, latency.Standard} {
		for _, rate := range []float64{0.5e6, 1.5e6, 2.3e6, 4e6, 10e6, 30e6, 200e6} {
			for _, brokers := range []int{3, 12, 90} {
				for _, w := range []scale.Workload{
					{}, {Skewed: true}, {Shape: scale.Bursty}, {Shape: scale.Falling}, {RF: 2}, {Fetchers: 4},
					{BatchSize: 2000}, {Skewed: true, Shape: scale.Bursty},
				} {
					w.Brokers, w.Rate = brokers, rate
					all = append(all, scale.Scenario{Workload: w, Profile: profile})
				}
			}
		}
	}
	for i, sc := range all {
		if testing.Short() && (i%34 != 0 || sc.Rate > 30e6) {
			continue
		}
		const budget = 200e6 // bytes. A high rate runs for less than a minute.
		sc.Duration = time.Duration(min(max(math.Round(budget/sc.Rate), 3), 90)) * time.Second
		if sc.Shape == scale.Falling {
			sc.Duration = max(sc.Duration, 9*time.Second)
		}
		t.Run(name(sc), func(t *testing.T) {
			s := scale.Simulate(t, sc)
			logPeriod(t, s, s.Whole())
			checkCost(t, sc, s)
		})
	}
}

// checkCost checks that no minute is dearer than stock Kafka, and that the estimate is within 15 % of the saving.
func checkCost(t *testing.T, sc scale.Scenario, s *scale.Simulation) {
	end := int(s.Duration.Seconds())
	for from := range max(1, end-59) {
		to := min(from+60, end+2)
		assert.GreaterOrEqual(t, s.Between(from, to).Saved(), 0.0, "dollars saved in seconds %d to %d", from, to)
	}
	assert.Less(t, s.Latency(0, s.Duration, 1), maxLag)
	if sc.Shape == scale.Bursty {
		return // The estimate is for a steady load.
	}

	option := estimate(sc)
	if option.FetcherFactor > 1 || option.BufferSize > costmodel.DefaultBufferSize {
		t.Log(option.Warnings) // The estimate assumes their remedies.
		sc.Fetchers, sc.BufferSize = s.Fetchers*option.FetcherFactor, max(option.BufferSize, costmodel.DefaultBufferSize)
		s = scale.Simulate(t, sc)
		option = estimate(sc)
	}
	p := s.Between(1, end+2) // The estimate is for a lasting load. After an idle period, the first two uploads go inline.
	if sc.Shape == scale.Falling {
		p = s.Between(1, end/3)
	}
	// The two are compared per byte, because the number of batches is random.
	estimated, simulated := option.Saved/option.Direct, p.Saved()/p.Stock()
	t.Logf("saved %.0f %%, estimated %.0f %%", 100*simulated, 100*estimated)
	tolerance := 0.15 * simulated
	if sc.Rate < sc.Policy().MinRate(costmodel.NewLoad(sc.Flows(), sc.Fetchers)) {
		tolerance = 0.15 // The saving approaches zero, so this is relative to the cost of stock Kafka.
	}
	assert.InDelta(t, simulated, estimated, tolerance)
}

// estimate returns the estimate of `walbridge savings` for the scenario's leader.
func estimate(sc scale.Scenario) relaycost.Estimate {
	leader := scale.NewLeader(sc.Workload)
	c := cluster.Cluster{
		Brokers: map[int32]cluster.Broker{}, Routing: map[string]cluster.Routing{},
		Assumptions: cluster.Assumptions{BatchSize: leader.BatchSize, Fetchers: leader.Fetchers},
	}
	for i := range int32(sc.Brokers) {
		c.Brokers[scale.LeaderID+i] = cluster.Broker{Zone: scale.Rack(scale.LeaderID + i)}
	}
	for p, f := range sc.Flows() {
		_, topic := leader.Topic(p)
		replicas := slices.Collect(maps.Keys(f.Followers))
		c.Partitions = append(c.Partitions, cluster.Partition{Topic: topic, Leader: scale.LeaderID, Replicas: replicas, Rate: f.Rate})
		c.Routing[topic] = cluster.RoutingEnabled
	}
	all := recommend(c, sc.Cloud(), nil)
	return all[slices.IndexFunc(all, func(e relaycost.Estimate) bool { return e.Target() == sc.Policy().Target })]
}
