package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/gcs/gcstest"
	"github.com/walbridge/walbridge/backends/latency"
)

// defaultFramesPerObject is the default of combine.max_frames_per_object.
const defaultFramesPerObject = 32

// gcsGroup compares Walbridge with each optimization step of the Rapid Storage article, on a fake zonal bucket.
func gcsGroup(ctx context.Context) ([]Row, error) {
	return runBenchmarks(ctx,
		trialOf(gcsSteps, "gcs.p50_vs_naive", "gcs.p50_vs_pooled", "gcs.p99_vs_pooled"),
		trialOf(gcsRotation, "gcs.objects_per_gib"),
		trialOf(gcsWriterMemory, "gcs.writer_memory"),
		trialOf(gcsManyStreams, "gcs.read_p99_many_streams"),
	)
}

// gcsBucket is the fake's zonal bucket.
const gcsBucket = "bench"

func startGCS(t *trial) (address string) { return startChild(t, "gcs-server", "").address }

// serveGCS starts a fake with the latencies reported in the article. It discards all data.
func serveGCS(t *trial, _ string) (address string) {
	server, err := gcstest.Start(gcstest.Options{Zonal: []string{gcsBucket}, Discard: true, Latency: gcstest.Latency{
		Create: 40 * time.Millisecond, Finalize: 40 * time.Millisecond, Close: 5 * time.Millisecond,
		Append: latency.Model{Base: time.Millisecond},
	}})
	require.NoError(t, err)
	t.stopWith(server.Stop)
	return server.Address()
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
}{{"10B", 10, 100}, {"256KiB", 256 << 10, 100}, {"1MiB", 1 << 20, 60}, {"4MiB", 4 << 20, 40}}

// gcsSteps compares Walbridge with the bare SDK, and writes bench/gcs.svg.
func gcsSteps(t *trial) (rows []Row) {
	address := startGCS(t)
	bare, product := newGCSBare(t, address), startGCSWritePath(t, address, defaultFramesPerObject)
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
		p50, p99 := gcsInterleave(t, steps, make([]byte, size.bytes), size.n)
		plot.sizes, plot.p50, plot.p99 = append(plot.sizes, size.name), append(plot.p50, p50), append(plot.p99, p99)
		const naive, pooled, ours = 0, 3, 4
		switch size.name {
		case "10B":
			rows = append(rows, compare("gcs.p50_vs_naive/10B", "ms", p50[ours], p50[naive], "<=", 1./30))
		case "1MiB":
			rows = append(rows, compare("gcs.p50_vs_naive/1MiB", "ms", p50[ours], p50[naive], "<=", 1./8))
		}
		rows = append(rows,
			compare("gcs.p50_vs_pooled/"+size.name, "ms", p50[ours], p50[pooled], "<=", 1.25),
			compare("gcs.p99_vs_pooled/"+size.name, "ms", p99[ours], p99[pooled], "<=", 1.5))
	}
	plot.print(os.Stderr)
	require.NoError(t, plot.write("bench/gcs.svg"))
	return rows
}

// gcsInterleave runs the steps in alternating order, and returns each step's median p50 and p99 over all blocks.
func gcsInterleave(t *trial, steps []gcsStep, p []byte, n int) (p50, p99 []float64) {
	blocks50, blocks99 := make([][]float64, len(steps)), make([][]float64, len(steps))
	for block := range blocksPerSide + 1 {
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

// gcsRotation compares many frames per object with one, at 100 frames of 256 KiB per second.
func gcsRotation(t *trial) []Row {
	const rate, seconds, size = 100, 3, 256 << 10
	address := startGCS(t)
	lister := openGCS(t, address)
	many, one, err := interleaveMany(defaultFramesPerObject, 1, func(framesPerObject int) ([]float64, error) {
		// The objects are counted after this trial, which deletes the unused ones.
		times, err := runTrial(t.ctx, func(t *trial) []float64 {
			write := startGCSWritePath(t, address, framesPerObject).writeFunc(t.ctx, make([]byte, size))
			responseTimes(t, rate, time.Second, write) // Warm up.
			return responseTimes(t, rate, seconds*time.Second, write)
		})
		gib := float64(rate*(seconds+1)*size) / (1 << 30)
		return []float64{float64(countLastObjects(t, lister)) / gib, quantile(times, 0.99)}, err
	})
	require.NoError(t, err)
	r := compare("gcs.objects_per_gib", "objects", many[0], one[0], "<=", 1./16)
	r.Want += fmt.Sprintf(", p99 %.1f ms against %.1f ms", many[1], one[1])
	r.OK = r.OK && many[1]/one[1] <= 1.25
	return []Row{r}
}

// gcsWriterMemory measures the heap and stack memory of 64 idle writers.
func gcsWriterMemory(t *trial) []Row {
	b := openGCS(t, startGCS(t))
	gcsWriters(t, b, "memory/first", 32) // Open all connections first, to exclude their memory.
	before := memoryInUse()
	gcsWriters(t, b, "memory/more", 64)
	return []Row{atMost("gcs.writer_memory", "MiB", float64(memoryInUse()-before)/(1<<20), 8)}
}

// gcsWriters opens n writers, and closes them when the trial ends.
func gcsWriters(t *trial, b backends.Bucket, dir string, n int) []backends.Writer {
	writers, errs := make([]backends.Writer, n), make([]error, n)
	var group sync.WaitGroup
	for i := range n {
		name := fmt.Sprintf("%s/%d-%d", dir, time.Now().UnixNano(), i)
		group.Go(func() { writers[i], errs[i] = b.Create(t.ctx, name) })
	}
	group.Wait()
	require.NoError(t, errors.Join(errs...))
	for _, w := range writers {
		t.cleanup(func() error { return w.Close(t.ctx) })
	}
	return writers
}

func memoryInUse() int64 {
	runtime.GC()
	runtime.GC() // sync.Pool releases its items after two cycles.
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapInuse + m.StackInuse)
}

// gcsManyStreams compares the p99 latency of 100 readers with 300 and with 10 open writers, at the same append rate.
func gcsManyStreams(t *trial) []Row {
	const object = "read/object"
	b := openGCS(t, startGCS(t))
	require.NoError(t, backends.Write(t.ctx, b, object, make([]byte, 64<<10)))
	many, few, err := interleave(300, 10, func(writers int) (float64, error) {
		return runTrial(t.ctx, func(t *trial) float64 {
			return quantile(gcsReadDuringAppends(t, b, object, gcsWriters(t, b, "streams", writers)), 0.99)
		})
	})
	require.NoError(t, err)
	return []Row{compare("gcs.read_p99_many_streams", "ms", many, few, "<=", 2)}
}

// gcsReadDuringAppends reads for two seconds while the writers append round-robin, and returns the read latencies in ms.
func gcsReadDuringAppends(t *trial, b backends.Bucket, object string, writers []backends.Writer) []float64 {
	const readers, readRate, appendRate = 100, 200, 50
	t.background(func(running context.Context) (err error) {
		p, tick := make([]byte, 1000), time.Tick(time.Second/appendRate)
		for i := 0; err == nil && running.Err() == nil; i++ {
			<-tick
			err = writers[i%len(writers)].Append(t.ctx, p, backends.Checksum(p))
		}
		return err
	})
	slots := make(chan []byte, readers)
	for range readers {
		slots <- make([]byte, 16<<10)
	}
	return responseTimes(t, readRate, 2*time.Second, func(int) error {
		p := <-slots
		defer func() { slots <- p }()
		return b.ReadAt(t.ctx, object, p, 1000)
	})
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
