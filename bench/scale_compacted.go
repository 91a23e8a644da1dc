package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/bench/clients"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

const (
	tableTopic       = "table"
	tableKeys        = 50
	tableValueBytes  = 1000
	tableWaitTimeout = 5 * time.Minute
)

// tableBed is a cluster with one compacted topic.
type tableBed struct {
	*testbed.Testbed
	partitions int
	// maxOpenFiles is the highest number of segment files that one agent was seen to hold open.
	maxOpenFiles int
}

// scaleCompactedPart backs up 1,000 compacted partitions on three brokers through a rolling restart.
func scaleCompactedPart(t *trial) []Row {
	b := startTable(t)
	require.NoError(t, kafka.Configure(t.ctx, b.Admin(), []kadm.AlterConfig{kafka.Setting(backupKey, tableTopic)}))
	b.awaitCopies(t)
	firstCopies, _ := b.storedBytes()

	busy := new(machine).measureBusy(t)
	var seconds []float64
	for _, z := range b.Zones {
		require.NoError(t, z.Broker.Stop(t.ctx))
		require.NoError(t, z.Broker.Start(t.ctx))
		require.NoError(t, b.AwaitInSync(t.ctx, tableTopic))
		_, err := b.Admin().ElectLeaders(t.ctx, kadm.ElectPreferredReplica, nil)
		require.NoError(t, err)
		elected := time.Now()
		t.sleep(time.Second) // The agents report the new leaderships.
		b.awaitCopies(t)
		seconds = append(seconds, time.Since(elected).Seconds())
	}
	records, pins := b.storedBytes()

	note := fmt.Sprintf("%d partitions of %d KB on three brokers", b.partitions, tableKeys*tableValueBytes/1000)
	rows := []Row{
		{Name: "scale.compacted_upload_ratio", Unit: "times the tables", Value: float64(records-firstCopies) / float64(firstCopies), Floor: 2},
		{Name: "scale.compacted_open_files", Unit: "files", Value: float64(b.maxOpenFiles)},
		{Name: "scale.compacted_pins_kb", Unit: "KB per broker", Value: float64(pins) / 1000},
		medianRow("scale.compacted_complete_s", "s after an election", seconds, nil),
	}
	share := busy()
	for i := range rows {
		rows[i].Note, rows[i].Busy = note, share
	}
	return rows
}

func startTable(t *trial) *tableBed {
	bed, err := testbed.Start(t.ctx, testbed.Config{
		Dir: t.tempDir(testbed.TmpfsDir()), NoProxies: true, Benchmark: true,
		Kafka: kafka.Config{Options: []string{clients.OnlyC1}, Properties: map[string]string{"broker.session.timeout.ms": "30000"}},
	})
	require.NoError(t, err)
	t.stopWith(bed.Close)
	t.cleanup(bed.ExitErr)
	b := &tableBed{Testbed: bed, partitions: 1000}
	if quick {
		b.partitions = 100
	}
	require.NoError(t, bed.CreateTopic(t.ctx, tableTopic, b.partitions, map[string]string{"cleanup.policy": "compact"}))
	client, err := kgo.NewClient(append(bed.Client(),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DisableIdempotentWrite())...)
	require.NoError(t, err)
	defer client.Close()
	var records []*kgo.Record
	value := make([]byte, tableValueBytes)
	for i := range b.partitions * tableKeys {
		records = append(records, &kgo.Record{Topic: tableTopic, Partition: int32(i / tableKeys), Key: fmt.Append(nil, i), Value: value})
	}
	require.NoError(t, client.ProduceSync(t.ctx, records...).FirstErr())
	return b
}

// awaitCopies waits until each partition's leader has a complete copy, and samples the open files meanwhile.
func (b *tableBed) awaitCopies(t *trial) {
	require.NoError(t, await.Until(t.ctx, tableWaitTimeout, "every copy is complete", func(ctx context.Context) error {
		var complete int
		var errs []error
		for _, z := range b.Zones {
			b.maxOpenFiles = max(b.maxOpenFiles, countSegmentsOpenForReading(z.Broker.PID()))
			status, err := z.Status(ctx)
			report := status.GetAgent().GetReport()
			complete += int(report.GetPartitions()) - len(report.GetUnrestorable())
			errs = append(errs, err)
		}
		if complete != b.partitions {
			errs = append(errs, fmt.Errorf("%d are complete", complete))
		}
		return errors.Join(errs...)
	}))
}

// countSegmentsOpenForReading counts the agent's files. Kafka opens its own for writing.
func countSegmentsOpenForReading(pid int) (count int) {
	links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // The pattern is valid.
	for _, link := range links {
		if info, err := os.Lstat(link); err == nil && info.Mode()&0o200 == 0 {
			if target, _ := os.Readlink(link); strings.Contains(target, "/"+tableTopic+"-") {
				count++
			}
		}
	}
	return count
}

// storedBytes returns the size of one bucket's objects without the pins, and that of the largest pins object.
func (b *tableBed) storedBytes() (records, pins int) {
	for _, key := range b.Buckets[0].Keys() {
		content, _, _ := b.Buckets[0].Object(key)
		if strings.Contains(key, "/pins/") {
			pins = max(pins, len(content))
		} else {
			records += len(content)
		}
	}
	return records, pins
}
