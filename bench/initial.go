package main

import (
	"crypto/rand"
	"fmt"
	"strconv"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/gcs"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// initialGroup measures how fast a broker uploads the records that a topic already has when it is selected for the backup.
func initialGroup(t *trial) (rows []Row) {
	add := func(name string, configure func(*trial) testbed.Config) {
		t.scope(func(t *trial) { rows = append(rows, initialRow(t, name, configure(t))) })
	}
	largeBuffer := kafka.Config{Properties: map[string]string{"walbridge.backup.buffer.bytes": strconv.Itoa(64 << 20)}}
	add("express", func(*trial) testbed.Config { return testbed.Config{Latency: latency.Express} })
	add("express/64MiB", func(*trial) testbed.Config { return testbed.Config{Latency: latency.Express, Kafka: largeBuffer} })
	add("rapid", func(t *trial) testbed.Config { return startRapid(t, gcs.Zonal) })
	add("regional", func(*trial) testbed.Config { return testbed.Config{Latency: latency.Standard} })
	add("regional/64MiB", func(*trial) testbed.Config { return testbed.Config{Latency: latency.Standard, Kafka: largeBuffer} })
	return rows
}

// initialRow fills a topic, selects it, and measures the upload to three buckets. It leaves out the first quarter, in which the JVM warms up.
func initialRow(t *trial, name string, cfg testbed.Config) Row {
	const topic = plainPrefix + "rf1"
	totalBytes := 400_000_000
	if quick {
		totalBytes = 40_000_000
	}
	cfg.Zones, cfg.BucketOnlyZones = 1, 2
	bed := startBackup(t, cfg, rf1)
	fillTopic(t, bed, topic, totalBytes)
	require.NoError(t, kafka.Configure(t.ctx, bed.Admin(), []kadm.AlterConfig{kafka.Setting("walbridge.backup.topics", topic)}))

	before := awaitUploadedBytes(t, bed, totalBytes/4)
	busy, start := new(machine).measureBusy(t), time.Now()
	megabytes := float64(awaitUploadedBytes(t, bed, totalBytes)-before) / 1e6
	return Row{
		Name: "initial.mb_per_second/" + name, Unit: "MB/s", Value: megabytes / time.Since(start).Seconds(), Busy: busy(),
		Note: fmt.Sprintf("%.0f MB in %d partitions", megabytes, backupPartitions),
	}
}

// fillTopic produces incompressible records of 100 KB to all partitions in turn.
func fillTopic(t *trial, bed *testbed.Testbed, topic string, totalBytes int) {
	value := make([]byte, 100_000)
	_, _ = rand.Read(value) // It never fails.
	client, err := kgo.NewClient(append(bed.Client(),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	require.NoError(t, err)
	defer client.Close()
	results := kgo.AbortingFirstErrPromise(client)
	for range totalBytes / len(value) {
		client.Produce(t.ctx, &kgo.Record{Topic: topic, Value: value}, results.Promise())
	}
	require.NoError(t, results.Err())
}

// awaitUploadedBytes waits until the first daemon has written at least minBytes, and returns how many it has written.
func awaitUploadedBytes(t *trial, bed *testbed.Testbed, minBytes int) int {
	deadline := time.Now().Add(2 * time.Minute)
	for {
		status, err := bed.Zones[0].Status(t.ctx)
		require.NoError(t, err)
		written := int(status.GetBytesWritten())
		if written >= minBytes {
			return written
		}
		require.True(t, time.Now().Before(deadline), "the daemon has written only %d of %d bytes", written, minBytes)
		t.sleep(50 * time.Millisecond)
	}
}
