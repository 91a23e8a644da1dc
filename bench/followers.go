package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// Injected latencies: one-way between AZs, and for each bucket request.
const (
	zoneDelay  = time.Millisecond
	bucketPut  = 5 * time.Millisecond
	bucketRead = 4 * time.Millisecond
)

const (
	steadyTopic, steadyPartitions = "steady", 99
	latencyTopic                  = "latency"
	followersBlock                = 4 * time.Second
)

type steadyLoad struct {
	rate  float64 // bytes per second
	bytes int     // record size
}

// Under the moderate load each record becomes one object. Under the busy load, the request budget combines records.
var (
	moderateLoad = steadyLoad{2e6, 16_000}
	busyLoad     = steadyLoad{20e6, 64_000}
)

// followersGroup compares a relaying cluster with a stock one, each with one broker in each of three AZs. Both run
// throughout; one at a time is under load.
func followersGroup(ctx context.Context) ([]Row, error) {
	var c *clusterPair
	defer func() { c.close() }()
	// withClusters starts the clusters on first use.
	withClusters := func(run func(context.Context, *clusterPair) ([]Row, error)) func(context.Context) ([]Row, error) {
		return func(ctx context.Context) (rows []Row, err error) {
			if c == nil {
				if c, err = startClusters(ctx); err != nil {
					return nil, err
				}
			}
			rows, err = run(ctx, c)
			return rows, errors.Join(err, c.relayed.bed.ExitErr(), c.stock.bed.ExitErr())
		}
	}
	cpu := func(l steadyLoad, name string) benchmark {
		return benchmark{[]string{name, name + "_daemons"}, withClusters(func(ctx context.Context, c *clusterPair) ([]Row, error) {
			return followersCPU(ctx, c, l, name)
		})}
	}
	return runBenchmarks(ctx,
		benchmark{[]string{"followers.dollars_per_gb"}, followersCost},
		benchmark{[]string{"followers.acks_all_added_p50", "followers.acks_all_added_p99"}, withClusters(followersAddedLatency)},
		benchmark{[]string{"followers.acks_all_low_rate_p50"}, withClusters(followersLowRate)},
		benchmark{[]string{"followers.group_commit_p99"}, withClusters(followersCommit)},
		cpu(moderateLoad, "followers.cpu"),
		cpu(busyLoad, "followers.cpu_busy"),
		benchmark{[]string{"followers.idle_cpu", "followers.idle_cpu_daemons"}, withClusters(followersIdle)},
	)
}

type clusterPair struct {
	dir            string
	relayed, stock *cluster
}

type cluster struct {
	bed *testbed.Testbed

	mu              sync.Mutex
	bucketLatencies map[string][]float64 // in ms, by operation
}

func (c *cluster) observe(op string, elapsed time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bucketLatencies[op] = append(c.bucketLatencies[op], millis(elapsed))
}

// takeBucketLatency returns the median PUT plus the median GET latency in ms, and resets the samples.
func (c *cluster) takeBucketLatency() float64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer clear(c.bucketLatencies)
	return median(c.bucketLatencies[s3test.PutObject]) + median(c.bucketLatencies[s3test.GetObject])
}

