package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/bench/clients"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

const (
	// Broker 1 leads all partitions. Three fifths of the topics have a follower on broker 2, which is also the controller.
	idlePartitionsPerTopic = 8
	idleTopicPattern       = "idle-.*"
	// idleDuration is a multiple of the periods of the agent and the daemon, except those of a minute.
	idleDuration = 20 * time.Second
	idleTimeout  = 5 * time.Minute

	relayKey, relayTopicsKey       = "remote.log.wal.storage.system.enable", "walbridge.relay.topics"
	selectorKey, selectorTopicsKey = "walbridge.selector.enable", "walbridge.selector.topics"
	backupKey, syncBackupKey       = "walbridge.backup.topics", "walbridge.backup.sync.topics"
)

// idleBed is a leader of many partitions without traffic, and a follower.
type idleBed struct {
	*testbed.Testbed
	isStock bool
	topics  []string
}

// idleUse is the CPU use of an idle cluster's leader and of its daemon, in % of a core.
type idleUse struct{ broker, daemon float64 }

// scaleIdlePart compares an idle leader of 10,000 partitions with stock Kafka. Both clusters run at once, so that they share the machine's
// disturbances.
func scaleIdlePart(t *trial) (rows []Row) {
	topics := 1250
	if quick {
		topics = 125
	}
	stock, ours := startIdle(t, topics, true), startIdle(t, topics, false)
	measure := func(name string, settings map[string]string) Row {
		ours.configure(t, settings)
		busy, stockUse, ourUse := new(machine).measureBusy(t), stock.measureUse(t), ours.measureUse(t)
		t.sleep(idleDuration)
		theirs, used := stockUse(), ourUse()
		row := Row{
			Name: name, Unit: "times stock", Value: used.broker / theirs.broker, Baseline: 1, Busy: busy(),
			Note: fmt.Sprintf("%d partitions; %% of a core: broker %.1f, stock %.1f, daemon %.1f",
				topics*idlePartitionsPerTopic, used.broker, theirs.broker, used.daemon),
		}
		logf("%s: %.3g; %s", row.Name, row.Value, row.Note)
		return row
	}
	all := func(list string) map[string]string {
		return map[string]string{backupKey: list, relayKey: "true", relayTopicsKey: list, selectorKey: "true", selectorTopicsKey: list}
	}
	rows = append(rows,
		measure("scale.idle_cpu_ratio/selector", map[string]string{selectorKey: "true"}),
		measure("scale.idle_cpu_ratio/relay", map[string]string{relayKey: "true", relayTopicsKey: idleTopicPattern}),
		measure("scale.idle_cpu_ratio/backup", map[string]string{backupKey: idleTopicPattern}),
		measure("scale.idle_cpu_ratio/sync_backup", map[string]string{syncBackupKey: idleTopicPattern}))

	short := measure("scale.idle_cpu_ratio", all(idleTopicPattern))
	long := measure("scale.topic_list_cpu_ratio", all(otherTopics(1000)+","+idleTopicPattern))
	long.Unit, long.Value = "times one pattern", long.Value/short.Value
	long.Note = "1,000 more names in three lists; " + long.Note
	ours.configure(t, all(idleTopicPattern))
	return append(rows, short, long, restartRow(t, ours, stock))
}

// otherTopics returns a list of names that no topic has.
func otherTopics(count int) string {
	names := make([]string, count)
	for i := range names {
		names[i] = fmt.Sprintf("idle.other.%d", i)
	}
	return strings.Join(names, ",")
}

// startIdle starts a cluster in which every partition without a follower has one record.
func startIdle(t *trial, topics int, isStock bool) *idleBed {
	// The live objects must fill less than a third of the heap. Otherwise the collector marks them again and again.
	bed, err := testbed.Start(t.ctx, testbed.Config{
		Dir: t.tempDir(testbed.TmpfsDir()), Zones: 2, BucketOnlyZones: 1, Stock: isStock, NoProxies: true, Benchmark: true,
		Kafka: kafka.Config{Heap: "3g", Options: []string{clients.OnlyC1}, Properties: map[string]string{"broker.session.timeout.ms": "30000"}},
	})
	require.NoError(t, err)
	t.stopWith(bed.Close)
	t.cleanup(bed.ExitErr)
	b := &idleBed{Testbed: bed, isStock: isStock}
	client, err := kgo.NewClient(append(bed.Client(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite())...)
	require.NoError(t, err)
	defer client.Close()

	// Each change of a partition makes Kafka check the follower's whole fetch. So the replicated topics come in one request, and stay empty.
	var records []*kgo.Record
	create := func(count int, replicas ...int32) {
		request := kmsg.NewPtrCreateTopicsRequest()
		request.TimeoutMillis = int32(idleTimeout.Milliseconds())
		for range count {
			topic := kmsg.CreateTopicsRequestTopic{Topic: fmt.Sprintf("idle-%d", len(b.topics)), NumPartitions: -1, ReplicationFactor: -1}
			for p := range int32(idlePartitionsPerTopic) {
				topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: replicas})
				if len(replicas) == 1 {
					records = append(records, &kgo.Record{Topic: topic.Topic, Partition: p, Value: []byte("record")})
				}
			}
			b.topics, request.Topics = append(b.topics, topic.Topic), append(request.Topics, topic)
		}
		_, err := request.RequestWith(t.ctx, client) // awaitServing detects a missing topic.
		require.NoError(t, err)
	}
	create(topics*2/5, 1)
	create(topics*3/5, 1, 2)
	b.awaitServing(t)
	require.NoError(t, client.ProduceSync(t.ctx, records...).FirstErr())
	return b
}

