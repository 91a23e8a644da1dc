package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/scale"
	"github.com/walbridge/walbridge/server/cost/costmodel"
)

// tunedProducer has the settings of docs/guides/clients.md.
var tunedProducer = map[string]string{"batch.size": "262144", "linger.ms": "10"}

// simulation is one simulated cluster. Its JSON form is the record Benchmark.Load of integration/simulator.
type simulation struct {
	Stock      bool `json:"stock"`
	Regional   bool `json:"regional"`
	Partitions int  `json:"partitions"`
	// Rate is in bytes per second. With zero, the producer sends as fast as it can.
	Rate           float64           `json:"rate"`
	Seconds        int               `json:"seconds"`
	Producer       map[string]string `json:"producer"`
	IntervalMicros int64             `json:"intervalMicros"`
	ObjectBytes    int               `json:"objectBytes"`

	result simulationResult
}

// simulationResult is the record Benchmark.Result.
type simulationResult struct {
	Rate, ViaStore, ReplicaFetches      float64
	ProduceMs, EndToEndMs, LossWindowMs []float64
}

// comparison is the same load with the relay and on stock Kafka.
type comparison struct{ relay, stock *simulation }

// simulatedRows returns the latencies and the producer's ceilings, from real brokers and clients in virtual time.
func simulatedRows(t *trial) []Row {
	var all []*simulation
	add := func(s simulation, expectedRate float64, target time.Duration) *simulation {
		s.pace(expectedRate, target)
		if s.Producer == nil {
			s.Producer = map[string]string{}
		}
		all = append(all, &s)
		return &s
	}
	compare := func(s simulation, expectedRate float64) comparison {
		relay := add(s, expectedRate, 0)
		s.Stock = true
		return comparison{relay: relay, stock: add(s, expectedRate, 0)}
	}
	steady := compare(simulation{Partitions: bulkPartitions, Rate: lowRate, Seconds: 5}, lowRate)
	slow := compare(simulation{Partitions: 1, Rate: 2e6, Seconds: 5}, 2e6)
	onePartition := compare(simulation{Partitions: 1, Seconds: 2}, 3e6)
	manyPartitions := compare(simulation{Partitions: bulkPartitions, Seconds: 1}, 25e6)
	tuned := compare(simulation{Partitions: 1, Seconds: 1, Producer: tunedProducer}, 40e6)
	targets := []time.Duration{25 * time.Millisecond, 50 * time.Millisecond, 100 * time.Millisecond}
	var byTarget []*simulation
	for _, target := range targets {
		s := simulation{Partitions: bulkPartitions, Rate: highRate, Seconds: 3, Producer: tunedProducer}
		byTarget = append(byTarget, add(s, highRate, target))
	}
	simulate(t, all)

	rows := slices.Concat(
		steady.latencyRows("relay.produce", "", produceMs),
		steady.latencyRows("relay.end_to_end", "", func(r simulationResult) []float64 { return r.EndToEndMs }),
		[]Row{
			steady.row("relay.replica_fetches", "fetches/s", func(r simulationResult) float64 { return r.ReplicaFetches }),
			slow.row("relay.throughput/2MBps-offered", "MB/s", megabytesPerSecond),
			onePartition.ceilingRow(t, "relay.producer_ceiling"),
			manyPartitions.ceilingRow(t, "relay.producer_ceiling/12-partitions"),
			tuned.ceilingRow(t, "relay.producer_ceiling/tuned"),
		})
	for i, s := range byTarget {
		suffix := fmt.Sprint("/30MBps-target-", targets[i])
		rows = append(rows, comparison{relay: s}.latencyRows("relay.produce", suffix, produceMs)...)
	}
	return rows
}

// pace paces the uploads as the daemon would at the expected rate. A target of zero is the default.
func (s *simulation) pace(expectedRate float64, target time.Duration) {
	plan := s.uploadPlan(expectedRate, target)
	s.IntervalMicros, s.ObjectBytes = plan.Interval.Microseconds(), plan.ObjectSize
}

// uploadPlan returns the decision of the daemon's own policy for a leader with two followers.
func (s *simulation) uploadPlan(rate float64, target time.Duration) costmodel.Plan {
	profile := latency.Express
	if s.Regional {
		profile = latency.Standard
	}
	flows := scale.Workload{Brokers: 3, Partitions: s.Partitions, Rate: rate}.Flows()
	plan, _ := scale.Scenario{Profile: profile, Target: target}.Policy().Forecast(costmodel.NewLoad(flows, 1), profile.Medians)
	return plan
}

// simulate runs the simulations in one JVM, and sets their results.
func simulate(t *trial, simulations []*simulation) {
	encoded, err := json.Marshal(simulations)
	require.NoError(t, err)
	path := filepath.Join(t.tempDir(""), "loads.json")
	require.NoError(t, os.WriteFile(path, encoded, 0o644))
	logf("simulating %d clusters", len(simulations))
	cmd := exec.CommandContext(t.ctx, "tools/simulate", kafka.Newest, "--benchmark", path)
	cmd.Stderr = os.Stderr
	output, err := cmd.Output()
	require.NoError(t, err)

	results := json.NewDecoder(bytes.NewReader(output))
	for _, s := range simulations {
		require.NoError(t, results.Decode(&s.result))
		if !s.Stock {
			assertViaStore(t, s.String(), s.result.ViaStore)
		}
		if s.Rate > 0 { // Otherwise the latencies would describe a growing queue, or lack their tail.
			assert.InEpsilon(t, s.Rate, s.result.Rate, 0.05, "%v: the acknowledged rate", s)
			assert.Len(t, s.result.EndToEndMs, len(s.result.ProduceMs), "%v: the consumed records", s)
		}
	}
}

func (s *simulation) String() string {
	return fmt.Sprintf("%.1f MB/s, %d partitions, an upload every %d ms", s.result.Rate/1e6, s.Partitions, s.IntervalMicros/1000)
}

func produceMs(r simulationResult) []float64 { return r.ProduceMs }

func megabytesPerSecond(r simulationResult) float64 { return r.Rate / 1e6 }

func (c comparison) row(name, unit string, quantity func(simulationResult) float64) Row {
	row := Row{Name: name, Unit: unit, Value: quantity(c.relay.result), Simulated: true, Note: c.relay.String()}
	if c.stock != nil {
		row.Baseline = quantity(c.stock.result)
	}
	return row
}

func (c comparison) latencyRows(prefix, suffix string, latencies func(simulationResult) []float64) []Row {
	return []Row{
		c.row(prefix+"_p50"+suffix, "ms", func(r simulationResult) float64 { return median(latencies(r)) }),
		c.row(prefix+"_p99"+suffix, "ms", func(r simulationResult) float64 { return quantile(latencies(r), 0.99) }),
	}
}

// ceilingRow returns the throughput of a saturating producer. The trial fails if the daemon would have chosen another upload
// interval at that rate than at the expected one.
func (c comparison) ceilingRow(t *trial, name string) Row {
	interval := c.relay.uploadPlan(c.relay.result.Rate, 0).Interval
	assert.InEpsilon(t, c.relay.IntervalMicros, interval.Microseconds(), 0.1, "%s: the upload interval at %v", name, c.relay)
	return c.row(name, "MB/s", megabytesPerSecond)
}
