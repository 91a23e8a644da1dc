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
		name    string
		crossAZ [3]int64
	}{
		{"stock", [3]int64{100, 400, 500}},
		{"producers", [3]int64{0, 400, 500}},
		{"consumers", [3]int64{0, 400, 0}},
		{"relay", [3]int64{0, 100, 0}},
		{"a <bucket> lost", [3]int64{0, 150, 0}},
	} {
		next := phase{name: p.name}
		for range 30 {
			at += sampleInterval
			next.settled = append(next.settled, sample{
				end: at, duration: sampleInterval, crossAZ: p.crossAZ, consumer: latencies{time.Millisecond},
			})
		}
		phases = append(phases, next)
	}
	prices, err := listPrices()
	require.NoError(t, err)
	svg := drawChart("a store", phases, prices)
	require.Regexp(t, `(?s)by 90 %, from \$0.49 to \$0.05 a month.*saves \$0.05.*saves \$0.24.*saves \$0.15`, svg)
	require.Regexp(t, `(?s)Also in stock Kafka.*Only with Walbridge`, svg)
	require.NoError(t, xml.Unmarshal([]byte(svg), new(struct{})))
	require.NotContains(t, svg, "NaN", "the chart plots samples without records")
	for _, want := range []string{"replication", "a &lt;bucket&gt; lost", "a store", "MB/s", "not relayed", "end to end"} {
		require.Contains(t, svg, want)
	}
}
