package main

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/gcs"
	"github.com/walbridge/walbridge/backends/gcs/gcstest"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/bench/clients"
	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/server/cost"
)

const (
	// Topics with syncPrefix have the synchronous backup, and those with plainPrefix have no backup.
	syncPrefix, plainPrefix = "sync-", "plain-"
	backupPartitions        = 12
	// javaProducerRate is the records per second of the default Java producer.
	javaProducerRate = 200
)

// layout is the replicas of every partition of a topic. Broker 1 leads them.
type layout struct {
	name     string
	replicas []int32
}

var rf1, rf3 = layout{"rf1", []int32{1}}, layout{"rf3", []int32{1, 2, 3}}

// headlineNames has the short names of the rows that have targets.
var headlineNames = strings.NewReplacer(
	"sync_ack_p50/rapid/rf3", "sync_ack_p50", "sync_ack_p99/rapid/rf3", "sync_ack_p99",
	"default_producer_p50/express/rf1", "default_producer_p50", "default_producer_p99/express/rf1", "default_producer_p99",
	"writes_per_second/express/rf1", "writes_per_second",
)

// backupGroup measures the latency and the price of the synchronous backup. Its times are real, and the buckets' assumed latency
// is their largest part.
//
// The daemon always pre-warms the writers of GCS Rapid. To measure it without them, the fake presents buckets with the same
// latencies as regional ones, in which the daemon must create and finalize an object for each write. S3 has no open writers.
func backupGroup(t *trial) (rows []Row) {
	add := func(measure func(*trial) []Row) { t.scope(func(t *trial) { rows = append(rows, measure(t)...) }) }
	add(func(t *trial) []Row { return ackRows(t, "express", testbed.Config{Latency: latency.Express}) })
	add(func(t *trial) []Row { return ackRows(t, "rapid", startRapid(t, gcs.Zonal)) })
	add(func(t *trial) []Row { return ackRows(t, "rapid-not-pre-warmed", startRapid(t, gcs.Regional)) })
	for _, interval := range []string{"10ms", "25ms", "100ms", "250ms"} {
		add(func(t *trial) []Row { return priceRows(t, interval) })
	}
	add(replayRows)
	for i := range rows {
		rows[i].Name = headlineNames.Replace(rows[i].Name)
	}
	return rows
}

// ackRows measures a default Java producer, and then a quiet producer, on three brokers.
func ackRows(t *trial, model string, cfg testbed.Config) (rows []Row) {
	layouts := []layout{rf1, rf3}
	bed := startBackup(t, cfg, layouts...)
	for _, l := range layouts {
		w := observeBackup(t, bed, javaProducer(t, bed, syncPrefix+l.name))
		suffix := "/" + model + "/" + l.name
		rows = append(rows, percentileRows("backup.default_producer", suffix, w.latencies, nil, w.busy)...)
		rows = append(rows, Row{Name: "backup.writes_per_second" + suffix, Unit: "writes/s", Value: w.writesPerSecond, Busy: w.busy})
	}
	busy := new(machine).measureBusy(t)
	quiet := quietLatencies(t, bed, layouts)
	for _, l := range layouts {
		suffix := "/" + model + "/" + l.name
		rows = append(rows, percentileRows("backup.sync_ack", suffix, quiet[syncPrefix+l.name], quiet[plainPrefix+l.name], busy())...)
	}
	return rows
}

