package main

import (
	"fmt"
	"math"
	"os"

	"github.com/walbridge/walbridge/integration/harness/chart"
)

// Where the chart has what, from the top.
const (
	chartHeight          = 460
	phasesAt             = 84       // the line with their names
	topFrom, topTo       = 120, 260 // traffic
	bottomFrom, bottomTo = 304, 424 // latency
)

// draw writes the chart to the files; an empty name is none.
func (c *cluster) draw(paths ...string) error {
	text := drawChart(c.store.name, c.meter.phases)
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

// drawChart draws the traffic between zones above the latency.
func drawChart(store string, phases []phase) string {
	all := samples(phases)
	c := chart.New(chartHeight, sum(all).end.Seconds(), "Three Kafka brokers in three zones: Walbridge is switched on while they work",
		fmt.Sprintf("%s: %g MB/s with acks=1. %s: %d records/s with acks=all. Buckets: %s.",
			bulkTopic, bulkMegabytes, ordersTopic, ordersRate, store))

	traffic := points(all, func(s sample) float64 { return s.crossing() })
	top := chart.Scale(traffic)
	c.Axis("Traffic between zones, MB/s", topFrom, topTo, top)
	c.Curve("area", topFrom, topTo, top, traffic)
	c.Curve("blue", topFrom, topTo, top, traffic)

	orders := points(all, func(s sample) float64 { return s.orders.quantile(0.5) })
	bulk := points(all, func(s sample) float64 { return s.bulk.quantile(0.5) })
	consumer := points(all, func(s sample) float64 { return s.consumer.quantile(0.5) })
	top = chart.Scale(orders, bulk, consumer)
	c.Axis("Median latency, ms", bottomFrom, bottomTo, top)
	for i, curve := range []struct {
		class, name string
		points      []chart.Point
	}{
		{"green", ordersTopic + ": default Java producer", orders},
		{"blue", bulkTopic + ": acks=1 producer", bulk},
		{"orange", bulkTopic + ": consumer, end to end", consumer},
	} {
		c.Curve(curve.class, bottomFrom, bottomTo, top, curve.points)
		c.Key(curve.class, float64(chart.Left+6+(i+1)*(chart.Right-chart.Left)/4), bottomFrom-8, curve.name)
	}

	markPhases(c, phases)
	c.Seconds(bottomTo)
	return c.String()
}

func points(all []sample, value func(sample) float64) (points []chart.Point) {
	for _, s := range all {
		if v := value(s); !math.IsNaN(v) {
			points = append(points, chart.Point{At: (s.end - s.took/2).Seconds(), Value: v})
		}
	}
	return points
}

// markPhases marks where the phases begin, and says what all but the first saved.
func markPhases(c *chart.Chart, phases []phase) {
	begin := 0.
	for i, p := range phases {
		if i > 0 {
			c.Mark(begin, phasesAt-14, bottomTo)
		}
		c.Text("strong", c.X(begin)+6, phasesAt, "start", p.name)
		begin = sum(p.samples).end.Seconds()
	}
	before, after := beforeAfter(phases)
	middle := (before.end + sum(phases[1].samples).end).Seconds() / 2
	c.Text("saved", c.X(middle), (topFrom+topTo)/2+10, "middle", fmt.Sprintf("−%.0f %%", 100*saved(before, after)))
}
