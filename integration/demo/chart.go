package main

import (
	"fmt"
	"math"
	"slices"

	"github.com/walbridge/walbridge/integration/harness/chart"
	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/server/cost"
)

// Vertical layout, in pixels from the top.
const (
	chartHeight               = 548
	phaseLabelY               = 112      // phase labels
	billTop, billBottom       = 192, 348 // bill
	latencyTop, latencyBottom = 392, 512 // latency
)

// directionColors has the color of each direction. The latencies of producers and consumers have the same ones.
var directionColors = [3]string{"orange", "blue", "green"}

// drawChart plots the monthly bill of each direction, and the latencies, over time.
func drawChart(store string, phases []phase, prices cost.Prices) string {
	var all []sample
	for _, p := range phases {
		all = append(all, p.samples()...)
	}
	result := outcomeOf(phases, relayPhase, prices)
	title := fmt.Sprintf("Three steps cut the cross-AZ bill by %.0f %%, from %s to %s a month",
		result.savedPercent(), human.Dollars(result.before.total()), human.Dollars(result.after.total()))
	subtitle := fmt.Sprintf("%d MB/s, acks=all, RF=3 and three consumer groups; extrapolated from a tenth of that load, on %s",
		modeledMBps, store)
	c := chart.New(chartHeight, all[len(all)-1].end.Seconds(), title, subtitle)
	drawBill(c, all, prices)
	drawLatencies(c, all)
	markPhases(c, phases)
	markSavings(c, phases, prices)
	markOrigins(c, phases)
	c.Seconds(latencyBottom)
	return c.String()
}

// drawBill stacks the cost of each direction on that of the buckets.
func drawBill(c *chart.Chart, all []sample, prices cost.Prices) {
	// stacked returns the cost of the buckets and of the first n directions.
	stacked := func(n int) []chart.Point {
		return points(all, func(s sample) float64 {
			clear(s.crossAZ[n:])
			return monthlyBill(s, prices).total()
		})
	}
	top := chart.Scale(stacked(len(directions)))
	c.Axis("Dollars a month", billTop, billBottom, top)
	for i, color := range slices.Backward(directionColors[:]) {
		c.Curve("area-"+color, billTop, billBottom, top, stacked(i+1))
		c.Key(color, float64(170+110*i), billTop-8, []string{"producers", "replication", "consumers"}[i])
	}
	c.Curve("area-gray", billTop, billBottom, top, stacked(0))
	c.Key("gray", float64(170+110*len(directions)), billTop-8, "buckets")
}

func drawLatencies(c *chart.Chart, all []sample) {
	relayed := points(all, func(s sample) float64 { return s.bulk.quantile(0.5) })
	direct := points(all, func(s sample) float64 { return s.orders.quantile(0.5) })
	consumer := points(all, func(s sample) float64 { return s.consumer.quantile(0.5) })
	top := chart.Scale(relayed, direct, consumer)
	c.Axis("Median latency, ms", latencyTop, latencyBottom, top)
	for i, curve := range []struct {
		class, name string
		points      []chart.Point
	}{
		{"orange", "producers", relayed},
		{"green", "consumers, end to end", consumer},
		{"thin", "producers of a topic that is not relayed", direct},
	} {
		c.Curve(curve.class, latencyTop, latencyBottom, top, curve.points)
		c.Key(curve.class, []float64{170, 280, 460}[i], latencyTop-8, curve.name)
	}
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
			c.Mark(begin, phaseLabelY-14, phaseLabelY+42)
			c.Mark(begin, billTop, billBottom)
			c.Mark(begin, latencyTop, latencyBottom)
		}
		c.Text("strong", c.X(begin)+6, phaseLabelY, "start", p.name)
	}
}

// markOrigins distinguishes the steps that stock Kafka also offers from the relay.
func markOrigins(c *chart.Chart, phases []phase) {
	const y = phaseLabelY - 22
	heading := func(phaseBefore int, text string) {
		begin := phases[phaseBefore].sum().end.Seconds()
		c.Mark(begin, y-14, phaseLabelY-14)
		c.Text("strong", c.X(begin)+6, y, "start", text)
	}
	heading(stockPhase, "Also in stock Kafka: KIP-1123, client.rack")
	heading(selectorPhase, "Only with Walbridge")
}

// markSavings labels each step up to the relay with its bill and what it saves, after the cost of the buckets.
func markSavings(c *chart.Chart, phases []phase, prices cost.Prices) {
	const lineHeight = 18
	stockBill := monthlyBill(phases[stockPhase].sum(), prices).total()
	c.Text("", c.X(0)+6, phaseLabelY+lineHeight, "start", human.Dollars(stockBill)+" a month")
	for i := stockPhase + 1; i <= relayPhase; i++ {
		before := phases[i-1].sum()
		step := outcome{monthlyBill(before, prices), monthlyBill(phases[i].sum(), prices)}
		x := c.X(before.end.Seconds()) + 6
		c.Text("", x, phaseLabelY+lineHeight, "start", human.Dollars(step.after.total())+" a month")
		c.Text("saved", x, phaseLabelY+2*lineHeight, "start", "saves "+human.Dollars(step.saved()))
	}
}
