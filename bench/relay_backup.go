package main

import (
	"fmt"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/gcs"
	"github.com/walbridge/walbridge/backends/gcs/gcstest"
	"github.com/walbridge/walbridge/bench/clients"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// syncTopic has the synchronous backup, and plainTopic has no backup.
const syncTopic, plainTopic = "sync", "plain"

// backupRows measures how long a producer waits for the synchronous backup, with a fake of GCS Rapid.
//
// The daemon always pre-warms the writers of zonal buckets. To measure it without them, the fake presents buckets with the same
// latencies as regional ones, in which the daemon must create and finalize an object for each write.
func backupRows(t *trial) (rows []Row) {
	t.scope(func(t *trial) { rows = append(rows, syncAckRows(t, gcs.Zonal, "")...) })
	t.scope(func(t *trial) { rows = append(rows, syncAckRows(t, gcs.Regional, "/not-pre-warmed")...) })
	return rows
}

// syncAckRows compares the two topics on one broker with a quorum of three buckets.
func syncAckRows(t *trial, mode gcs.Mode, suffix string) (rows []Row) {
	bed := startBackup(t, mode)
	// The limits on a batch must exceed the largest record.
	const maxBatchBytes = 2 << 20
	for _, topic := range []string{syncTopic, plainTopic} {
		configs := map[string]string{"max.message.bytes": fmt.Sprint(maxBatchBytes), "min.insync.replicas": "1"}
		require.NoError(t, bed.CreateTopicOn(t.ctx, topic, configs, []int32{1}))
	}
	options := append(bed.Client(), kgo.ProducerBatchMaxBytes(maxBatchBytes), kgo.ProducerBatchCompression(kgo.NoCompression()))
	client, err := kgo.NewClient(options...)
	require.NoError(t, err)
	t.stopWith(client.Close)

	for _, size := range []struct {
		name           string
		bytes, records int
	}{{"", 100, 200}, {"/1MiB", 1 << 20, 100}} {
		value := make([]byte, size.bytes)
		produce := func(topic string, records int) (latencies []float64) {
			for range records {
				t.sleep(20 * time.Millisecond) // An upload that has been idle for longer than its linger starts at once.
				start := time.Now()
				require.NoError(t, client.ProduceSync(t.ctx, &kgo.Record{Topic: topic, Value: value}).FirstErr())
				latencies = append(latencies, millis(time.Since(start)))
			}
			return latencies
		}
		produce(syncTopic, size.records/2) // It warms up the JVM.
		busy := new(machine).measureBusy(t)
		ours, theirs := produce(syncTopic, size.records), produce(plainTopic, size.records)
		for _, percentile := range []float64{50, 99} {
			rows = append(rows, Row{
				Name: fmt.Sprintf("backup.sync_ack_p%.0f%s%s", percentile, size.name, suffix), Unit: "ms", Busy: busy(),
				Value: quantile(ours, percentile/100), Baseline: quantile(theirs, percentile/100),
				Note: fmt.Sprintf("%d records of %d bytes, fake GCS Rapid", size.records, size.bytes),
			})
		}
	}
	return rows
}

// startBackup starts one broker, whose daemon has three buckets of the given mode.
func startBackup(t *trial, mode gcs.Mode) *testbed.Testbed {
	buckets := []string{"zone-a", "zone-b", "zone-c"}
	options := gcstest.Options{Latency: gcstest.Rapid, Zonal: buckets}
	options.Latency.Finalize = 40 * time.Millisecond // As in serveGCS. Only a write without a pre-warmed writer waits for it.
	options.Latency.List = options.Latency.Open      // Each ack waits for the fence's listing, which is a metadata lookup too.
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
	bed, err := testbed.Start(t.ctx, testbed.Config{
		Dir: t.tempDir(testbed.TmpfsDir()), Zones: 1, BucketOnlyZones: 2, NoProxies: true, Benchmark: true,
		Buckets: urls, Env: []string{"STORAGE_EMULATOR_HOST_GRPC=" + server.Address()}, Upload: syncTopic,
		Kafka: kafka.Config{Options: []string{clients.OnlyC1}, Properties: map[string]string{"walbridge.backup.sync.topics": syncTopic}},
	})
	require.NoError(t, err)
	t.stopWith(bed.Close)
	t.cleanup(bed.ExitErr)
	return bed
}