func startClusters(ctx context.Context) (_ *clusterPair, err error) {
	c := &clusterPair{}
	defer func() {
		if err != nil {
			c.close()
		}
	}()
	if c.dir, err = os.MkdirTemp(testbed.TmpfsDir(), "walbridge-bench-"); err != nil {
		return nil, err
	}
	if c.stock, err = startCluster(ctx, filepath.Join(c.dir, "stock"), true); err != nil {
		return nil, err
	}
	if c.relayed, err = startCluster(ctx, filepath.Join(c.dir, "relayed"), false); err != nil {
		return nil, err
	}
	if err := c.relayed.bed.Relay(ctx, true); err != nil {
		return nil, err
	}
	// Warm up the JIT compilers.
	const warm = 2 * time.Minute
	group, warming := errgroup.WithContext(ctx)
	for name, cl := range map[string]*cluster{"relayed": c.relayed, "stock": c.stock} {
		group.Go(func() error {
			_, err := cl.produceSteadily(warming, moderateLoad, warm, func(ctx context.Context) error {
				return cl.commitOffsets(ctx, new([]float64))
			})
			if err != nil {
				return fmt.Errorf("warm-up of the %s cluster: %w", name, err)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return c, nil
}

func startCluster(ctx context.Context, dir string, stock bool) (*cluster, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	c := &cluster{bucketLatencies: map[string][]float64{}}
	var err error
	c.bed, err = testbed.Start(ctx, testbed.Config{
		Dir: dir, Namespaces: true, Delay: zoneDelay, AppendLatency: bucketPut, ReadLatency: bucketRead, Benchmark: true, Stock: stock,
		Observe: c.observe,
		Kafka:   kafka.Config{Heap: "1g", Properties: map[string]string{"log.retention.check.interval.ms": "5000"}},
		// A back-to-back producer reaches this size; a low-rate producer does not.
		Relay: map[string]string{"min_object_size": "4KiB"},
	})
	if err != nil {
		return nil, err
	}
	// The retained segments must fit in memory.
	small := map[string]string{"segment.bytes": "8388608", "retention.bytes": "8388608", "file.delete.delay.ms": "1000"}
	if !stock { // The load uses acks=all, which is relayed only on request. Stock Kafka rejects the key.
		small["remote.wal.storage.enable"] = "true"
	}
	err = c.bed.CreateTopic(ctx, steadyTopic, steadyPartitions, small)
	if err == nil {
		err = c.bed.CreateTopic(ctx, latencyTopic, 1, small)
	}
	if err != nil {
		c.bed.Close()
		return nil, err
	}
	return c, nil
}

func (c *clusterPair) close() {
	if c == nil {
		return
	}
	for _, cl := range []*cluster{c.relayed, c.stock} {
		if cl != nil {
			cl.bed.Close()
		}
	}
	_ = os.RemoveAll(c.dir)
}

// produceSteadily produces for d while the optional function runs, and returns the acknowledgements.
func (c *cluster) produceSteadily(ctx context.Context, l steadyLoad, d time.Duration,
	concurrently func(context.Context) error,
) ([]load.Ack, error) {
	s, err := load.StartSteady(load.SteadyConfig{
		Client: c.bed.Client(), Topic: steadyTopic, Partitions: steadyPartitions, Producers: 12,
		Rate: l.rate / float64(l.bytes), Bytes: l.bytes,
	})
	if err != nil {
		return nil, err
	}
	defer s.Close()
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	if concurrently != nil {
		if err := concurrently(ctx); err != nil && ctx.Err() == nil {
			return nil, err
		}
	}
	<-ctx.Done()
	if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return nil, ctx.Err()
	}
	return s.Acks(time.Time{}), nil
}

// produceSequentially produces one block with one record in flight, and returns the p50 and p99 latency in ms.
func (c *cluster) produceSequentially(ctx context.Context, topic string, rate float64, bytes int) ([]float64, error) {
	s, err := load.StartSteady(load.SteadyConfig{
		Client: c.bed.Client(), Topic: topic, Partitions: 1, Rate: rate, Bytes: bytes,
	})
	if err != nil {
		return nil, err
	}
	defer s.Close()
	const rampUp = time.Second // for the daemons' rate estimate
	if err := await.Sleep(ctx, rampUp+followersBlock); err != nil {
		return nil, err
	}
	var times []float64
	for _, ack := range s.Acks(time.Now().Add(-followersBlock)) {
		times = append(times, millis(ack.Latency))
	}
	if len(times) == 0 {
		return nil, fmt.Errorf("no record was acknowledged in %v", followersBlock)
	}
	return []float64{median(times), quantile(times, 0.99)}, nil
}

// followersAddedLatency measures the acks=all latency that the relay adds for a back-to-back producer, excluding the one
// bucket write and one read that each record waits for.
func followersAddedLatency(ctx context.Context, c *clusterPair) ([]Row, error) {
	c.relayed.takeBucketLatency()
	relayed, stock, err := interleaveMany(c.relayed, c.stock, func(cl *cluster) ([]float64, error) {
		return cl.produceSequentially(ctx, latencyTopic, 1e4, 4000)
	})
	if err != nil {
		return nil, err
	}
	injected := c.relayed.takeBucketLatency()
	return []Row{
		atMost("followers.acks_all_added_p50", "ms", relayed[0]-stock[0]-injected, 1),
		report("followers.acks_all_added_p99", "ms", relayed[1]-stock[1]-injected),
	}, nil
}

// followersLowRate measures a producer whose volume is so low that its records are sent inline.
func followersLowRate(ctx context.Context, c *clusterPair) ([]Row, error) {
	relayed, stock, err := interleaveMany(c.relayed, c.stock, func(cl *cluster) ([]float64, error) {
		return cl.produceSequentially(ctx, latencyTopic, 20, 1000)
	})
	if err != nil {
		return nil, err
	}
	return []Row{compare("followers.acks_all_low_rate_p50", "ms", relayed[0], stock[0], "<=", 1.3)}, nil
}

// commitOffsets commits a group's offsets every 20 ms until it fails or ctx ends, and appends each latency to times.
func (c *cluster) commitOffsets(ctx context.Context, times *[]float64) error {
	offsets := kadm.Offsets{}
	for offset := int64(0); ; offset++ {
		if err := await.Sleep(ctx, 20*time.Millisecond); err != nil {
			return err
		}
		offsets.AddOffset(latencyTopic, 0, offset, -1)
		sent := time.Now()
		response, err := c.bed.Admin().CommitOffsets(ctx, "bench", offsets)
		if err = errors.Join(err, response.Error()); err != nil {
			return fmt.Errorf("commit an offset: %w", err)
		}
		*times = append(*times, millis(time.Since(sent)))
	}
}

// followersCommit measures offset commits under load. They wait for the replication of __consumer_offsets.
func followersCommit(ctx context.Context, c *clusterPair) ([]Row, error) {
	relayed, stock, err := interleave(c.relayed, c.stock, func(cl *cluster) (float64, error) {
		var times []float64
		_, err := cl.produceSteadily(ctx, moderateLoad, followersBlock, func(ctx context.Context) error {
			return cl.commitOffsets(ctx, &times)
		})
		return quantile(times, 0.99), err
	})
	return []Row{report("followers.group_commit_p99", "ms", relayed).withBaseline(stock)}, err
}

// startCPUMeter returns a function that reports the CPU seconds used since this call, in total and by the daemons.
func (c *cluster) startCPUMeter() func() (total, daemons float64, err error) {
	brokersBefore, daemonsBefore, startErr := c.bed.CPU()
	return func() (float64, float64, error) {
		brokerCPU, daemonCPU, err := c.bed.CPU()
		daemonCPU -= daemonsBefore
		return (brokerCPU - brokersBefore + daemonCPU).Seconds(), daemonCPU.Seconds(), errors.Join(startErr, err)
	}
}

func followersCPU(ctx context.Context, c *clusterPair, l steadyLoad, name string) ([]Row, error) {
	relayed, stock, err := interleaveMany(c.relayed, c.stock, func(cl *cluster) ([]float64, error) {
		readCPU := cl.startCPUMeter()
		acks, err := cl.produceSteadily(ctx, l, followersBlock, nil)
		total, daemons, cpuErr := readCPU()
		gb := float64(len(acks)*l.bytes) / 1e9
		return []float64{total / gb, daemons / gb}, errors.Join(err, cpuErr)
	})
	if err != nil {
		return nil, err
	}
	return []Row{
		compare(name, "CPU-s/GB", relayed[0], stock[0], "<=", 1.2),
		report(name+"_daemons", "CPU-s/GB", relayed[1]),
	}, nil
}

// followersIdle measures the CPU usage of both idle clusters concurrently.
func followersIdle(ctx context.Context, c *clusterPair) ([]Row, error) {
	var relayed, daemons, stock []float64
	for range blocksPerSide {
		readRelayed, readStock, start := c.relayed.startCPUMeter(), c.stock.startCPUMeter(), time.Now()
		err := await.Sleep(ctx, followersBlock)
		percent := 100 / time.Since(start).Seconds()
		s, _, stockErr := readStock()
		r, d, relayedErr := readRelayed()
		if err = errors.Join(err, stockErr, relayedErr); err != nil {
			return nil, err
		}
		relayed, daemons, stock = append(relayed, r*percent), append(daemons, d*percent), append(stock, s*percent)
	}
	return []Row{
		compare("followers.idle_cpu", "% of a core", median(relayed), median(stock), "<=", 1.1),
		report("followers.idle_cpu_daemons", "% of a core", median(daemons)),
	}, nil
}
