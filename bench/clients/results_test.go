package clients

import (
	"math"
	"testing"
)

func TestWorstCell(t *testing.T) {
	results := Results{
		{Throughput, "one outlier", Samples{10, 10, 10}, Samples{10, 1, 10}},
		{Throughput, "slower", Samples{100, 80, 100}, Samples{50, 60, 90}},
		{DirectLatency, "high but unchanged", Samples{20, 20, 20}, Samples{20, 20, 20}},
		{DirectLatency, "delayed", Samples{2, 3, 4}, Samples{5, 9, 6}},
		{BulkShare, "all", nil, Samples{1, 1, 1}},
		{BulkShare, "half", nil, Samples{0.4, 0.5, 1}},
	}
	for _, want := range []struct {
		metric         Metric
		name           string
		result, spread float64
	}{{Throughput, "slower", 0.75, 0.2}, {DirectLatency, "delayed", 3, 1}, {BulkShare, "half", 0.5, 0}} {
		c := results.Worst(want.metric)
		spread, _ := c.spread()
		if c.Name != want.name || c.Result() != want.result || math.Abs(spread-want.spread) > 1e-9 {
			t.Errorf("worst cell is %q with %g ±%g, want %+v", c.Name, c.Result(), spread, want)
		}
	}
}
