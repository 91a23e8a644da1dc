package main

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// replayRows replays 1 GB of incompressible records of 1 KB into a topic without a backup. The baseline is a franz-go producer
// with default settings, which sends the same records from memory to another such topic.
func replayRows(t *trial) []Row {
	const source, bare, replayed = syncPrefix + "rf1", plainPrefix + "rf1", plainPrefix + "replayed"
	const recordBytes = 1000
	records := 1_000_000
	if quick {
		records = 50_000
	}
	bed := startBackup(t, testbed.Config{Zones: 1, BucketOnlyZones: 2, ZonesDir: t.tempDir("")}, rf1)
	values := make([]byte, records*recordBytes)
	_, _ = rand.Read(values) // It never fails.
	produce := func(topic string) time.Duration {
		client, err := kafka.NewClient(bed.Cluster.Addresses())
		require.NoError(t, err)
		defer client.Close()
		start := time.Now()
		results := kgo.AbortingFirstErrPromise(client)
		for i := range records {
			client.Produce(t.ctx, &kgo.Record{Topic: topic, Value: values[i*recordBytes:][:recordBytes]}, results.Promise())
		}
		require.NoError(t, results.Err())
		return time.Since(start)
	}
	produce(source) // This also warms up the broker.
	bareTime := produce(bare)

	binary, err := artifact.Daemon()
	require.NoError(t, err)
	command := exec.CommandContext(t.ctx, binary, "backup", "replay", "--config", bed.Zones[0].Daemon.ConfigFile(),
		"--bootstrap-server", bed.Cluster.Addresses()[0], "--topic", source, "--to-topic", replayed)
	busy, start := new(machine).measureBusy(t), time.Now()
	peakBytes := runAndWatchMemory(t, command)
	replayTime := time.Since(start)

	megabytes := float64(len(values)) / 1e6
	note := fmt.Sprintf("%.0f MB from three directories, including the first pass", megabytes)
	return []Row{
		{
			Name: "backup.replay_mb_per_second", Unit: "MB/s", Busy: busy(), Note: note,
			Value: megabytes / replayTime.Seconds(), Baseline: megabytes / bareTime.Seconds(),
		},
		{Name: "backup.replay_peak_memory", Unit: "MiB", Value: float64(peakBytes >> 20), Note: note},
	}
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