// priceRows measures one value of combine.linger, with RF=1 on S3 Express.
func priceRows(t *trial, interval string) (rows []Row) {
	const topic = syncPrefix + "rf1"
	bed := startBackup(t, testbed.Config{
		Zones: 1, BucketOnlyZones: 2, Latency: latency.Express, DaemonYAML: "combine: {linger: " + interval + "}\n",
	}, rf1)
	measure := func(rate string, cfg load.SteadyConfig) {
		w := observeBackup(t, bed, cfg)
		suffix := "/" + interval + "/" + rate
		rows = append(rows, percentileRows("backup.interval_ack", suffix, w.latencies, nil, w.busy)...)
		rows = append(rows, Row{
			Name: "backup.dollars_per_month" + suffix, Unit: "$", Value: w.dollarsPerMonth, Busy: w.busy,
			Note: fmt.Sprintf("%.1f writes/s, %.2f MB/s acknowledged; without storage", w.writesPerSecond, w.bytesPerSecond/1e6),
		})
	}
	measure("0.2MBps", javaProducer(t, bed, topic))
	measure("10MBps", load.SteadyConfig{Topic: topic, Producers: 16, Rate: 200, Bytes: 50_000})
	return rows
}

func percentileRows(name, suffix string, ours, theirs []float64, busy float64) (rows []Row) {
	for _, percentile := range []float64{50, 99} {
		rows = append(rows, Row{
			Name: fmt.Sprintf("%s_p%.0f%s", name, percentile, suffix), Unit: "ms", Busy: busy,
			Value: quantile(ours, percentile/100), Baseline: quantile(theirs, percentile/100), Note: fmt.Sprintf("%d records", len(ours)),
		})
	}
	return rows
}

