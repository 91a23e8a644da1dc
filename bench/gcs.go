package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/gcs/gcstest"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/server/daemon"
)

// gcsBucket is the fake's zonal bucket.
const gcsBucket = "bench"

// gcsServerCommand is the argument with which this binary runs serveGCS.
const gcsServerCommand = "gcs-server"

// startGCS runs the fake in a child process, so that it shares neither memory nor the Go scheduler with its clients.
func startGCS(t *trial) (address string) {
	self, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.CommandContext(t.ctx, self, gcsServerCommand)
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	require.NoError(t, err)
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.cleanup(func() error { return errors.Join(stdin.Close(), cmd.Wait()) })
	lines := bufio.NewScanner(stdout)
	require.True(t, lines.Scan(), "the fake of GCS did not start")
	return lines.Text()
}

// serveGCS runs a fake that discards all data. Creating, finalizing and closing an object take as long as in the article.
// An append follows our own model, whose latency grows with the size. serveGCS prints the fake's address, and returns when
// standard input is closed.
func serveGCS(t *trial) struct{} {
	server, err := gcstest.Start(gcstest.Options{Zonal: []string{gcsBucket}, Discard: true, Latency: gcstest.Latency{
		Create: 40 * time.Millisecond, Finalize: 40 * time.Millisecond, Close: 5 * time.Millisecond,
		Append: latency.Rapid.Put,
	}})
	require.NoError(t, err)
	t.stopWith(server.Stop)
	fmt.Println(server.Address())
	_, err = io.Copy(io.Discard, os.Stdin)
	require.NoError(t, err)
	return struct{}{}
}

// gcsStep is one write strategy. run makes p durable n times and returns each latency in ms.
type gcsStep struct {
	name string
	run  func(t *trial, p []byte, n int) []float64
	slow bool // needs only a tenth of the samples
}

var gcsSizes = []struct {
	name  string
	bytes int
	n     int // writes per block
}{{"10B", 10, 100}, {"256KiB", 256 << 10, 60}, {"1MiB", 1 << 20, 60}, {"4MiB", 4 << 20, 30}}

// gcsGroup compares Walbridge with each optimization step of the Rapid Storage article, on a fake zonal bucket. It
// writes bench/gcs.svg.
func gcsGroup(t *trial) (rows []Row) {
	daemon.TuneGC() // As in `walbridge serve`.
	address := startGCS(t)
	bare, product := newGCSBare(t, address), startGCSWritePath(t, address)
	steps := []gcsStep{
		{"naive", bare.naive, true},
		{"not finalized", bare.unfinalized, true},
		{"pre-warmed, Close", bare.warmClose, true},
		{"pre-warmed, Flush", bare.warmFlush, false},
		{"Walbridge", product.writeSequentially, false},
	}
	plot := gcsPlot{}
	for _, s := range steps {
		plot.steps = append(plot.steps, s.name)
	}
	for _, size := range gcsSizes {
		busy := new(machine).measureBusy(t)
		p50, p99 := gcsInterleave(t, steps, make([]byte, size.bytes), size.n)
		plot.sizes, plot.p50, plot.p99 = append(plot.sizes, size.name), append(plot.p50, p50), append(plot.p99, p99)
		const naive, pooled, ours = 0, 3, 4
		row := func(name string, baseline int) Row {
			return Row{Name: name + "/" + size.name, Unit: "ms", Value: p50[ours], Baseline: p50[baseline], Busy: busy()}
		}
		rows = append(rows, row("gcs.p50_vs_naive", naive), row("gcs.p50_vs_pooled", pooled))
		rows = append(rows, Row{Name: "gcs.p99_vs_naive/" + size.name, Unit: "ms", Value: p99[ours], Baseline: p99[naive], Busy: busy()})
	}
	plot.print(os.Stderr)
	if !quick {
		require.NoError(t, plot.write("bench/gcs.svg"))
	}
	return rows
}

// gcsInterleave runs the steps in alternating order, and returns each step's median p50 and p99 over all blocks.
func gcsInterleave(t *trial, steps []gcsStep, p []byte, n int) (p50, p99 []float64) {
	blocks50, blocks99 := make([][]float64, len(steps)), make([][]float64, len(steps))
	const blocks = 7
	for block := range blocks + 1 {
		for i := range steps {
			if block%2 == 1 {
				i = len(steps) - 1 - i
			}
			count := n
			if steps[i].slow {
				count = n / 10
			}
			times := steps[i].run(t, p, count)
			if block > 0 { // The first one warms up.
				blocks50[i] = append(blocks50[i], quantile(times, 0.5))
				blocks99[i] = append(blocks99[i], quantile(times, 0.99))
			}
		}
	}
	for i := range steps {
		p50, p99 = append(p50, median(blocks50[i])), append(p99, median(blocks99[i]))
	}
	return p50, p99
}

// timeSequential makes n sequential calls and returns each latency in ms.
func timeSequential(t *trial, n int, call func(i int) error) []float64 {
	times := make([]float64, n)
	for i := range n {
		start := time.Now()
		require.NoError(t, call(i))
		times[i] = millis(time.Since(start))
	}
	return times
}

// print writes the table that the plot shows.
func (g gcsPlot) print(f *os.File) {
	t := tabwriter.NewWriter(f, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "p50 / p99, ms\t"+strings.Join(g.steps, "\t")+"\t")
	for i, size := range g.sizes {
		fmt.Fprint(t, size, "\t")
		for j := range g.steps {
			fmt.Fprintf(t, "%.1f / %.1f\t", g.p50[i][j], g.p99[i][j])
		}
		fmt.Fprintln(t)
	}
	_ = t.Flush()
}
