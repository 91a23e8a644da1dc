//go:build integration

// Package smoke_test is the only test of `make test` that starts brokers. It needs neither root nor external servers.
package smoke_test

import (
	"cmp"
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

// TestSmoke runs a relayed topic and a direct, uploaded topic on three brokers with default daemon settings, through the
// loss of a daemon and of a bucket.
func TestSmoke(t *testing.T) {
	const partitions = 3
	ctx := t.Context()
	bed := fixture.Start(t, testbed.Config{Latency: latency.Express, Upload: "orders"})
	leader := bed.Zones[0]

	loads := map[string]*load.Steady{}
	for _, cfg := range []load.SteadyConfig{
		{Topic: "bulk", Acks: kgo.LeaderAck(), Rate: 50, Bytes: 200_000},
		{Topic: "orders", Acks: kgo.AllISRAcks(), Rate: 20},
	} {
		require.NoError(t, bed.CreateTopicLedBy(ctx, cfg.Topic, partitions, 1))
		cfg.Partitions, cfg.Producers = partitions, 2
		loads[cfg.Topic] = bed.Produce(t, cfg)
	}

	require.NoError(t, kafka.ConfigureTopic(ctx, bed.Admin(), "bulk", kafka.Setting("remote.wal.storage.enable", "true")))
	require.NoError(t, bed.SetRelay(ctx, true))
	awaitBucketReads(t, bed, "with the relay enabled")

	leader.Daemon.Kill()
	awaitIncrease(t, "followers fetch directly without the leader's daemon", 20e6, func(context.Context) (int64, error) {
		return bed.CrossAZBytes(), nil
	})
	require.NoError(t, leader.Daemon.Start(ctx))
	awaitBucketReads(t, bed, "after the daemon's restart")

	leader.Bucket.Inject(s3test.Fault{Kind: s3test.Reset, Times: -1})
	awaitBucketReads(t, bed, "without the leader's bucket")

	for _, steady := range loads {
		require.NoError(t, steady.Stop(ctx))
	}
	for topic, steady := range loads {
		_, err := bed.CompareReplicas(ctx, topic)
		require.NoError(t, errors.Join(err, steady.Err(), steady.Verify(ctx)))
	}
	require.NoError(t, upload.AwaitEnd(ctx, leader.Daemon, bed.Admin(), load.Partitions(partitions, "orders")))
	verified, err := upload.Verify(ctx, bed.Dir, bed.Cluster, leader.Broker, leader.Daemon, []string{"orders"})
	require.NoError(t, err)
	require.Equal(t, loads["orders"].Acked(), verified.Records, "records read back through the shim")
	require.NoError(t, bed.ExitErr())
}

// awaitBucketReads waits until each follower has read another 10 MB from the buckets.
func awaitBucketReads(t *testing.T, bed *fixture.Cluster, when string) {
	t.Helper()
	for _, z := range bed.Zones[1:] {
		awaitIncrease(t, z.Name+" reads from a bucket "+when, 10e6, func(ctx context.Context) (bytes int64, err error) {
			status, err := z.Status(ctx)
			for _, p := range status.GetRelay().GetPeers() {
				bytes += int64(p.GetReadBytes())
			}
			return bytes, err
		})
	}
}

func awaitIncrease(t *testing.T, condition string, by int64, counter func(context.Context) (int64, error)) {
	t.Helper()
	before, err := counter(t.Context())
	require.NoError(t, err)
	fixture.Eventually(t, condition, func(ctx context.Context) error {
		now, err := counter(ctx)
		return cmp.Or(err, fixture.ErrorUnless(now-before >= by, "%d of %d bytes", now-before, by))
	})
}
