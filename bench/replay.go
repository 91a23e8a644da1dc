package main

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// replayRows measures the speed of a replay.
func replayRows(t *trial) (rows []Row) {
	bed := startBackup(t, testbed.Config{Zones: 1, BucketOnlyZones: 2, ZonesDir: t.tempDir("")}, rf1)
	codecs := []struct {
		name  string
		codec kgo.CompressionCodec
	}{{"none", kgo.NoCompression()}, {"lz4", kgo.Lz4Compression()}, {"zstd", kgo.ZstdCompression()}}
	random := make([]byte, 200e6)
	if quick {
		random = random[:10e6]
	}
	_, _ = rand.Read(random) // It never fails.
	values := hex.AppendEncode(nil, random)

	var peakBytes int64
	for _, recordBytes := range []int{1000, 100} {
		for _, c := range codecs {
			run := replayRun{bed: bed, name: fmt.Sprintf("%s-%dB", c.name, recordBytes), codec: c.codec, values: values, recordBytes: recordBytes}
			row, usedBytes := run.measure(t)
			rows, peakBytes = append(rows, row), max(peakBytes, usedBytes)
		}
	}
	ratio := func(row Row) float64 { return row.Value / row.Baseline }
	slowest := slices.MinFunc(rows, func(a, b Row) int { return cmp.Compare(ratio(a), ratio(b)) })
	return append(rows,
		Row{Name: "backup.replay_ratio", Unit: "x", Value: ratio(slowest), Busy: slowest.Busy, Note: "the lowest, of " + slowest.Name},
		Row{Name: "backup.replay_peak_memory", Unit: "MiB", Value: float64(peakBytes >> 20), Note: "the highest of all replays"})
}

// replayRun replays records of hexadecimal digits into a topic without a backup. The baseline is a franz-go producer with the
// same codec, which sends the same records from memory to another such topic.
type replayRun struct {
	bed         *testbed.Testbed
	name        string
	codec       kgo.CompressionCodec
	values      []byte
	recordBytes int
}

// measure returns the medians of some rounds, each of which has the baseline and then the replay.
func (r replayRun) measure(t *trial) (row Row, peakBytes int64) {
	source := syncPrefix + r.name
	r.produce(t, source) // This also warms up the broker.
	binary, err := artifact.Daemon()
	require.NoError(t, err)
	rounds := 3
	if quick {
		rounds = 1
	}
	megabytes := float64(len(r.values)) / 1e6
	var ours, theirs []float64
	busy := new(machine).measureBusy(t)
	for round := range rounds {
		bare, replayed := fmt.Sprint(plainPrefix, r.name, "-", round), fmt.Sprint(plainPrefix, r.name, "-replayed-", round)
		theirs = append(theirs, megabytes/r.produce(t, bare).Seconds())
		command := exec.CommandContext(t.ctx, binary, "backup", "replay", "--config", r.bed.Zones[0].Daemon.ConfigFile(),
			"--bootstrap-server", r.bed.Cluster.Addresses()[0], "--topic", source, "--to-topic", replayed)
		start := time.Now()
		peakBytes = max(peakBytes, runAndWatchMemory(t, command))
		ours = append(ours, megabytes/time.Since(start).Seconds())
		_, err = r.bed.Admin().DeleteTopics(t.ctx, bare, replayed)
		require.NoError(t, err)
	}
	_, err = r.bed.Admin().DeleteTopic(t.ctx, source)
	require.NoError(t, err)
	return Row{
		Name: "backup.replay_mb_per_second/" + r.name, Unit: "MB/s", Busy: busy(),
		Value: quantile(ours, 0.5), Spread: spreadOf(ours), Baseline: quantile(theirs, 0.5), BaselineSpread: spreadOf(theirs),
		Note: fmt.Sprintf("%.0f MB from three directories; the time is that of the whole command", megabytes),
	}, peakBytes
}

// produce creates a topic, and returns the time that it takes to fill it.
func (r replayRun) produce(t *trial, topic string) time.Duration {
	require.NoError(t, r.bed.CreateTopicOn(t.ctx, topic, nil, slices.Repeat([][]int32{rf1.replicas}, backupPartitions)...))
	client, err := kafka.NewClient(r.bed.Cluster.Addresses(), kgo.ProducerBatchCompression(r.codec))
	require.NoError(t, err)
	defer client.Close()
	start := time.Now()
	results := kgo.AbortingFirstErrPromise(client)
	for value := range slices.Chunk(r.values, r.recordBytes) {
		client.Produce(t.ctx, &kgo.Record{Topic: topic, Value: value}, results.Promise())
	}
	require.NoError(t, results.Err())
	return time.Since(start)
}

// runAndWatchMemory runs a command that must succeed, and returns its peak resident set size. The size in the command's
// resource usage would include that of this process at the time of the fork.
func runAndWatchMemory(t *trial, command *exec.Cmd) (peakBytes int64) {
	command.Stderr = os.Stderr
	require.NoError(t, command.Start())
	done := make(chan error, 1)
	go func() { done <- command.Wait() }()
	for {
		select {
		case err := <-done:
			require.NoError(t, err)
			return peakBytes
		case <-time.After(20 * time.Millisecond):
			current, _ := process.PeakMemory(command.Process.Pid) // It fails once the command has exited.
			peakBytes = max(peakBytes, current)
		}
	}
}
