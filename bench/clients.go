package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/bench/clients"
)

const (
	// neighborRate is the bulk traffic next to the clients, in bytes per second.
	neighborRate = 5e6
	// throughputWindow is the duration of a throughput workload on stock Kafka.
	throughputWindow = 2 * time.Second
	stepTimeout      = 2 * time.Minute
	// smallTopic is the direct topic of the small requests.
	smallTopic = "small"
)

var partitionCounts = []int{1, 12}

// step is a set of workloads that run concurrently.
type step []clients.Workload

// clientCluster is a cluster with a driver for each client library.
type clientCluster struct {
	*cluster
	drivers *clients.Drivers
}

// stepResult holds the result of each workload of a step.
type stepResult struct {
	window
	values []float64
}

// clientsGroup measures how the agent, the selector and the relay affect clients of direct topics. All rows share two
// clusters, because the warm-up takes longer than most measurements.
func clientsGroup(t *trial) []Row {
	m := &machine{jvmOptions: []string{clients.OnlyC1}}
	paced, saturating := planSteps()
	start := func(c *cluster) clientCluster {
		// The coordinators run on the leader of these topics.
		c.createTopic(t, "__consumer_offsets", 1, map[string]string{"cleanup.policy": "compact"})
		c.createTopic(t, "__transaction_state", 1, map[string]string{"cleanup.policy": "compact"})
		for _, n := range partitionCounts {
			c.createTopic(t, latencyTopic(n), n, nil)
			c.createTopic(t, throughputTopic(n), n, nil)
		}
		c.createTopic(t, smallTopic, bulkPartitions, nil)
		drivers, err := clients.Start(t.tempDir(""), c.Cluster.Addresses())
		require.NoError(t, err)
		t.stopWith(drivers.Close)
		cc := clientCluster{c, drivers}
		m.warmUp(t, append(c.brokerPIDs(), drivers.JVM()), time.Minute, func() {
			c.runSmallRequests(t)
			t.scope(func(t *trial) {
				c.startBulk(t, neighborRate)
				for _, s := range slices.Concat(saturating, paced) {
					cc.runStep(t, s)
				}
			})
		})
		return cc
	}
	relay, stock := start(startWalbridge(t, m, false)), start(startStock(t, m))

	for _, s := range saturating {
		megabytes := stock.runStep(t, s)[0] * throughputWindow.Seconds()
		s[0].Count = int(megabytes * 1e6 / clients.RecordBytes)
	}
	rates := compareSteps(t, relay, stock, saturating, "MB/s")
	lowest := slices.MinFunc(rates, func(a, b Row) int { return cmp.Compare(a.Value/a.Baseline, b.Value/b.Baseline) })
	lowest.Name, lowest.Note = "clients.max_throughput", lowest.Name+"; "+lowest.Note

	rows := append([]Row{lowest}, smallRequestRows(t, relay.cluster, stock.cluster)...)

	m.deprioritizeCompilers(t)
	added := compareSteps(t, relay, stock, paced, "ms")
	slowest := slices.MaxFunc(added, func(a, b Row) int { return cmp.Compare(a.Value-a.Baseline, b.Value-b.Baseline) })
	slowest.Note = fmt.Sprintf("%s, stock p50 %.1f ms; %s", slowest.Name, slowest.Baseline, slowest.Note)
	slowest.Name = "clients.direct_added_p50"
	rows = append(rows, slowest.minusBaseline())

	require.NoError(t, relay.Relay(t.ctx, false))
	rows = append(rows, accountingCPU(t, relay.cluster, stock.cluster))

	// A fetcher with many partitions requests the high watermark less often, so the latency is measured with few topics.
	relay.deleteTopics(t, smallTopic)
	for _, n := range partitionCounts {
		relay.deleteTopics(t, latencyTopic(n), throughputTopic(n))
	}
	rows = append(rows, relay.selectorLatency(t))
	rows = append(rows, relay.selectorCPU(t))
	return m.labelWarmUp(rows)
}

// smallRequestRows compares the throughput of small requests to a direct topic. The row with the relay disabled shows how
// much of a loss is due to the rest of the agent.
//
// No topic is selected meanwhile. Relayed partitions leave the direct fetchers, which would make each fetch cheaper than on
// the stock cluster.
func smallRequestRows(t *trial, relay, stock *cluster) []Row {
	relay.selectTopics(t, "no-such-topic")
	defer relay.selectTopics(t, relayedTopics)
	require.NoError(t, relay.AwaitDirect(t.ctx))
	enabled := func() window {
		require.NoError(t, relay.SetRelay(t.ctx, true))
		return relay.runSmallRequests(t)
	}
	disabled := func() window {
		require.NoError(t, relay.SetRelay(t.ctx, false))
		return relay.runSmallRequests(t)
	}
	onStock := func() window { return stock.runSmallRequests(t) }
	windows := alternate(7, []func() window{enabled, onStock, disabled}, func(run func() window) window { return run() })
	requestRate := func(w window) float64 { return float64(len(w.acks[smallTopic].latencies)) / w.seconds }
	return []Row{
		compareWindows("clients.small_requests", "requests/s", windows[0], windows[1], requestRate),
		compareWindows("clients.small_requests/relay-disabled", "requests/s", windows[2], windows[1], requestRate),
	}
}