// awaitServing waits until every partition has a leader that responds.
func (b *idleBed) awaitServing(t *trial) {
	require.NoError(t, await.Until(t.ctx, idleTimeout, "all partitions are served", func(ctx context.Context) error {
		t.sleep(time.Second) // Each attempt costs the brokers CPU time.
		ends, err := b.Admin().ListEndOffsets(ctx, b.topics...)
		if err == nil && len(ends) < len(b.topics) {
			return fmt.Errorf("%d of %d topics", len(ends), len(b.topics))
		}
		return errors.Join(err, ends.Error())
	}))
}

// configure enables only the features of the settings, and waits until they have nothing left to do.
func (b *idleBed) configure(t *trial, settings map[string]string) {
	values := map[string]string{backupKey: "", syncBackupKey: "", relayKey: "false", selectorKey: "false"}
	maps.Copy(values, settings)
	var changes []kadm.AlterConfig
	for key, value := range values {
		changes = append(changes, kafka.Setting(key, value))
	}
	require.NoError(t, kafka.Configure(t.ctx, b.Admin(), changes))
	backedUp := 0
	if values[backupKey]+values[syncBackupKey] != "" {
		backedUp = len(b.topics) * idlePartitionsPerTopic
	}
	require.NoError(t, await.Until(t.ctx, idleTimeout, "the features are idle", func(ctx context.Context) error {
		t.sleep(5 * time.Second) // The agent applies the settings, and its JVM compiles the new paths.
		status, err := b.Zones[0].Status(ctx)
		report, fetchers := status.GetAgent().GetReport(), uint32(0)
		for _, peer := range status.GetRelay().GetPeers() {
			fetchers += peer.GetFetchers()
		}
		if int(report.GetPartitions()) != backedUp || len(report.GetUnrestorable()) > 0 || (fetchers > 0) != (values[relayKey] == "true") {
			return errors.Join(err, fmt.Errorf("%d uploads, %d relayed fetchers", report.GetPartitions(), fetchers))
		}
		return err
	}))
}

// measureUse returns a function that reports the CPU use since this call, without JIT compilation and concurrent marking. One cycle of
// that marking takes a third as much CPU time as the rest of a window, and hits only one of the clusters.
func (b *idleBed) measureUse(t *trial) func() idleUse {
	leader := b.Zones[0]
	read := func() (broker, daemon time.Duration) {
		if !b.isStock {
			daemon = cpuTimeOf(t, leader.Daemon.PID())
		}
		pid := leader.Broker.PID()
		return cpuTimeOf(t, pid) - compilerTime(t, pid) - threadTime(t, "G1 Conc", pid), daemon
	}
	start := time.Now()
	brokerBefore, daemonBefore := read()
	return func() idleUse {
		broker, daemon := read()
		percent := time.Since(start).Seconds() / 100
		return idleUse{broker: (broker - brokerBefore).Seconds() / percent, daemon: (daemon - daemonBefore).Seconds() / percent}
	}
}

func cpuTimeOf(t *trial, pid int) time.Duration {
	used, err := process.CPUTime(pid)
	require.NoError(t, err)
	return used
}

// restartRow compares the CPU time that both brokers take from their start until they serve all partitions. One cluster starts at a time.
func restartRow(t *trial, ours, stock *idleBed) Row {
	for _, b := range []*idleBed{ours, stock} {
		for _, z := range b.Zones { // The controller stops last.
			require.NoError(t, z.Broker.Stop(t.ctx))
		}
	}
	restart := func(b *idleBed) (cpu, elapsed float64) {
		start := time.Now()
		for _, z := range b.Zones {
			require.NoError(t, z.Broker.Launch())
		}
		b.awaitServing(t)
		for _, z := range b.Zones {
			cpu += cpuTimeOf(t, z.Broker.PID()).Seconds()
		}
		return cpu, time.Since(start).Seconds()
	}
	theirCPU, theirSeconds := restart(stock)
	busy := new(machine).measureBusy(t)
	cpu, seconds := restart(ours)
	return Row{
		Name: "scale.start_cpu_s", Unit: "CPU-s", Value: cpu, Baseline: theirCPU, Busy: busy(),
		Note: fmt.Sprintf("two brokers; they took %.0f s, and stock %.0f s", seconds, theirSeconds),
	}
}
