package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/testca"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/cost"
)

// All topics have RF=3, and broker 1 leads every partition. Only these two are selected for the relay.
const (
	bulkTopic, bulkPartitions = "bulk", 12
	probeTopic                = "probe"
	relayedTopics             = bulkTopic + "," + probeTopic
	crossAZFollowers          = 2
)

// cluster is three brokers in three zones, with logs in memory.
type cluster struct {
	*testbed.Testbed
	name    string
	machine *machine
	// isStock reports whether the brokers run without the agent and daemons.
	isStock  bool
	topicIDs map[string]kadm.TopicID
}

// startStock starts a cluster without Walbridge.
func startStock(t *trial, m *machine) *cluster {
	return startCluster(t, m, testbed.Config{Stock: true, NoProxies: true})
}

type walbridgeOptions struct {
	// countsCrossAZ adds a user-space proxy to every fetch.
	countsCrossAZ bool
	// latencyTarget, if set, is the daemons' relay.latency_target.
	latencyTarget string
}

// startWalbridge starts a cluster with the relay enabled, and fake S3 Express buckets over HTTPS.
func startWalbridge(t *trial, m *machine, options walbridgeOptions) *cluster {
	certificate := testca.New(t).Issue(t, "buckets", "127.0.0.1")
	cfg := testbed.Config{Latency: latency.Express, HTTPS: &certificate, NoProxies: !options.countsCrossAZ}
	if options.latencyTarget != "" {
		cfg.Relay = map[string]string{"latency_target": options.latencyTarget}
	}
	return startCluster(t, m, cfg)
}

func startCluster(t *trial, m *machine, cfg testbed.Config) *cluster {
	cfg.Dir, cfg.Benchmark = t.tempDir(testbed.TmpfsDir()), true
	cfg.Kafka = kafka.Config{Heap: "1g", Options: m.jvmOptions, Properties: map[string]string{
		"walbridge.relay.topics":       relayedTopics,
		"walbridge.subnets":            "10.0.0.0/8=zone-b,127.0.0.0/8=zone-a",
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
		// Retention bounds the memory that the logs use.
		"log.segment.bytes": "16777216", "log.retention.bytes": "16777216", "log.segment.delete.delay.ms": "1000",
		"log.retention.check.interval.ms": "5000", "log.initial.task.delay.ms": "1000",
	}}
	bed, err := testbed.Start(t.ctx, cfg)
	require.NoError(t, err)
	t.stopWith(bed.Close)
	t.cleanup(bed.ExitErr)
	c := &cluster{Testbed: bed, name: "stock", machine: m, isStock: cfg.Stock, topicIDs: map[string]kadm.TopicID{}}
	c.createTopic(t, bulkTopic, bulkPartitions, nil)
	c.createTopic(t, probeTopic, 1, nil)
	if !c.isStock {
		c.name = "Walbridge"
		c.enableRelay(t)
	}
	return c
}

func (c *cluster) String() string { return c.name }

// createTopic returns when the leader accepts records for all partitions.
func (c *cluster) createTopic(t *trial, name string, partitions int, configs map[string]string) {
	require.NoError(t, c.CreateTopicOn(t.ctx, name, configs, slices.Repeat([][]int32{{1, 2, 3}}, partitions)...))
	require.NoError(t, await.Until(t.ctx, time.Minute, "the metadata of "+name+" has propagated", func(ctx context.Context) error {
		topics, err := c.Admin().ListTopicsWithInternal(ctx, name)
		c.topicIDs[name] = topics[name].ID
		return errors.Join(err, topics[name].Err)
	}))
	require.NoError(t, await.Until(t.ctx, time.Minute, "the leader has created the logs of "+name, func(ctx context.Context) error {
		ends, err := c.Admin().ListEndOffsets(ctx, name)
		return errors.Join(err, ends.Error())
	}))
}

func (c *cluster) deleteTopics(t *trial, names ...string) {
	responses, err := c.Admin().DeleteTopics(t.ctx, names...)
	require.NoError(t, errors.Join(err, responses.Error()))
}

// enableRelay returns when both followers fetch through the relay.
func (c *cluster) enableRelay(t *trial) {
	require.NoError(t, c.SetRelay(t.ctx, true))
	const timeout = 90 * time.Second // It exceeds the longest cooldown.
	require.NoError(t, await.Until(t.ctx, timeout, "both followers use the relay", func(ctx context.Context) error {
		status, err := c.Zones[0].Status(ctx)
		relaying := 0
		for _, p := range status.GetRelay().GetPeers() {
			relaying += min(1, int(p.GetFetchers()))
		}
		if err == nil && relaying < crossAZFollowers {
			err = fmt.Errorf("peers: %v", status.GetRelay().GetPeers())
		}
		return err
	}))
}