// quietLatencies sends one record of 100 bytes per second to each topic, in turn. It returns the latencies by topic, in ms.
func quietLatencies(t *trial, bed *testbed.Testbed, layouts []layout) map[string][]float64 {
	var topics []string
	for _, l := range layouts {
		topics = append(topics, syncPrefix+l.name, plainPrefix+l.name)
	}
	client, err := kgo.NewClient(append(bed.Client(), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	require.NoError(t, err)
	t.stopWith(client.Close)
	produce := func(topic string) time.Duration {
		start := time.Now()
		require.NoError(t, client.ProduceSync(t.ctx, &kgo.Record{Topic: topic, Value: make([]byte, 100)}).FirstErr())
		return time.Since(start)
	}
	for _, topic := range topics {
		produce(topic) // The client connects, and fetches the topic's metadata.
	}
	rounds := 30
	if quick {
		rounds = 3
	}
	latencies := map[string][]float64{}
	var took time.Duration
	for _, topic := range slices.Repeat(topics, rounds) {
		t.sleep(time.Second/time.Duration(len(topics)) - took)
		took = produce(topic)
		latencies[topic] = append(latencies[topic], millis(took))
	}
	return latencies
}

// javaProducer returns a load of javaProducerRate records per second, which a Java producer with default settings sends.
func javaProducer(t *trial, bed *testbed.Testbed, topic string) load.SteadyConfig {
	libs, libsErr := artifact.KafkaLibs(kafka.Newest)
	root, rootErr := artifact.Root()
	require.NoError(t, errors.Join(libsErr, rootErr))
	program := &process.Spec{Name: topic, Log: filepath.Join(t.tempDir(""), "producer.log"), Path: "java", Args: []string{
		"-Xmx128m", clients.OnlyC1, "-cp", filepath.Join(libs, "*"), filepath.Join(root, "integration/relay/testdata/Produce.java"),
		strings.Join(bed.Cluster.Addresses(), ","), topic,
	}}
	return load.SteadyConfig{Topic: topic, Rate: javaProducerRate, Bytes: clients.RecordBytes, Program: program}
}

// backupMeasurement is one measurement of a steady load on broker 1.
type backupMeasurement struct {
	// latencies are in ms.
	latencies                       []float64
	writesPerSecond, bytesPerSecond float64
	// dollarsPerMonth prices the requests and bytes of the fake S3 buckets.
	dollarsPerMonth float64
	busy            float64
}

// observeBackup warms up with a load whose records arrive at random times, and then measures it.
func observeBackup(t *trial, bed *testbed.Testbed, cfg load.SteadyConfig) (w backupMeasurement) {
	const warmUpSeconds, duration = 6, 8 * time.Second
	cfg.Client, cfg.Partitions = bed.Client(), backupPartitions
	cfg.Poisson, cfg.Scatter, cfg.Pipelined = true, true, true
	producer, err := load.StartSteady(cfg)
	require.NoError(t, err)
	defer producer.Close()
	require.NoError(t, producer.AwaitProgress(t.ctx, int(warmUpSeconds*cfg.Rate)))

	frames := func() float64 {
		status, statusErr := bed.Zones[0].Status(t.ctx)
		require.NoError(t, statusErr)
		return float64(status.GetFramesWritten())
	}
	prices := cost.Storage{Class: cost.Zonal}.AssumedPrices()
	busy, start := new(machine).measureBusy(t), time.Now()
	framesBefore, dollarsBefore := frames(), prices.Dollars(bucketUsage(bed.Buckets))
	t.sleep(duration)
	seconds := time.Since(start).Seconds()
	w.writesPerSecond = (frames() - framesBefore) / seconds
	w.dollarsPerMonth = (prices.Dollars(bucketUsage(bed.Buckets)) - dollarsBefore) / seconds * cost.Month.Seconds()
	w.bytesPerSecond = float64(len(producer.Acks(start))*cfg.Bytes) / seconds
	w.busy = busy()
	require.NoError(t, errors.Join(producer.Stop(t.ctx), producer.Err()))
	for _, ack := range producer.Acks(start) {
		w.latencies = append(w.latencies, millis(ack.Latency))
	}
	return w
}

// bucketUsage returns the requests and bytes that fake S3 buckets have served.
func bucketUsage(buckets []*s3test.Server) (usage cost.Usage) {
	for _, b := range buckets {
		usage[cost.Writes] += float64(b.Calls(s3test.PutObject))
		usage[cost.Reads] += float64(b.Calls(s3test.GetObject) + b.Calls(s3test.HeadObject))
		usage[cost.Written] += float64(b.Bytes(s3test.PutObject))
		usage[cost.Read] += float64(b.Bytes(s3test.GetObject))
	}
	return usage
}

// startRapid starts three fake GCS buckets with the latencies of Rapid, and returns a configuration that uses them.
func startRapid(t *trial, mode gcs.Mode) testbed.Config {
	buckets := []string{"zone-a", "zone-b", "zone-c"}
	options := gcstest.Options{Latency: gcstest.Rapid, Zonal: buckets}
	options.Latency.Finalize = 40 * time.Millisecond // As in serveGCS. Only a write without a pre-warmed writer waits for it.
	if mode == gcs.Regional {
		options.Zonal, options.Regional = nil, buckets
	}
	server, err := gcstest.Start(options)
	require.NoError(t, err)
	t.stopWith(server.Stop)
	urls := map[string]string{}
	for _, bucket := range buckets {
		urls[bucket] = fmt.Sprintf("gs://%s?mode=%s", bucket, mode)
	}
	return testbed.Config{Buckets: urls, Env: []string{"STORAGE_EMULATOR_HOST_GRPC=" + server.Address()}}
}

// startBackup starts a cluster with a synchronous and a plain topic for each layout.
func startBackup(t *trial, cfg testbed.Config, layouts ...layout) *testbed.Testbed {
	cfg.Dir = t.tempDir(testbed.TmpfsDir())
	cfg.NoProxies, cfg.Benchmark = true, true
	cfg.Upload = syncPrefix + ".*"
	properties := map[string]string{"walbridge.backup.sync.topics": cfg.Upload}
	maps.Copy(properties, cfg.Kafka.Properties)
	cfg.Kafka = kafka.Config{Options: []string{clients.OnlyC1}, Properties: properties}
	bed, err := testbed.Start(t.ctx, cfg)
	require.NoError(t, err)
	t.stopWith(bed.Close)
	t.cleanup(bed.ExitErr)
	for _, l := range layouts {
		for _, prefix := range []string{syncPrefix, plainPrefix} {
			require.NoError(t, bed.CreateTopicOn(t.ctx, prefix+l.name, nil, slices.Repeat([][]int32{l.replicas}, backupPartitions)...))
		}
	}
	return bed
}
