package main

import (
	"encoding/xml"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestChart(t *testing.T) {
	var phases []phase
	at := time.Duration(0)
	for _, p := range []struct {
		name                 string
		crossAZRate, latency int
	}{{"off", 16, 3}, {"on", 1, 14}, {"a <bucket> lost", 2, 20}} {
		next := phase{name: p.name}
		for range 30 {
			at += sampleInterval
			next.settled = append(next.settled, sample{
				end: at, duration: sampleInterval, crossAZ: [3]int64{1: int64(p.crossAZRate) * 500_000},
				consumer: latencies{time.Duration(p.latency) * time.Millisecond},
			})
		}
		phases = append(phases, next)
	}
	svg := drawChart("a store", phases, outcome{before: bill{crossAZ: 1000}, after: bill{crossAZ: 25, buckets: 100}})
	require.NoError(t, xml.Unmarshal([]byte(svg), new(struct{})))
	require.NotContains(t, svg, "NaN", "the chart plots samples without records")
	for _, want := range []string{"−87 %", "replicate", "a &lt;bucket&gt; lost", "a store", "MB/s", "default Java producer", "end to end"} {
		require.Contains(t, svg, want)
	}
}
