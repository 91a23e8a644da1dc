package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// scaleInitialPart measures how old and new records share the link to a regional bucket.
func scaleInitialPart(t *trial) []Row {
	const (
		newTopic, oldTopic, laterTopic = "new", "old", "old-later"
		newShare                       = 0.7
	)
	totalBytes := 800_000_000
	if quick {
		totalBytes = 80_000_000
	}
	bed := startBackup(t, testbed.Config{Latency: latency.Standard, Zones: 1, BucketOnlyZones: 2})
	c := &cluster{Testbed: bed, topicIDs: map[string]kadm.TopicID{}}
	for _, topic := range []string{newTopic, oldTopic, laterTopic} {
		require.NoError(t, bed.CreateTopicOn(t.ctx, topic, nil, slices.Repeat([][]int32{rf1.replicas}, backupPartitions)...))
	}
	topics, err := bed.Admin().ListTopics(t.ctx, newTopic)
	require.NoError(t, err)
	c.topicIDs[newTopic] = topics[newTopic].ID
	selectTopics := func(list string) {
		require.NoError(t, kafka.Configure(t.ctx, bed.Admin(), []kadm.AlterConfig{kafka.Setting(backupKey, list)}))
	}
	// rateUntil returns the MB/s from when the daemon has written one number of bytes until it has written another.
	rateUntil := func(from, to int) float64 {
		before, start := awaitUploadedBytes(t, bed, from), time.Now()
		return float64(awaitUploadedBytes(t, bed, to)-before) / 1e6 / time.Since(start).Seconds()
	}

	selectTopics(newTopic)
	fillTopic(t, bed, oldTopic, totalBytes)
	fillTopic(t, bed, laterTopic, totalBytes)
	fillTopic(t, bed, newTopic, totalBytes) // The producer is faster than the upload.
	require.Less(t, awaitUploadedBytes(t, bed, 0), totalBytes*9/10, "the producer was too slow to find the ceiling")
	ceiling := rateUntil(0, totalBytes)

	selectTopics(newTopic + "," + oldTopic)
	busy := new(machine).measureBusy(t)
	initial := Row{
		Name: "scale.initial_mb_per_s", Unit: "MB/s", Value: rateUntil(totalBytes*5/4, 2*totalBytes), Baseline: ceiling, Busy: busy(),
		Note: "to a regional bucket; the baseline is the ceiling for new records",
	}

	batch := recordBatch(512)
	p := c.startProducer(t, &producer{
		topic: newTopic, partitions: backupPartitions, batch: batch, acksMode: kgo.LeaderAck(),
		interval: time.Duration(float64(len(batch)) / (newShare * ceiling * 1e6) * float64(time.Second)),
	})
	alone := observeSharing(t, bed, p)
	selectTopics(newTopic + "," + oldTopic + "," + laterTopic)
	shared := observeSharing(t, bed, p)
	return []Row{initial, {
		Name: "scale.new_records_lag_ms", Unit: "ms", Value: shared.maxLagMS, Baseline: alone.maxLagMS, Busy: shared.busy,
		Note: fmt.Sprintf("the highest lag of %.0f MB/s of new records beside %.0f MB/s of old ones; the baseline has %.0f MB/s and no old ones",
			shared.newRate, shared.totalRate-shared.newRate, alone.newRate),
	}}
}

// sharing is one measurement of the backup under a producer's load. Rates are in MB/s.
type sharing struct {
	newRate, totalRate, maxLagMS, busy float64
}

func observeSharing(t *trial, bed *testbed.Testbed, p *producer) (s sharing) {
	const duration = 12 * time.Second
	t.sleep(2 * time.Second)
	p.take()
	busy, before, start := new(machine).measureBusy(t), awaitUploadedBytes(t, bed, 0), time.Now()
	for time.Since(start) < duration {
		t.sleep(500 * time.Millisecond)
		status, err := bed.Zones[0].Status(t.ctx)
		require.NoError(t, err)
		s.maxLagMS = max(s.maxLagMS, float64(status.GetAgent().GetReport().GetLagMs()))
	}
	perMB := time.Since(start).Seconds() * 1e6
	s.newRate, s.totalRate, s.busy = p.take().bytes/perMB, float64(awaitUploadedBytes(t, bed, 0)-before)/perMB, busy()
	return s
}