// brokerPIDs returns the process ids of the brokers.
func (c *cluster) brokerPIDs() (pids []int) {
	for _, z := range c.Zones {
		pids = append(pids, z.Broker.PID())
	}
	return pids
}

// counters holds a cluster's cumulative counters, or their change over a measurement.
type counters struct {
	// brokerCPU excludes JIT compilation.
	brokerCPU, daemonCPU time.Duration
	usage                cost.Usage
	// stored holds the bytes that followers have received through the store, by topic.
	stored map[string]float64
	// allocations counts the daemons' heap allocations.
	allocations float64
}

func (c *cluster) readCounters(t *trial) counters {
	n := counters{brokerCPU: -compilerTime(t, c.brokerPIDs()...), usage: bucketUsage(c.Buckets), stored: map[string]float64{}}
	n.usage[cost.CrossZone] = float64(c.CrossAZBytes())
	cpuTime := func(pid int) time.Duration {
		used, err := process.CPUTime(pid)
		require.NoError(t, err)
		return used
	}
	for _, z := range c.Zones {
		if n.brokerCPU += cpuTime(z.Broker.PID()); !c.isStock {
			n.daemonCPU += cpuTime(z.Daemon.PID())
		}
	}
	if c.isStock {
		return n
	}
	for _, z := range c.Zones {
		allocations, err := z.Daemon.Metric(t.ctx, "go_memstats_mallocs_total")
		require.NoError(t, err)
		n.allocations += allocations
	}
	status, err := c.Zones[0].Daemon.Client().GetStatus(t.ctx, &walbridgev1.GetStatusRequest{Topics: true})
	require.NoError(t, err, "status of the leader's daemon")
	for _, topic := range status.GetRelay().GetTopics() {
		n.stored[topic.GetName()] = float64(topic.GetStoredBytes())
	}
	return n
}

// readThreads returns the counters of the daemons' threads, and of the agents' own threads.
func (c *cluster) readThreads(t *trial) threadCounts {
	counts := threadCounts{}
	if c.isStock {
		return counts
	}
	for _, z := range c.Zones {
		counts.read(t, z.Daemon.PID(), "")
		counts.read(t, z.Broker.PID(), agentThreadPrefix)
	}
	return counts
}

// measurement describes a cluster during one action.
type measurement struct {
	counters
	kernelCounts
	seconds, busy float64
	// acks holds the acknowledged traffic of the producers, by topic.
	acks map[string]acks
}

// observe measures the cluster and its producers while action runs.
func (c *cluster) observe(t *trial, producers []*producer, action func()) measurement {
	threadsBefore := c.readThreads(t)
	busy, before, start := c.machine.measureBusy(t), c.readCounters(t), time.Now()
	for _, p := range producers {
		p.take()
	}
	action()
	w := measurement{acks: map[string]acks{}, seconds: time.Since(start).Seconds()}
	for _, p := range producers {
		w.acks[p.topic] = p.take()
	}
	w.counters = c.readCounters(t)
	w.kernelCounts = c.readThreads(t).since(threadsBefore)
	w.allocations -= before.allocations
	w.busy, w.brokerCPU, w.daemonCPU = busy(), w.brokerCPU-before.brokerCPU, w.daemonCPU-before.daemonCPU
	for i := range w.usage {
		w.usage[i] -= before.usage[i]
	}
	for topic := range w.stored {
		w.stored[topic] -= before.stored[topic]
	}
	return w
}

func (w measurement) busyShare() float64 { return w.busy }

// compareMeasurements returns a row with the median and the spread of one quantity. theirs is empty if there is no baseline.
func compareMeasurements(name, unit string, ours, theirs []measurement, quantity func(measurement) float64) Row {
	row := medianRow(name, unit, valuesOf(ours, quantity), valuesOf(theirs, quantity))
	row.Busy = meanOf(ours, measurement.busyShare)
	return row
}

// cores returns the CPU use of the brokers and daemons.
func (w measurement) cores() float64 { return (w.brokerCPU + w.daemonCPU).Seconds() / w.seconds }

// rate returns the acknowledged bytes per second.
func (w measurement) rate() (rate float64) {
	for _, a := range w.acks {
		rate += a.bytes / w.seconds
	}
	return rate
}

// viaStore returns a function for the share of a topic's replicated bytes that used the store.
func viaStore(topic string) func(measurement) float64 {
	return func(w measurement) float64 { return w.stored[topic] / max(1, w.acks[topic].bytes*crossAZFollowers) }
}
