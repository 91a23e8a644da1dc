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

const sampleInterval = 500 * time.Millisecond

// sample holds the measurements of one interval.
type sample struct {
	// end is relative to the start of the first phase.
	end, duration               time.Duration
	crossAZBytes, producedBytes int64
	// orders and bulk are the producers' latencies; consumer is the bulk topic's end-to-end latency.
	orders, bulk, consumer latencies
}

// crossAZRate returns the cross-AZ traffic in MB/s.
func (s sample) crossAZRate() float64 {
	return float64(s.crossAZBytes) / 1e6 / max(s.duration.Seconds(), 1e-9)
}

func (s sample) String() string {
	return fmt.Sprintf("%4.1f MB/s cross-AZ, %s p50 %.1f ms", s.crossAZRate(), ordersTopic, s.orders.quantile(0.5))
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

// savedFraction returns the relative reduction in cross-AZ bytes per produced byte.
func savedFraction(before, after sample) float64 {
	share := func(s sample) float64 { return float64(s.crossAZBytes) / float64(max(s.producedBytes, 1)) }
	return 1 - share(after)/max(share(before), 1e-9)
}

type phase struct {
	name    string
	samples []sample
}

// samples concatenates the samples of the phases.
func samples(phases []phase) (all []sample) {
	for _, p := range phases {
		all = append(all, p.samples...)
	}
	return all
}

// beforeAfter returns the totals of the baseline phase and of the phases with Walbridge enabled.
func beforeAfter(phases []phase) (before, after sample) {
	return sum(phases[0].samples), sum(samples(phases[1:]))
}

// sum merges consecutive samples.
func sum(samples []sample) (all sample) {
	for _, s := range samples {
		all.end = s.end
		all.duration += s.duration
		all.crossAZBytes += s.crossAZBytes
		all.producedBytes += s.producedBytes
		all.orders = append(all.orders, s.orders...)
		all.bulk = append(all.bulk, s.bulk...)
		all.consumer = append(all.consumer, s.consumer...)
	}
	return all
}

// meter samples client latency and cross-AZ traffic.
type meter struct {
	bed              *testbed.Testbed
	load             *load.Steady
	orders, consumer *recorder
	phases           []phase

	first, last  time.Time
	crossAZBytes int64
}

// begin starts a phase. Measurements before the first phase are discarded as warm-up.
func (m *meter) begin(name string) {
	if len(m.phases) == 0 {
		m.sample()
		m.first = m.last
	}
	m.phases = append(m.phases, phase{name: name})
}

// sample measures the interval since the previous call and adds it to the current phase.
func (m *meter) sample() sample {
	now, crossAZBytes := time.Now(), m.bed.CrossAZBytes()
	s := sample{end: now.Sub(m.first), duration: now.Sub(m.last), crossAZBytes: crossAZBytes - m.crossAZBytes}
	for _, ack := range m.load.Acks(m.last) {
		s.bulk = append(s.bulk, ack.Latency)
	}
	s.orders, s.consumer = m.orders.drain(), m.consumer.drain()
	s.producedBytes = int64(len(s.bulk)*bulkRecordBytes + len(s.orders)*ordersRecordBytes)
	m.last, m.crossAZBytes = now, crossAZBytes
	if l := len(m.phases); l > 0 {
		m.phases[l-1].samples = append(m.phases[l-1].samples, s)
	}
	return s
}

// sparkline renders the recent cross-AZ traffic for the status line.
func (m *meter) sparkline() string {
	const width = 20
	all := samples(m.phases)
	if len(all) == 0 {
		return "warming up"
	}
	peak := 1.
	for _, s := range all {
		peak = max(peak, s.crossAZRate())
	}
	levels := []rune("▁▂▃▄▅▆▇█")
	var line strings.Builder
	for _, s := range all[max(0, len(all)-width):] {
		line.WriteRune(levels[int(s.crossAZRate()/peak*float64(len(levels)-1)+0.5)])
	}
	return fmt.Sprintf("%*s%s %v", width-min(width, len(all)), "", line.String(), all[len(all)-1])
}
