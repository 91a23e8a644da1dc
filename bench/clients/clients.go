// Package clients measures how enabling Walbridge affects Kafka clients with default settings, and the latency and
// cost of the relay. README.md defines the workloads and the results.
package clients

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

const (
	recordBytes   = 1000
	routingConfig = "remote.wal.storage.enable"
	// window is the duration of a bulk latency measurement, and of a throughput workload during the warm-up.
	window = 2 * time.Second
	// throughputWindow is the target duration of a throughput workload. It exceeds the 3 s after which automatic routing
	// could relay the workload's own topic.
	throughputWindow = 8 * time.Second
	roundTimeout     = 10 * time.Minute
)

var partitionCounts = []int{1, 3, 12}

// Kinds of workload. The result of throughput is in MB/s; the others return their median latency in milliseconds.
const (
	throughput        = "throughput"
	produce           = "produce"
	endToEnd          = "end-to-end"
	offsetCommit      = "offset-commit"
	transactionCommit = "transaction-commit"
)

// workload is count operations of one client, at rate operations per second if the kind is paced.
type workload struct {
	client, kind            string
	partitions, count, rate int
}

func (w workload) String() string { return fmt.Sprintf("%s %s %dp", w.client, w.kind, w.partitions) }

func (w workload) topic() string {
	if w.kind == throughput {
		return topicName("throughput", w.partitions)
	}
	return topicName("latency", w.partitions)
}

func topicName(prefix string, partitions int) string { return fmt.Sprintf("%s-%d", prefix, partitions) }

// driver runs one workload at a time with one client library.
type driver interface {
	run(context.Context, workload) (float64, error)
	close()
}

var libraries = []struct {
	name      string
	start     func(dir string, brokers []string) (driver, error)
	fixedRate int // records per second
}{{"java", startJava, 500}, {"librdkafka", startLibrdkafka, 200}, {"franz-go", startFranz, 200}}

// step is a set of workloads that run concurrently.
type step []workload

func (s step) String() string {
	if len(s) == 1 {
		return s[0].String()
	}
	return fmt.Sprintf("%s %dp", s[0].kind, s[0].partitions)
}

// plan returns the steps of a pair. Only commits run concurrently: the fixed-rate producers together saturate two cores, and
// the consumer of EndToEndLatency polls in a busy loop.
func plan() (paced, saturating []step) {
	for _, n := range partitionCounts {
		var offsets, transactions step
		for _, l := range libraries {
			paced = append(paced, step{{l.name, produce, n, l.fixedRate * 3 / 2, l.fixedRate}}) // 1.5 s
			offsets = append(offsets, workload{l.name, offsetCommit, n, 40, 40})
			transactions = append(transactions, workload{l.name, transactionCommit, n, 15, 10})
			saturating = append(saturating, step{{l.name, throughput, n, 5000, 0}}) // The warm-up calibrates the count.
		}
		paced = append(paced, step{{"java", endToEnd, n, 250, 0}}, offsets, transactions)
	}
	return paced, saturating
}

// benchmark is the state that all rounds share.
type benchmark struct {
	dir      string
	bed      *testbed.Testbed
	drivers  map[string]driver
	topicIDs map[string]kadm.TopicID
	results  Results
}

// startCluster starts a cluster with the relay disabled. The caller must call Close. Counting cross-AZ traffic adds a
// user-space proxy to every fetch.
func startCluster(ctx context.Context, buckets latency.Profile, countCrossAZ bool) (*benchmark, error) {
	dir, err := os.MkdirTemp(testbed.TmpfsDir(), "walbridge-bench-")
	if err != nil {
		return nil, err
	}
	bed, err := testbed.Start(ctx, testbed.Config{
		Dir: dir, Latency: buckets, Benchmark: true, NoProxies: !countCrossAZ,
		Kafka: kafka.Config{Heap: "1g", Properties: map[string]string{
			"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
			// Retention bounds the memory that the logs use.
			"log.segment.bytes": "16777216", "log.retention.bytes": "16777216", "log.segment.delete.delay.ms": "1000",
			"log.retention.check.interval.ms": "1000", "log.initial.task.delay.ms": "1000",
		}},
	})
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return &benchmark{dir: dir, bed: bed, drivers: map[string]driver{}, topicIDs: map[string]kadm.TopicID{}}, nil
}

// startDrivers first creates the internal topics, so that the coordinators run on broker 1. It does nothing if the
// drivers are running.
func (b *benchmark) startDrivers(ctx context.Context) error {
	for _, name := range []string{"__consumer_offsets", "__transaction_state"} {
		if err := b.createTopic(ctx, name, 1, map[string]string{"cleanup.policy": "compact"}); err != nil {
			return err
		}
	}
	for _, l := range libraries {
		if b.drivers[l.name] == nil {
			d, err := l.start(b.dir, b.bed.Cluster.Addresses())
			if err != nil {
				return err
			}
			b.drivers[l.name] = d
		}
	}
	return nil
}

func (b *benchmark) stopDrivers() {
	for _, d := range b.drivers {
		d.close()
	}
	clear(b.drivers)
}

// Close stops all processes and deletes their files.
func (b *benchmark) Close() {
	b.stopDrivers()
	b.bed.Close()
	_ = os.RemoveAll(b.dir)
}

// isRelayRound orders the rounds stock, Walbridge, Walbridge, stock, and so on, so that drift affects both equally.
func isRelayRound(i int) bool { return i%4 == 1 || i%4 == 2 }

// Run measures the given number of pairs after a warm-up.
func Run(ctx context.Context, pairs int) (Results, error) {
	b, err := startCluster(ctx, latency.Express, false)
	if err != nil {
		return nil, err
	}
	defer b.Close()
	if err := errors.Join(b.createTopics(ctx), b.startDrivers(ctx)); err != nil {
		return nil, err
	}
	c := &comparison{benchmark: b}
	c.paced, c.saturating = plan()
	for i := range pairs + 1 {
		name, start := fmt.Sprintf("pair %d of %d", i, pairs), time.Now()
		if i == 0 {
			name, err = "warm-up", c.warmUp(ctx, time.Duration(min(pairs-1, 3))*time.Minute)
		} else {
			err = c.measurePair(ctx, i)
		}
		if err = errors.Join(err, b.bed.ExitErr()); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		fmt.Fprintf(os.Stderr, "bench: clients: %s took %v\n", name, time.Since(start).Round(time.Second))
	}
	return b.results, nil
}

func (b *benchmark) createTopics(ctx context.Context) error {
	direct := map[string]string{routingConfig: "false"}
	configs := map[string]map[string]string{"throughput": nil, "latency": direct, "reroute": direct}
	for _, prefix := range slices.Sorted(maps.Keys(configs)) {
		for _, n := range partitionCounts {
			if err := b.createTopic(ctx, topicName(prefix, n), n, configs[prefix]); err != nil {
				return err
			}
		}
	}
	return nil
}

// createTopic creates an RF=3 topic whose partitions are all led by broker 1, unless it exists.
func (b *benchmark) createTopic(ctx context.Context, name string, partitions int, configs map[string]string) error {
	if _, ok := b.topicIDs[name]; ok {
		return nil
	}
	if err := b.bed.CreateTopicOn(ctx, name, configs, slices.Repeat([][]int32{{1, 2, 3}}, partitions)...); err != nil {
		return err
	}
	return await.Until(ctx, time.Minute, "the metadata of "+name+" has propagated", func(ctx context.Context) error {
		topics, err := b.bed.Admin().ListTopicsWithInternal(ctx, name)
		b.topicIDs[name] = topics[name].ID
		return errors.Join(err, topics[name].Err)
	})
}
