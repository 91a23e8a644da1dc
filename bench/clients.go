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
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/bench/clients"
)

const (
	// neighborRate is the bulk traffic next to the clients, in bytes per second.
	neighborRate = 5e6
	// throughputDuration is the duration of a throughput workload on stock Kafka.
	throughputDuration = 2 * time.Second
	stepTimeout        = 2 * time.Minute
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
	measurement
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
		drivers, err := clients.Start(t.tempDir(""), c.Cluster.Addresses())
		require.NoError(t, err)
		t.stopWith(drivers.Close)
		cc := clientCluster{c, drivers}
		m.warmUp(t, append(c.brokerPIDs(), drivers.JVM()), time.Minute, func() {
			t.scope(func(t *trial) {
				c.startBulk(t, neighborRate)
				for _, s := range slices.Concat(saturating, paced) {
					cc.runStep(t, s)
				}
			})
		})
		return cc
	}
	relay, stock := start(startWalbridge(t, m, walbridgeOptions{})), start(startStock(t, m))

	for _, s := range saturating {
		megabytes := stock.runStep(t, s)[0] * throughputDuration.Seconds()
		s[0].Count = int(megabytes * 1e6 / clients.RecordBytes)
	}
	rates := compareSteps(t, relay, stock, saturating, "MB/s")
	slices.SortFunc(rates, func(a, b Row) int { return cmp.Compare(a.Value/a.Baseline, b.Value/b.Baseline) })
	rows := worstAndMedianCase("clients.max_throughput", rates)

	m.deprioritizeCompilers(t)
	var added []Row
	for _, row := range compareSteps(t, relay, stock, paced, "ms") {
		row.Note = fmt.Sprintf("stock p50 %.1f ms; %s", row.Baseline, row.Note)
		added = append(added, row.minusBaseline())
	}
	slices.SortFunc(added, func(a, b Row) int { return cmp.Compare(b.Value, a.Value) })
	rows = append(rows, worstAndMedianCase("clients.direct_added_p50", added)...)

	require.NoError(t, relay.Relay(t.ctx, false))

	// A fetcher with many partitions requests the high watermark less often, so the latency is measured with few topics.
	for _, n := range partitionCounts {
		relay.deleteTopics(t, latencyTopic(n), throughputTopic(n))
	}
	rows = append(rows, relay.selectorLatency(t))
	rows = append(rows, relay.selectorCPU(t))
	return m.labelWarmUp(rows)
}

// worstAndMedianCase selects two of the workloads' rows, which must be sorted with the worst first. Each note names the workload.
func worstAndMedianCase(name string, workloads []Row) []Row {
	rename := func(row Row, name string) Row {
		row.Note = row.Name + "; " + row.Note
		row.Name = name
		return row
	}
	middle := (len(workloads) - 1) / 2
	return []Row{rename(workloads[0], name), rename(workloads[middle], name+"/median-case")}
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
		share := meanOf(ours, func(r stepResult) float64 { return viaStore(bulkTopic)(r.measurement) })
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
		r.measurement = c.observe(t, []*producer{bulk}, func() { r.values = c.runStep(t, s) })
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
