package clients

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"
)

// Metric is the quantity that a cell measures.
type Metric string

const (
	Throughput    Metric = "max throughput, MB/s"
	DirectLatency Metric = "direct p50, ms"
	BulkShare     Metric = "bulk via store, share"
	RouteStall    Metric = "route change stall, ms"
	BulkLatency   Metric = "bulk end-to-end p50, ms"
	bulkRate      Metric = "achieved bulk rate, MB/s"
	P50           Metric = "p50, ms"
	P99           Metric = "p99, ms"
	Share         Metric = "via store, share"
	RateKept      Metric = "achieved / offered rate"
	PutRate       Metric = "PUTs/s"
	CPU           Metric = "brokers and daemons, CPU-s/GB"
	// EncryptionCPU is like CPU, but its baseline is the relay without encryption.
	EncryptionCPU Metric = "CPU-s/GB without and with encryption"
	Cost          Metric = "cents/GB"
	reference     Metric = "for reference"
)

// Samples is a series of measurements. Its methods require at least one.
type Samples []float64

// Median returns the middle sample, or the upper of the two in the middle.
func (s Samples) Median() float64 { return s.quantile(0.5) }

func (s Samples) quantile(q float64) float64 {
	return slices.Sorted(slices.Values(s))[int(q*float64(len(s)))]
}

func (s Samples) String() string {
	if len(s) == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f (%.2f-%.2f)", s.Median(), slices.Min(s), slices.Max(s))
}

// Cell has one sample per pair for each side. Stock is empty if the metric exists only with Walbridge.
type Cell struct {
	Metric           Metric
	Name             string
	Stock, Walbridge Samples
}

// compare returns the difference of two latencies, or the ratio of other values.
func (c *Cell) compare(value, baseline float64) float64 {
	if slices.Contains([]Metric{Throughput, bulkRate, CPU, EncryptionCPU, Cost}, c.Metric) {
		return value / baseline
	}
	return value - baseline
}

// Result returns the median over the pairs of Walbridge compared with stock, or Walbridge's median if there is no baseline.
func (c *Cell) Result() float64 {
	pairs := slices.Clone(c.Walbridge)
	for i, stock := range c.Stock {
		pairs[i] = c.compare(pairs[i], stock)
	}
	return pairs.Median()
}

// spread returns the median deviation between consecutive stock rounds, in the unit of Result.
func (c *Cell) spread() (deviation float64, ok bool) {
	if len(c.Stock) < 2 {
		return 0, false
	}
	var deviations Samples
	for i := 1; i < len(c.Stock); i++ {
		low, high := min(c.Stock[i-1], c.Stock[i]), max(c.Stock[i-1], c.Stock[i])
		deviations = append(deviations, c.compare(high, high)-c.compare(low, high))
	}
	return deviations.Median(), true
}

// Results has the cells of a run.
type Results []*Cell

func (r *Results) add(m Metric, name string, relay bool, value float64) {
	i := slices.IndexFunc(*r, func(c *Cell) bool { return c.Metric == m && c.Name == name })
	if i < 0 {
		i, *r = len(*r), append(*r, &Cell{Metric: m, Name: name})
	}
	if c := (*r)[i]; relay {
		c.Walbridge = append(c.Walbridge, value)
	} else {
		c.Stock = append(c.Stock, value)
	}
}

func (r Results) filter(m Metric) Results {
	return slices.DeleteFunc(slices.Clone(r), func(c *Cell) bool { return c.Metric != m })
}

// Worst returns the metric's cell with the worst result.
func (r Results) Worst(m Metric) *Cell {
	byResult := func(a, b *Cell) int { return cmp.Compare(a.Result(), b.Result()) }
	if slices.Contains([]Metric{Throughput, BulkShare, bulkRate, Share, RateKept}, m) {
		return slices.MinFunc(r.filter(m), byResult)
	}
	return slices.MaxFunc(r.filter(m), byResult)
}

// Print writes every cell, and the stock-versus-stock spread of each cell and metric.
func (r Results) Print(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, first := range r {
		m := first.Metric
		if r.filter(m)[0] != first {
			continue
		}
		fmt.Fprintf(t, "%s\tstock (range)\tWalbridge (range)\tresult\tstock vs stock\t\n", m)
		var spreads Samples
		for _, c := range r.filter(m) {
			spread, mark := "-", ""
			if deviation, ok := c.spread(); ok {
				spread, spreads = fmt.Sprintf("±%.2f", deviation), append(spreads, deviation)
			}
			if m != reference && c == r.Worst(m) {
				mark = "worst"
			}
			fmt.Fprintf(t, "  %s\t%v\t%v\t%.3f\t%s\t%s\n", c.Name, c.Stock, c.Walbridge, c.Result(), spread, mark)
		}
		if len(spreads) > 1 {
			fmt.Fprintf(t, "  stock-versus-stock spread over these cells: %v\n", spreads)
		}
		fmt.Fprintln(t)
	}
	return t.Flush()
}

func millis(d time.Duration) float64 { return d.Seconds() * 1000 }