// runSmallRequests sends single records of 1 KB with acks=all as fast as possible, to a topic with one consumer.
func (c *cluster) runSmallRequests(t *trial) (w window) {
	t.scope(func(t *trial) {
		c.startConsumer(t, smallTopic)
		p := c.startProducer(t, &producer{topic: smallTopic, partitions: bulkPartitions, batch: recordBatch(1), acksMode: kgo.AllISRAcks()})
		t.sleep(time.Second / 2)
		w = c.observe(t, []*producer{p}, func() { t.sleep(throughputWindow) })
	})
	return w
}

// startConsumer reads and discards the new records of the topics until the trial ends.
func (c *cluster) startConsumer(t *trial, topics ...string) {
	client, err := kgo.NewClient(append(c.Client(), kgo.ConsumeTopics(topics...), kgo.ConsumeStartOffset(kgo.NewOffset().AtEnd()))...)
	require.NoError(t, err)
	t.stopWith(client.Close)
	t.background(func(running context.Context) error {
		for running.Err() == nil {
			client.PollFetches(running)
		}
		return nil
	})
}

// accountingCPU compares the CPU time per produced GB of brokers whose relay is disabled with that of stock brokers.
func accountingCPU(t *trial, counting, stock *cluster) (row Row) {
	t.scope(func(t *trial) {
		counting.startConsumer(t, bulkTopic, probeTopic)
		stock.startConsumer(t, bulkTopic, probeTopic)
		ours, theirs := interleave(3, counting, stock, func(c *cluster) window { return c.runLoad(t, relayRate, 1, 4*time.Second) })
		perGB := func(w window) float64 { return w.brokerCPU.Seconds() / (w.rate() * w.seconds) * 1e9 }
		row = compareWindows("clients.accounting_cpu", "CPU-s/GB", ours, theirs, perGB)
		row.Note = "with one consumer"
	})
	return row
}

func latencyTopic(partitions int) string    { return fmt.Sprintf("latency-%d", partitions) }
func throughputTopic(partitions int) string { return fmt.Sprintf("throughput-%d", partitions) }

// planSteps returns the latency steps, which take 2 s each, and the throughput steps.
func planSteps() (paced, saturating []step) {
	for _, n := range partitionCounts {
		var produces, offsets, transactions step
		for _, library := range clients.Libraries {
			workload := func(kind clients.Kind, topic string, count, rate int) clients.Workload {
				return clients.Workload{Library: library, Kind: kind, Topic: topic, Partitions: n, Count: count, Rate: rate}
			}
			produces = append(produces, workload(clients.Produce, latencyTopic(n), 40, 20))
			offsets = append(offsets, workload(clients.OffsetCommit, latencyTopic(n), 20, 10))
			transactions = append(transactions, workload(clients.TransactionCommit, latencyTopic(n), 8, 4))
			saturating = append(saturating, step{workload(clients.Throughput, throughputTopic(n), 10_000, 0)})
		}
		paced = append(paced, produces, offsets, transactions)
	}
	return paced, saturating
}

// compareSteps returns a row for each workload, and prints them. The two sides of a step are adjacent, because the speed
// of a shared host drifts within a minute.
func compareSteps(t *trial, relay, stock clientCluster, steps []step, unit string) (rows []Row) {
	for _, s := range steps {
		ours, theirs := interleave(3, relay, stock, func(c clientCluster) stepResult { return c.measureStep(t, s) })
		share := meanOf(ours, func(r stepResult) float64 { return viaStore(bulkTopic)(r.window) })
		for i, w := range s {
			value := func(r stepResult) float64 { return r.values[i] }
			row := medianRow(w.String(), unit, valuesOf(ours, value), valuesOf(theirs, value))
			row.Busy = meanOf(ours, stepResult.busyShare)
			row.Note = fmt.Sprintf("bulk %.3f via store", share)
			rows = append(rows, row)
		}
		logf("measured %v", s)
	}
	require.NoError(t, writeTable(os.Stderr, rows))
	return rows
}

// measureStep runs a step next to bulk traffic. On the Walbridge cluster, that traffic starts on the relay, also if the
// previous step has caused a fallback.
func (c clientCluster) measureStep(t *trial, s step) (r stepResult) {
	if !c.isStock {
		c.enableRelay(t)
	}
	t.scope(func(t *trial) {
		bulk := c.startBulk(t, neighborRate)
		t.sleep(time.Second / 2)
		r.window = c.observe(t, []*producer{bulk}, func() { r.values = c.runStep(t, s) })
	})
	assert.Positive(t, r.rate(), "%v: the bulk rate", s)
	return r
}

func (c clientCluster) runStep(t *trial, s step) []float64 {
	ctx, cancel := context.WithTimeout(t.ctx, stepTimeout)
	defer cancel()
	values := make([]float64, len(s))
	var group errgroup.Group
	for i, w := range s {
		group.Go(func() (err error) {
			values[i], err = c.drivers.Run(ctx, w)
			return err
		})
	}
	require.NoError(t, group.Wait(), "%v cluster", c)
	return values
}
