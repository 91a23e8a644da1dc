package main

import (
	"slices"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

// benchBroker is one of the two brokers that are compared.
type benchBroker struct {
	name    string
	cluster *kafka.Cluster
	broker  *kafka.Broker
	load    *brokerLoad
}

// brokerPair holds a stock broker, and one that uploads to a daemon with discarding buckets.
type brokerPair struct {
	wal, stock *benchBroker
	lag        *lagProbe
	rate       float64 // bytes per second
}

// Both brokers have these topics. The idle topic is selected for upload but receives no records.
const (
	loadTopic, loadPartitions = "load", 100
	idleTopic, idlePartitions = "idle", 1000
	probeTopic                = "probe"
)

func startBrokers(t *trial) *brokerPair {
	agent, err := upload.AgentOption()
	require.NoError(t, err)
	b := &brokerPair{stock: newBenchBroker(t, "stock"), wal: newBenchBroker(t, "wal", agent)}
	const appendLatency = 5 * time.Millisecond
	// A separate process, as in production, keeps the daemon's work from delaying the load generator.
	daemon := startDaemonProcess(t, daemonSettings{
		Cluster: b.wal.cluster.ID, Create: appendLatency, Append: appendLatency,
		Linger: 10 * time.Millisecond, Lags: true,
	})
	b.lag = newLagProbe(daemon.stdout)
	b.wal.broker.Properties = upload.Settings("unix://"+daemon.address, ".*")
	b.wal.start(t)
	b.stock.start(t)
	return b
}

// newBenchBroker formats a broker without starting it.
func newBenchBroker(t *trial, name string, options ...string) *benchBroker {
	c, err := kafka.New(t.ctx, kafka.Config{
		Dir: t.tempDir(testbed.TmpfsDir()), Heap: "1g",
		Options:    slices.Concat(kafka.BenchmarkOptions, options),
		Properties: map[string]string{"log.retention.check.interval.ms": "5000"},
	})
	require.NoError(t, err)
	return &benchBroker{name: name, cluster: c, broker: c.Brokers[0]}
}

// start starts the broker and creates the topics. The trial fails if the broker exits.
func (b *benchBroker) start(t *trial) {
	t.stopWith(b.cluster.Close)
	require.NoError(t, b.cluster.Start(t.ctx))
	t.cleanup(b.broker.ExitErr)
	admin := kadm.NewClient(newKafkaClient(t, b.broker))
	// The retained segments must fit in memory.
	small := map[string]*string{"segment.bytes": new("8388608"), "retention.bytes": new("8388608"),
		"file.delete.delay.ms": new("1000")}
	logAppendTime := map[string]*string{"message.timestamp.type": new("LogAppendTime")}
	ids := map[string]kadm.TopicID{}
	for _, topic := range []struct {
		name       string
		partitions int32
		configs    map[string]*string
	}{{idleTopic, idlePartitions, nil}, {loadTopic, loadPartitions, small}, {probeTopic, 1, logAppendTime}} {
		created, err := admin.CreateTopic(t.ctx, topic.partitions, 1, topic.configs, topic.name)
		require.NoError(t, err, "create topic %s on the %s broker", topic.name, b.name)
		ids[topic.name] = created.ID
	}
	b.load = newBrokerLoad(t, b.broker, ids)
}
