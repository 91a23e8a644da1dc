package main

import (
	"fmt"
	"math"
	"slices"

	"github.com/walbridge/walbridge/integration/harness/chart"
)

// Vertical layout, in pixels from the top.
const (
	chartHeight               = 460
	phaseLabelY               = 84       // phase labels
	trafficTop, trafficBottom = 120, 260 // traffic
	latencyTop, latencyBottom = 304, 424 // latency
)

// drawChart plots the cross-AZ traffic of each direction, and the latencies, over time.
func drawChart(store string, phases []phase, result outcome) string {
	var all []sample
	for _, p := range phases {
		all = append(all, p.samples()...)
	}
	c := chart.New(chartHeight, all[len(all)-1].end.Seconds(), "Three brokers, three producers and three consumer groups in three zones",
		fmt.Sprintf("%s: %g MB/s with acks=1. %s: %d records/s with acks=all. Buckets: %s.", bulkTopic, bulkMBps, ordersTopic, ordersRate, store))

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
		{"orange", bulkTopic + ": acks=1 producers", bulk},
		{"blue", ordersTopic + ": default Java producer", orders},
		{"green", bulkTopic + ": consumers, end to end", consumer},
	} {
		c.Curve(curve.class, latencyTop, latencyBottom, top, curve.points)
		c.Key(curve.class, float64(170+215*i), latencyTop-8, curve.name)
	}
	markPhases(c, phases)
	markSaving(c, phases[relayPhase].sum(), result)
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
			c.Mark(begin, phaseLabelY-14, phaseLabelY+6)
			c.Mark(begin, trafficTop, trafficBottom)
			c.Mark(begin, latencyTop, latencyBottom)
		}
		c.Text("strong", c.X(begin)+6, phaseLabelY, "start", p.name)
	}
}

// markSaving labels the relay's settled time with the saving.
func markSaving(c *chart.Chart, relayed sample, result outcome) {
	x := c.X((relayed.end - relayed.duration/2).Seconds())
	c.Text("saved", x, trafficTop+50, "middle", fmt.Sprintf("−%.0f %%", math.Floor(result.savedPercent())))
	c.Text("", x, trafficTop+72, "middle", "of the bill, net of")
	c.Text("", x, trafficTop+88, "middle", "the buckets' cost")
}
