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

// What is between zones, and how long their buckets take. All of it is constant.
const (
	zoneDelay  = time.Millisecond
	bucketPut  = 5 * time.Millisecond
	bucketRead = 4 * time.Millisecond
)

const (
	steadyTopic, steadyPartitions = "steady", 99
	loneTopic                     = "lone"
	followersBlock                = 4 * time.Second
)

// steadyLoad is so many bytes a second in records of so many.
type steadyLoad struct {
	rate  float64
	bytes int
}

// calm is the load of a cluster that is neither idle nor busy: here each record becomes an object of its own. With busy they
// share them, as the budget of requests has it.
var (
	calm = steadyLoad{2e6, 16_000}
	busy = steadyLoad{20e6, 64_000}
)

// followersGroup compares a cluster whose followers replicate through the store with a stock one, both alive, the load on
// one at a time. Each has a broker in each of three zones.
func followersGroup(ctx context.Context) ([]Row, error) {
	var c *clusters
	defer func() { c.close() }()
	// on starts the clusters for the first part that is wanted.
	on := func(run func(context.Context, *clusters) ([]Row, error)) func(context.Context) ([]Row, error) {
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
	cpu := func(l steadyLoad, name string) part {
		return part{[]string{name, name + "_daemons"}, on(func(ctx context.Context, c *clusters) ([]Row, error) {
			return followersCPU(ctx, c, l, name)
		})}
	}
	return runParts(ctx,
		part{[]string{"followers.dollars_per_gb"}, followersDollars},
		part{[]string{"followers.acks_all_added_p50", "followers.acks_all_added_p99"}, on(followersAdded)},
		part{[]string{"followers.acks_all_low_rate_p50"}, on(followersLowRate)},
		part{[]string{"followers.group_commit_p99"}, on(followersCommit)},
		cpu(calm, "followers.cpu"),
		cpu(busy, "followers.cpu_busy"),
		part{[]string{"followers.idle_cpu", "followers.idle_cpu_daemons"}, on(followersIdle)},
	)
}

// clusters are the two that are compared.
type clusters struct {
	dir            string
	relayed, stock *cluster
}

type cluster struct {
	bed *testbed.Testbed

	mu    sync.Mutex
	store map[string][]float64 // how long the buckets took, by operation
}

func (c *cluster) observe(op string, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.store[op] = append(c.store[op], millis(took))
}

func startClusters(ctx context.Context) (_ *clusters, err error) {
	c := &clusters{}
	defer func() {
		if err != nil {
			c.close()
		}
	}()
	if c.dir, err = os.MkdirTemp(testbed.InMemory(), "walbridge-bench-"); err != nil {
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
	// Until their JVMs have compiled what the load uses.
	const warm = 2 * time.Minute
	group, warming := errgroup.WithContext(ctx)
	for name, cl := range map[string]*cluster{"relayed": c.relayed, "stock": c.stock} {
		group.Go(func() error {
			_, err := cl.steady(warming, calm, warm, func(ctx context.Context) error { return cl.commits(ctx, new([]float64)) })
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
	c := &cluster{store: map[string][]float64{}}
	var err error
	c.bed, err = testbed.Start(ctx, testbed.Config{
		Dir: dir, Namespaces: true, Delay: zoneDelay, Append: bucketPut, Read: bucketRead, Fast: true, Stock: stock,
		Observe: c.observe,
		Kafka:   kafka.Config{Heap: "1g", Properties: map[string]string{"log.retention.check.interval.ms": "5000"}},
		// A busy producer alone fills this, and a lone one that sends now and then does not.
		Relay: map[string]string{"min_object_size": "4KiB"},
	})
	if err != nil {
		return nil, err
	}
	// Together the segments that retention leaves fit into memory.
	small := map[string]string{"segment.bytes": "8388608", "retention.bytes": "8388608", "file.delete.delay.ms": "1000"}
	if !stock { // The load uses acks=all, which is relayed only on request. Stock Kafka rejects the key.
		small["remote.wal.storage.enable"] = "true"
	}
	err = c.bed.CreateTopic(ctx, steadyTopic, steadyPartitions, small)
	if err == nil {
		err = c.bed.CreateTopic(ctx, loneTopic, 1, small)
	}
	if err != nil {
		c.bed.Close()
		return nil, err
	}
	return c, nil
}

func (c *clusters) close() {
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

// steady has the load on the cluster for the time d, with beside beside it, and returns what was acknowledged.
func (c *cluster) steady(ctx context.Context, l steadyLoad, d time.Duration, beside func(context.Context) error) ([]load.Ack, error) {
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
	if beside != nil {
		if err := beside(ctx); err != nil && ctx.Err() == nil {
			return nil, err
		}
	}
	<-ctx.Done()
	if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return nil, ctx.Err()
	}
	return s.Acks(time.Time{}), nil
}

func (c *cluster) lone(ctx context.Context, rate float64, bytes int) ([]float64, error) {
	return c.oneByOne(ctx, loneTopic, rate, bytes)
}

// oneByOne has one producer send records one at a time for a block, as often as told, and returns how long each took.
func (c *cluster) oneByOne(ctx context.Context, topic string, rate float64, bytes int) ([]float64, error) {
	s, err := load.StartSteady(load.SteadyConfig{
		Client: c.bed.Client(), Topic: topic, Partitions: 1, Rate: rate, Bytes: bytes,
	})
	if err != nil {
		return nil, err
	}
	defer s.Close()
	const before = time.Second // until the daemons have seen the rate
	for _, d := range []time.Duration{before, followersBlock} {
		if err := await.Sleep(ctx, d); err != nil {
			return nil, err
		}
	}
	var times []float64
	for _, ack := range s.Acks(time.Now().Add(-followersBlock)) {
		times = append(times, millis(ack.Took))
	}
	if len(times) == 0 {
		return nil, fmt.Errorf("no record was acknowledged in %v", followersBlock)
	}
	return times, nil
}

// followersAdded measures a producer that sends its next record at once, so that each waits for one write and one read of
// the store, and for nothing else that is injected and that a stock cluster does not have.
func followersAdded(ctx context.Context, c *clusters) ([]Row, error) {
	var p50, p99 [2][]float64
	block := func(i int, cl *cluster) func() error {
		return func() error {
			times, err := cl.lone(ctx, 1e4, 4000)
			p50[i], p99[i] = append(p50[i], quantile(times, 0.5)), append(p99[i], quantile(times, 0.99))
			return err
		}
	}
	c.relayed.mu.Lock()
	clear(c.relayed.store)
	c.relayed.mu.Unlock()
	if err := interleave(minBlocks, block(0, c.relayed), block(1, c.stock)); err != nil {
		return nil, err
	}
	c.relayed.mu.Lock()
	defer c.relayed.mu.Unlock()
	injected := median(c.relayed.store[s3test.PutObject]) + median(c.relayed.store[s3test.GetObject])
	worst := median(p99[0]) - median(p99[1]) - injected
	return []Row{
		measure("followers.acks_all_added_p50", "ms", median(p50[0])-median(p50[1])-injected, 1),
		{Name: "followers.acks_all_added_p99", Unit: "ms", Value: worst, Want: "reported", OK: true},
	}, nil
}

// followersLowRate measures a producer that sends a record now and then: too little for the store.
func followersLowRate(ctx context.Context, c *clusters) ([]Row, error) {
	var p50 [2][]float64
	block := func(i int, cl *cluster) func() error {
		return func() error {
			times, err := cl.lone(ctx, 20, 1000)
			p50[i] = append(p50[i], quantile(times, 0.5))
			return err
		}
	}
	if err := interleave(minBlocks, block(0, c.relayed), block(1, c.stock)); err != nil {
		return nil, err
	}
	return []Row{compare("followers.acks_all_low_rate_p50", "ms", median(p50[0]), median(p50[1]), "<=", 1.3)}, nil
}

// commits commits offsets of a group, 50 times a second, until ctx ends, and adds how long each took.
func (c *cluster) commits(ctx context.Context, times *[]float64) error {
	offsets := kadm.Offsets{}
	for offset := int64(0); ; offset++ {
		if await.Sleep(ctx, 20*time.Millisecond) != nil {
			return nil
		}
		offsets.AddOffset(loneTopic, 0, offset, -1)
		sent := time.Now()
		response, err := c.bed.Admin().CommitOffsets(ctx, "bench", offsets)
		if err = errors.Join(err, response.Error()); err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("commit an offset: %w", err)
		}
		*times = append(*times, millis(time.Since(sent)))
	}
}

// followersCommit measures offset commits beside the steady load: the group coordinator's topic has followers, too.
func followersCommit(ctx context.Context, c *clusters) ([]Row, error) {
	var p99 [2][]float64
	block := func(i int, cl *cluster) func() error {
		return func() error {
			var times []float64
			_, err := cl.steady(ctx, calm, followersBlock, func(ctx context.Context) error { return cl.commits(ctx, &times) })
			p99[i] = append(p99[i], quantile(times, 0.99))
			return err
		}
	}
	if err := interleave(minBlocks, block(0, c.relayed), block(1, c.stock)); err != nil {
		return nil, err
	}
	return []Row{report("followers.group_commit_p99", "ms", median(p99[0]), median(p99[1]))}, nil
}

// usage measures what brokers and daemons of a cluster use while f runs, in seconds of CPU time.
type usage struct{ all, daemons []float64 }

func (u *usage) measure(c *cluster, f func() (per float64, err error)) error {
	brokersBefore, daemonsBefore, err := c.bed.CPU()
	if err != nil {
		return err
	}
	per, err := f()
	if err != nil {
		return err
	}
	brokers, daemons, err := c.bed.CPU()
	daemons -= daemonsBefore
	u.all = append(u.all, (brokers-brokersBefore+daemons).Seconds()/per)
	u.daemons = append(u.daemons, daemons.Seconds()/per)
	return err
}

// rows are that of both clusters, and the daemons' part.
func (u *usage) rows(name, unit string, stock *usage, most float64) []Row {
	return []Row{
		compare(name, unit, median(u.all), median(stock.all), "<=", most),
		{Name: name + "_daemons", Unit: unit, Value: median(u.daemons), Want: "reported", OK: true},
	}
}

// followersCPU measures what a steady load takes.
func followersCPU(ctx context.Context, c *clusters, l steadyLoad, name string) ([]Row, error) {
	var used [2]usage // for a GB
	block := func(i int, cl *cluster) func() error {
		return func() error {
			return used[i].measure(cl, func() (float64, error) {
				acks, err := cl.steady(ctx, l, followersBlock, nil)
				return float64(len(acks)*l.bytes) / 1e9, err
			})
		}
	}
	if err := interleave(minBlocks, block(0, c.relayed), block(1, c.stock)); err != nil {
		return nil, err
	}
	return used[0].rows(name, "CPU-s/GB", &used[1], 1.2), nil
}

// followersIdle measures what both take while nothing is produced.
func followersIdle(ctx context.Context, c *clusters) ([]Row, error) {
	var used [2]usage // for a hundredth of a second
	wait := func() (float64, error) {
		began := time.Now()
		err := await.Sleep(ctx, followersBlock)
		return time.Since(began).Seconds() / 100, err
	}
	for range minBlocks {
		err := used[0].measure(c.relayed, func() (per float64, err error) {
			err = used[1].measure(c.stock, func() (float64, error) {
				per, err = wait()
				return per, err
			})
			return per, err
		})
		if err != nil {
			return nil, err
		}
	}
	return used[0].rows("followers.idle_cpu", "% of a core", &used[1], 1.1), nil
}
