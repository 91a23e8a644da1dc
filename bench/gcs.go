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

	"github.com/walbridge/walbridge/backends"
)

// defaultFramesPerObject is the default of combine.max_frames_per_object.
const defaultFramesPerObject = 32

// gcsGroup compares Walbridge with each optimization step of the Rapid Storage article, on a fake zonal bucket.
func gcsGroup(ctx context.Context) (rows []Row, err error) {
	fake, err := startGCSFake(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, fake.stop()) }()
	return runBenchmarks(ctx,
		benchmark{[]string{"gcs.p50_vs_naive", "gcs.p50_vs_pooled", "gcs.p99_vs_pooled"}, fake.steps},
		benchmark{[]string{"gcs.objects_per_gib"}, fake.rotation},
		benchmark{[]string{"gcs.writer_memory"}, fake.writerMemory},
		benchmark{[]string{"gcs.read_p99_many_streams"}, fake.manyStreams},
	)
}

// gcsStep is one write strategy. run makes p durable n times and returns each latency in ms.
type gcsStep struct {
	name string
	run  func(ctx context.Context, p []byte, n int) ([]float64, error)
	slow bool // needs only a tenth of the samples
}

var gcsSizes = []struct {
	name  string
	bytes int
	n     int // writes per block
}{{"10B", 10, 100}, {"256KiB", 256 << 10, 100}, {"1MiB", 1 << 20, 60}, {"4MiB", 4 << 20, 40}}

// steps compares Walbridge with the bare SDK, and writes bench/gcs.svg.
func (f *gcsFake) steps(ctx context.Context) (rows []Row, err error) {
	bare, err := newGCSBare(ctx, f.address)
	if err != nil {
		return nil, err
	}
	product, err := startGCSWritePath(ctx, f.address, defaultFramesPerObject)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, product.stop(), bare.client.Close()) }()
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
		p50, p99, err := gcsInterleave(ctx, steps, make([]byte, size.bytes), size.n)
		if err != nil {
			return nil, err
		}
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
	return rows, plot.write("bench/gcs.svg")
}

// gcsInterleave runs the steps in alternating order, and returns each step's median p50 and p99 over all blocks.
func gcsInterleave(ctx context.Context, steps []gcsStep, p []byte, n int) (p50, p99 []float64, err error) {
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
			times, err := steps[i].run(ctx, p, count)
			if err != nil {
				return nil, nil, fmt.Errorf("%s: %w", steps[i].name, err)
			}
			if block > 0 { // The first one warms up.
				blocks50[i] = append(blocks50[i], quantile(times, 0.5))
				blocks99[i] = append(blocks99[i], quantile(times, 0.99))
			}
		}
	}
	for i := range steps {
		p50, p99 = append(p50, median(blocks50[i])), append(p99, median(blocks99[i]))
	}
	return p50, p99, nil
}

// rotation compares many frames per object with one, at 100 frames of 256 KiB per second.
func (f *gcsFake) rotation(ctx context.Context) ([]Row, error) {
	const rate, seconds, size = 100, 3, 256 << 10
	many, one, err := interleaveMany(defaultFramesPerObject, 1, func(framesPerObject int) ([]float64, error) {
		g, err := startGCSWritePath(ctx, f.address, framesPerObject)
		if err != nil {
			return nil, err
		}
		write := g.writeFunc(ctx, make([]byte, size))
		times, err := responseTimes(rate, time.Second, write) // Warm up.
		if err == nil {
			times, err = responseTimes(rate, seconds*time.Second, write)
		}
		if err = errors.Join(err, g.stop()); err != nil {
			return nil, err
		}
		n, err := g.countObjects(ctx, f.address)
		gib := float64(rate*(seconds+1)*size) / (1 << 30)
		return []float64{float64(n) / gib, quantile(times, 0.99)}, err
	})
	if err != nil {
		return nil, err
	}
	r := compare("gcs.objects_per_gib", "objects", many[0], one[0], "<=", 1./16)
	r.Want += fmt.Sprintf(", p99 %.1f ms against %.1f ms", many[1], one[1])
	r.OK = r.OK && many[1]/one[1] <= 1.25
	return []Row{r}, nil
}

