//go:build integration && soak

package kafka_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/kafka"
)

func newCluster(t *testing.T, cfg kafka.Config) *kafka.Cluster {
	t.Helper()
	cfg.Dir = t.TempDir()
	c, err := kafka.New(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

// A cluster of two survives a clean stop, a kill -9 and restarts, and keeps its records.
func TestClusterRestarts(t *testing.T) {
	c := newCluster(t, kafka.Config{Brokers: 2, LogDirs: 2})
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	require.NoError(t, c.Start(ctx))
	client, err := kafka.NewClient(c.Addresses(), kgo.DefaultProduceTopic("t"))
	require.NoError(t, err)
	defer client.Close()
	_, err = kadm.NewClient(client).CreateTopic(ctx, 1, 2, nil, "t")
	require.NoError(t, err)
	produce := func() {
		t.Helper()
		require.NoError(t, client.ProduceSync(ctx, kgo.StringRecord("x")).FirstErr())
	}
	produce()
	require.NoError(t, c.Brokers[1].Stop(ctx))
	require.NoError(t, c.Brokers[1].Start(ctx))
	produce()
	c.Brokers[1].Kill()
	require.NoError(t, c.Brokers[1].Start(ctx))
	produce()
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, "t")
	require.NoError(t, err)
	if end, _ := ends.Lookup("t", 0); end.Offset != 3 {
		t.Fatalf("log end = %d, want 3 (%v)", end.Offset, end.Err)
	}
}

func TestStartupFailureIncludesLog(t *testing.T) {
	c := newCluster(t, kafka.Config{})
	c.Brokers[0].Properties = map[string]string{"num.network.threads": "none"}
	require.ErrorContains(t, c.Start(t.Context()), "num.network.threads")
	require.FileExists(t, c.Brokers[0].LogFile())
}
