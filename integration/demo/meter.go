package main

import (
	"fmt"
	"math"
	"slices"
	"time"
)

const sampleInterval = time.Second

// directions names the elements of sample.crossAZ.
var directions = [3]string{"produce", "replicate", "consume"}

// sample holds the measurements of one interval.
type sample struct {
	// end is relative to the start of the first phase.
	end, duration time.Duration
	crossAZ       [3]int64
	// orders and bulk are the producers' latencies; consumer is the bulk topic's end-to-end latency.
	orders, bulk, consumer latencies
}

// rate returns the cross-AZ traffic of the directions in [from, to), in MB/s.
func (s sample) rate(from, to int) (rate float64) {
	for _, bytes := range s.crossAZ[from:to] {
		rate += float64(bytes) / 1e6 / max(s.duration.Seconds(), 1e-9)
	}
	return rate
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

type phase struct {
	name    string
	samples []sample
}

// sum merges the samples.
func (p phase) sum() (all sample) {
	for _, s := range p.samples {
		all.end, all.duration = s.end, all.duration+s.duration
		for i, bytes := range s.crossAZ {
			all.crossAZ[i] += bytes
		}
		all.orders, all.bulk, all.consumer = append(all.orders, s.orders...), append(all.bulk, s.bulk...), append(all.consumer, s.consumer...)
	}
	return all
}

// savedPercent compares the cross-AZ bytes per record of the last phase with those of the first.
func savedPercent(phases []phase) float64 {
	perRecord := func(s sample) float64 { return s.rate(0, 3) * s.duration.Seconds() / float64(max(len(s.bulk), 1)) }
	return 100 * (1 - perRecord(phases[len(phases)-1].sum())/max(perRecord(phases[0].sum()), 1e-9))
}

// sample measures the interval since the previous call.
func (c *cluster) sample() sample {
	now, crossAZ := time.Now(), [3]int64{c.clients.produced.Load(), c.bed.CrossAZBytes(), c.clients.consumed.Load()}
	s := sample{duration: now.Sub(c.sampledAt), orders: c.orders.drain(), consumer: c.clients.endToEnd.drain()}
	for i := range crossAZ {
		s.crossAZ[i] = crossAZ[i] - c.crossAZ[i]
	}
	for _, ack := range c.load.Acks(c.sampledAt) {
		s.bulk = append(s.bulk, ack.Latency)
	}
	c.sampledAt, c.crossAZ = now, crossAZ
	return s
}
