package main

import (
	"fmt"
	"math"
	"slices"

	"github.com/walbridge/walbridge/integration/harness/chart"
	"github.com/walbridge/walbridge/server/cost"
)

// Vertical layout, in pixels from the top.
const (
	chartHeight               = 520
	phaseLabelY               = 84       // phase labels
	trafficTop, trafficBottom = 180, 320 // traffic
	latencyTop, latencyBottom = 364, 484 // latency
)

// drawChart plots the cross-AZ traffic of each direction, and the latencies, over time.
func drawChart(store string, phases []phase, prices cost.Prices) string {
	var all []sample
	for _, p := range phases {
		all = append(all, p.samples()...)
	}
	c := chart.New(chartHeight, all[len(all)-1].end.Seconds(), "Three brokers, three producers and three consumer groups in three zones",
		fmt.Sprintf("All producers use acks=all. %s: %g MB/s. %s: %d records/s, never relayed. Buckets: %s.", bulkTopic, bulkMBps, ordersTopic, ordersRate, store))

	top := chart.Scale(points(all, func(s sample) float64 { return s.rate(0, 3) }))
	c.Axis("Cross-AZ traffic, MB/s", trafficTop, trafficBottom, top)
	for i, color := range slices.Backward([]string{"orange", "blue", "green"}) { // The areas are stacked.
		c.Curve("area-"+color, trafficTop, trafficBottom, top, points(all, func(s sample) float64 { return s.rate(0, i+1) }))
		c.Key(color, float64(170+90*i), trafficTop-8, directions[i])
	}

	orders := points(all, func(s sample) float64 { return s.orders.quantile(0.5) })
	bulk := points(all, func(s sample) float64 { return s.bulk.quantile(0.5) })
	consumer := points(all, func(s sample) float64 { return s.consumer.quantile(0.5) })
	top = chart.Scale(orders, bulk, consumer)
	c.Axis("Median latency, ms", latencyTop, latencyBottom, top)
	for i, curve := range []struct {
		class, name string
		points      []chart.Point
	}{
		{"orange", bulkTopic + ": acks=all producers", bulk},
		{"blue", ordersTopic + ": direct, acks=all", orders},
		{"green", bulkTopic + ": consumers, end to end", consumer},
	} {
		c.Curve(curve.class, latencyTop, latencyBottom, top, curve.points)
		c.Key(curve.class, float64(170+215*i), latencyTop-8, curve.name)
	}
	markPhases(c, phases)
	markSavings(c, phases, prices)
	c.Seconds(latencyBottom)
	return c.String()
}

func points(all []sample, value func(sample) float64) (points []chart.Point) {
	for _, s := range all {
		if v := value(s); !math.IsNaN(v) {
			points = append(points, chart.Point{At: (s.end - s.duration/2).Seconds(), Value: v})
		}
	}
	return points
}

// markPhases labels the phases.
func markPhases(c *chart.Chart, phases []phase) {
	var begin, end float64
	for i, p := range phases {
		if begin, end = end, p.sum().end.Seconds(); i > 0 {
			c.Mark(begin, phaseLabelY-14, phaseLabelY+60)
			c.Mark(begin, trafficTop, trafficBottom)
			c.Mark(begin, latencyTop, latencyBottom)
		}
		c.Text("strong", c.X(begin)+6, phaseLabelY, "start", p.name)
	}
}

// markSavings labels each step up to the relay with what it saves, after the cost of the buckets.
func markSavings(c *chart.Chart, phases []phase, prices cost.Prices) {
	const lineHeight = 18
	stockBill := monthlyBill(phases[stockPhase].sum(), prices).total()
	c.Text("", c.X(0)+6, phaseLabelY+lineHeight, "start", fmt.Sprintf("$%.0f a month", stockBill))
	c.Text("", c.X(0)+6, phaseLabelY+2*lineHeight, "start", fmt.Sprintf("at %d MB/s", modeledMBps))
	for i := stockPhase + 1; i <= relayPhase; i++ {
		before := phases[i-1].sum()
		step := outcome{monthlyBill(before, prices), monthlyBill(phases[i].sum(), prices)}
		x := c.X(before.end.Seconds()) + 6
		c.Text("saved", x, phaseLabelY+lineHeight, "start", fmt.Sprintf("saves %.0f %% of that", 100*step.saved()/stockBill))
		if i == relayPhase {
			c.Text("", x, phaseLabelY+2*lineHeight, "start", fmt.Sprintf("or %.0f %% of replication,", 100*step.saved()/replicationBill(before, prices)))
			c.Text("", x, phaseLabelY+3*lineHeight, "start", "after the buckets' cost")
		}
	}
}
