package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/load"
)

// failoverRows measures the time from `walbridge failover` to an acknowledged record in each of 50 partitions, which
// hold 1 GB in total.
func failoverRows(ctx context.Context) ([]Row, error) {
	const partitions, recordBytes, burst, totalBytes = 50, 10_000, 1000, 1e9
	binary, err := artifact.Daemon()
	if err != nil {
		return nil, err
	}
	bed, stop, err := startDurableCluster(ctx, os.TempDir(), nil) // The logs are on a disk.
	if err != nil {
		return nil, err
	}
	defer stop()
	if err := bed.CreateTopicOn(ctx, durableTopic, nil, slices.Repeat([][]int32{{1}}, partitions)...); err != nil {
		return nil, err
	}
	producer, err := load.StartSteady(load.SteadyConfig{
		Client: bed.Client(), Topic: durableTopic, Partitions: partitions, Bytes: recordBytes,
	})
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	for sent := 0; sent < totalBytes; sent += burst * recordBytes {
		if err := producer.Send(ctx, burst); err != nil {
			return nil, err
		}
	}

	bed.Zones[0].Close()
	failover := func(args ...string) error {
		args = append([]string{"failover", "--broker=1", "--bootstrap-server", bed.Zones[1].Broker.Address()}, args...)
		_, runErr := execute(exec.CommandContext(ctx, binary, args...))
		return runErr
	}
	dryRun := func(context.Context) error { return failover("--dry-run") }
	if err := await.Until(ctx, time.Minute, "broker 1 is fenced", dryRun); err != nil {
		return nil, err
	}
	start, done := time.Now(), make(chan error, 1)
	go func() { done <- failover() }()
	err = producer.Send(ctx, partitions) // One record for each partition.
	elapsed := time.Since(start)
	err = errors.Join(err, <-done, producer.Verify(ctx))
	return []Row{atMost("restore.failover_seconds", "s", elapsed.Seconds(), 20)}, err
}
