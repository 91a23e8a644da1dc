package main

import (
	"fmt"
	"math"
	"os"

	"github.com/walbridge/walbridge/integration/harness/chart"
)

// Vertical layout, in pixels from the top.
const (
	chartHeight               = 460
	phaseLabelY               = 84       // phase labels
	trafficTop, trafficBottom = 120, 260 // traffic
	latencyTop, latencyBottom = 304, 424 // latency
)

// writeChart writes the SVG chart to each non-empty path.
func (c *cluster) writeChart(paths ...string) error {
	text := drawChart(c.store, c.meter.phases)
	for _, path := range paths {
		if path == "" {
			continue
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			return fmt.Errorf("chart: %w", err)
		}
	}
	return nil
}

// drawChart plots cross-AZ traffic and latency over time.
func drawChart(store *store, phases []phase) string {
	all := samples(phases)
	c := chart.New(chartHeight, sum(all).end.Seconds(), "Enabling Walbridge under load on three brokers in three zones",
		fmt.Sprintf("%s: %g MB/s with acks=1. %s: %d records/s with acks=all. Buckets: %s.",
			bulkTopic, store.bulkMBps, ordersTopic, ordersRate, store.name))

	traffic := points(all, func(s sample) float64 { return s.crossAZRate() })
	top := chart.Scale(traffic)
	c.Axis("Cross-AZ traffic, MB/s", trafficTop, trafficBottom, top)
	c.Curve("area", trafficTop, trafficBottom, top, traffic)
	c.Curve("blue", trafficTop, trafficBottom, top, traffic)

	orders := points(all, func(s sample) float64 { return s.orders.quantile(0.5) })
	bulk := points(all, func(s sample) float64 { return s.bulk.quantile(0.5) })
	consumer := points(all, func(s sample) float64 { return s.consumer.quantile(0.5) })
	top = chart.Scale(orders, bulk, consumer)
	c.Axis("Median latency, ms", latencyTop, latencyBottom, top)
	for i, curve := range []struct {
		class, name string
		points      []chart.Point
	}{
		{"green", ordersTopic + ": default Java producer", orders},
		{"blue", bulkTopic + ": acks=1 producer", bulk},
		{"orange", bulkTopic + ": consumer, end to end", consumer},
	} {
		c.Curve(curve.class, latencyTop, latencyBottom, top, curve.points)
		c.Key(curve.class, float64(chart.Left+6+(i+1)*(chart.Right-chart.Left)/4), latencyTop-8, curve.name)
	}

	markPhases(c, phases)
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

// markPhases labels the phases and the saving relative to the first phase.
func markPhases(c *chart.Chart, phases []phase) {
	begin := 0.
	for i, p := range phases {
		if i > 0 {
			c.Mark(begin, phaseLabelY-14, latencyBottom)
		}
		c.Text("strong", c.X(begin)+6, phaseLabelY, "start", p.name)
		begin = sum(p.samples).end.Seconds()
	}
	before, after := beforeAfter(phases)
	middle := (before.end + sum(phases[1].samples).end).Seconds() / 2
	c.Text("saved", c.X(middle), (trafficTop+trafficBottom)/2+10, "middle", fmt.Sprintf("−%.0f %%", 100*savedFraction(before, after)))
}
