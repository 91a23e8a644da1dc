package main

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// sampled is how often the meter looks.
const sampled = 500 * time.Millisecond

// sample is what happened in a while.
type sample struct {
	// end is since the first sample, took how long it was.
	end, took time.Duration
	// crossed are the bytes that went from zone to zone, acked those that were produced.
	crossed, acked int64
	// orders and bulk are the producers' latencies; consumer is the bulk topic's end-to-end latency.
	orders, bulk, consumer latencies
}

// crossing is the traffic between zones, in MB/s.
func (s sample) crossing() float64 { return float64(s.crossed) / 1e6 / max(s.took.Seconds(), 1e-9) }

func (s sample) String() string {
	return fmt.Sprintf("%4.1f MB/s cross-AZ, %s p50 %.1f ms", s.crossing(), ordersTopic, s.orders.quantile(0.5))
}

// latencies has one entry per record.
type latencies []time.Duration

// quantile returns the q-quantile in milliseconds, or NaN if there are no records.
func (l latencies) quantile(q float64) float64 {
	if len(l) == 0 {
		return math.NaN()
	}
	return slices.Sorted(slices.Values(l))[int(q*float64(len(l)-1))].Seconds() * 1000
}

func (l latencies) String() string {
	return fmt.Sprintf("%.1f / %.0f ms", l.quantile(0.5), l.quantile(0.99))
}

// saved is the share of the traffic that is gone, for the same number of bytes produced.
func saved(before, after sample) float64 {
	share := func(s sample) float64 { return float64(s.crossed) / float64(max(s.acked, 1)) }
	return 1 - share(after)/max(share(before), 1e-9)
}

// phase is a part of the demo.
type phase struct {
	name    string
	samples []sample
}

// samples returns those of all phases.
func samples(phases []phase) (all []sample) {
	for _, p := range phases {
		all = append(all, p.samples...)
	}
	return all
}

// beforeAfter sums up the first phase, and all others.
func beforeAfter(phases []phase) (before, after sample) {
	return sum(phases[0].samples), sum(samples(phases[1:]))
}

// sum returns the samples as one.
func sum(samples []sample) (all sample) {
	for _, s := range samples {
		all.end = s.end
		all.took += s.took
		all.crossed += s.crossed
		all.acked += s.acked
		all.orders = append(all.orders, s.orders...)
		all.bulk = append(all.bulk, s.bulk...)
		all.consumer = append(all.consumer, s.consumer...)
	}
	return all
}

// meter measures the load and what crosses zones because of it.
type meter struct {
	bed              *testbed.Testbed
	load             *load.Steady
	orders, consumer *recorder
	phases           []phase

	first, last time.Time
	crossed     int64
}

// begin begins a phase. What was measured before the first one is dropped.
func (m *meter) begin(name string) {
	if len(m.phases) == 0 {
		m.sample()
		m.first = m.last
	}
	m.phases = append(m.phases, phase{name: name})
}

// sample measures what happened since the last sample.
func (m *meter) sample() sample {
	now, crossed := time.Now(), m.bed.CrossAZBytes()
	s := sample{end: now.Sub(m.first), took: now.Sub(m.last), crossed: crossed - m.crossed}
	for _, ack := range m.load.Acks(m.last) {
		s.bulk = append(s.bulk, ack.Took)
	}
	s.orders, s.consumer = m.orders.drain(), m.consumer.drain()
	s.acked = int64(len(s.bulk)*bulkRecordBytes + len(s.orders)*ordersRecordBytes)
	m.last, m.crossed = now, crossed
	if l := len(m.phases); l > 0 {
		m.phases[l-1].samples = append(m.phases[l-1].samples, s)
	}
	return s
}

// line draws the traffic between zones of the last samples, for a terminal.
func (m *meter) line() string {
	const width = 20
	all := samples(m.phases)
	if len(all) == 0 {
		return "warming up"
	}
	most := 1.
	for _, s := range all {
		most = max(most, s.crossing())
	}
	levels := []rune("▁▂▃▄▅▆▇█")
	var line strings.Builder
	for _, s := range all[max(0, len(all)-width):] {
		line.WriteRune(levels[int(s.crossing()/most*float64(len(levels)-1)+0.5)])
	}
	return fmt.Sprintf("%*s%s %v", width-min(width, len(all)), "", line.String(), all[len(all)-1])
}