// writerMemory measures the heap and stack memory of 64 idle writers.
func (f *gcsFake) writerMemory(ctx context.Context) ([]Row, error) {
	b, err := openGCS(ctx, f.address)
	if err != nil {
		return nil, err
	}
	const n = 64
	// Open all connections first, to exclude their memory.
	first, err := gcsWriters(ctx, b, "memory/first", 32)
	if err != nil {
		return nil, err
	}
	before := memoryInUse()
	writers, err := gcsWriters(ctx, b, "memory/more", n)
	if err != nil {
		return nil, err
	}
	after := memoryInUse()
	for _, w := range append(first, writers...) {
		err = errors.Join(err, w.Close(ctx))
	}
	return []Row{atMost("gcs.writer_memory", "MiB", float64(after-before)/(1<<20), 8)}, errors.Join(err, b.Close())
}

func gcsWriters(ctx context.Context, b backends.Bucket, dir string, n int) ([]backends.Writer, error) {
	writers, errs := make([]backends.Writer, n), make([]error, n)
	var group sync.WaitGroup
	for i := range n {
		group.Go(func() { writers[i], errs[i] = b.Create(ctx, fmt.Sprintf("%s/%d-%d", dir, time.Now().UnixNano(), i)) })
	}
	group.Wait()
	return writers, errors.Join(errs...)
}

func memoryInUse() int64 {
	runtime.GC()
	runtime.GC() // sync.Pool releases its items after two cycles.
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapInuse + m.StackInuse)
}

// manyStreams compares the p99 latency of 100 readers with 300 and with 10 open writers, at the same append rate.
func (f *gcsFake) manyStreams(ctx context.Context) (rows []Row, err error) {
	const readers, readRate, appendRate = 100, 200, 50
	b, err := openGCS(ctx, f.address)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, b.Close()) }()
	object := fmt.Sprintf("read/%d", time.Now().UnixNano())
	if err := backends.Write(ctx, b, object, make([]byte, 64<<10)); err != nil {
		return nil, err
	}
	many, few, err := interleave(300, 10, func(writers int) (float64, error) {
		open, gcsErr := gcsWriters(ctx, b, "streams", writers)
		if gcsErr != nil {
			return 0, gcsErr
		}
		times, gcsErr := gcsReadDuringAppends(ctx, b, object, open, readers, readRate, appendRate)
		for _, w := range open {
			gcsErr = errors.Join(gcsErr, w.Close(ctx))
		}
		return quantile(times, 0.99), gcsErr
	})
	return []Row{compare("gcs.read_p99_many_streams", "ms", many, few, "<=", 2)}, err
}

// gcsReadDuringAppends reads for two seconds while the writers append round-robin, and returns the read latencies in ms.
func gcsReadDuringAppends(
	ctx context.Context, b backends.Bucket, object string, writers []backends.Writer, readers, readRate, appendRate int,
) ([]float64, error) {
	var appender sync.WaitGroup
	var appendErr error
	running, stop := context.WithCancel(ctx)
	appender.Go(func() {
		p := make([]byte, 1000)
		tick := time.NewTicker(time.Second / time.Duration(appendRate))
		defer tick.Stop()
		for i := 0; appendErr == nil; i++ {
			select {
			case <-tick.C:
				appendErr = writers[i%len(writers)].Append(ctx, p, backends.Checksum(p))
			case <-running.Done():
				return
			}
		}
	})
	slots := make(chan []byte, readers)
	for range readers {
		slots <- make([]byte, 16<<10)
	}
	times, err := responseTimes(readRate, 2*time.Second, func(int) error {
		p := <-slots
		defer func() { slots <- p }()
		return b.ReadAt(ctx, object, p, 1000)
	})
	stop()
	appender.Wait()
	return times, errors.Join(err, appendErr)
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
