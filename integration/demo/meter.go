package main

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/server/cost"
)

const sampleInterval = time.Second

// directions names the elements of sample.crossAZ.
var directions = [3]string{"produce", "replicate", "consume"}

// sample holds the measurements of one interval.
type sample struct {
	// end is relative to the start of the first phase.
	end, duration time.Duration
	crossAZ       [3]int64
	// idle is the mean time for which a CPU of the machine was idle.
	idle time.Duration
	// buckets is the daemons' use of the buckets.
	buckets cost.Usage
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

// busyPercent returns the share of the available CPU time that was in use.
func (s sample) busyPercent() float64 { return 100 * (1 - s.idle.Seconds()/s.duration.Seconds()) }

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

// phase is the time from one change to the next.
type phase struct {
	name string
	// transition has the samples during which the change takes effect, and settled has the rest.
	transition, settled []sample
}

func (p phase) samples() []sample { return slices.Concat(p.transition, p.settled) }

// sum merges the settled samples.
func (p phase) sum() (all sample) {
	for _, s := range p.settled {
		all.end = s.end
		all.duration += s.duration
		all.idle += s.idle
		for i, bytes := range s.crossAZ {
			all.crossAZ[i] += bytes
		}
		for item, quantity := range s.buckets {
			all.buckets[item] += quantity
		}
		all.orders = append(all.orders, s.orders...)
		all.bulk = append(all.bulk, s.bulk...)
		all.consumer = append(all.consumer, s.consumer...)
	}
	return all
}

// sample measures the interval since the previous call.
func (c *cluster) sample(ctx context.Context) (sample, error) {
	buckets, err := c.bucketUsage(ctx)
	if err != nil {
		return sample{}, err
	}
	cpus, err := process.ReadCPUs()
	if err != nil {
		return sample{}, err
	}
	now := time.Now()
	crossAZ := [3]int64{c.clients.produced.Load(), c.bed.CrossAZBytes(), c.clients.consumed.Load()}
	s := sample{
		end:      now.Sub(c.startedAt),
		duration: now.Sub(c.sampledAt),
		idle:     cpus.MeanIdle - c.idle,
		orders:   c.orders.drain(),
		consumer: c.clients.endToEnd.drain(),
	}
	for i := range crossAZ {
		s.crossAZ[i] = crossAZ[i] - c.crossAZ[i]
	}
	for item := range buckets {
		s.buckets[item] = buckets[item] - c.buckets[item]
	}
	for _, ack := range c.load.Acks(c.sampledAt) {
		s.bulk = append(s.bulk, ack.Latency)
	}
	c.sampledAt = now
	c.crossAZ = crossAZ
	c.buckets = buckets
	c.idle = cpus.MeanIdle
	return s, nil
}
