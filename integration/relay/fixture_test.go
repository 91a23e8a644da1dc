// Package relay_test tests routing and fallback on three real brokers, with the daemons' default settings.
package relay_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

const topicKey = "remote.wal.storage.enable"

type cluster struct{ *testbed.Testbed }

// startCluster starts a cluster with the relay enabled. maxLag is its replica.lag.time.max.ms.
func startCluster(t *testing.T, version string, maxLag time.Duration) cluster {
	t.Helper()
	if testing.Short() {
		t.Skip("runs real brokers")
	}
	bed, err := testbed.Start(t.Context(), testbed.Config{
		Dir: socketdir.New(t), Append: 5 * time.Millisecond, Read: 4 * time.Millisecond,
		Kafka: kafka.Config{Version: version, Properties: map[string]string{
			"walbridge.relay.enable": "true", "replica.lag.time.max.ms": fmt.Sprint(maxLag.Milliseconds()),
		}},
	})
	require.NoError(t, err)
	t.Cleanup(bed.Close)
	return cluster{bed}
}

// eventually polls for longer than the longest cooldown.
func eventually(t *testing.T, condition string, check func(context.Context) error) {
	t.Helper()
	require.NoError(t, await.Until(t.Context(), 90*time.Second, condition, check))
}

// repeat calls step in the background until it fails or stop is called. stop waits for the current step.
func repeat(t *testing.T, step func(round int) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for round := 0; ctx.Err() == nil; round++ {
			if err := step(round); err != nil {
				t.Error(err)
				return
			}
		}
	})
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

// produce starts a steady load on the only partition of a topic.
func (c cluster) produce(t *testing.T, topic string, acks kgo.Acks, perSecond float64, recordBytes int) *load.Steady {
	t.Helper()
	steady, err := load.StartSteady(load.SteadyConfig{
		Client: c.Client(), Topic: topic, Partitions: 1, Producers: 2, Rate: perSecond, Bytes: recordBytes, Acks: acks,
	})
	require.NoError(t, err)
	t.Cleanup(steady.Close)
	return steady
}

// setting sets a configuration key, or deletes it if the value is empty.
func setting(key, value string) kadm.AlterConfig {
	if value == "" {
		return kadm.AlterConfig{Op: kadm.DeleteConfig, Name: key}
	}
	return kadm.AlterConfig{Name: key, Value: &value}
}

// awaitRoute waits until broker 1 reports the route for a topic and both followers use it. No other topic of broker 1 may
// be relayed.
func (c cluster) awaitRoute(t *testing.T, topic string, relayed bool, reason string) {
	t.Helper()
	eventually(t, fmt.Sprintf("%s has relayed=%t because of %q", topic, relayed, reason), func(ctx context.Context) error {
		status, err := c.Zones[0].Status(ctx)
		if err != nil {
			return err
		}
		decided := slices.ContainsFunc(status.GetRelay().GetRoutes(), func(r *walbridgev1.TopicRoute) bool {
			return r.GetTopic() == topic && r.GetRelayed() == relayed && strings.Contains(r.GetReason(), reason)
		})
		pending := slices.ContainsFunc(status.GetRelay().GetPeers(), func(p *walbridgev1.RelayPeer) bool {
			return (p.GetFetchers() > 0) != relayed || p.GetFollowerCooldownReason() != ""
		})
		if !decided || pending {
			return fmt.Errorf("status: %v", status.GetRelay())
		}
		return nil
	})
}

// checkReplication fails if an ISR has ever shrunk, or a fetcher or the agent has failed. It logs the fallbacks.
func (c cluster) checkReplication(t *testing.T) {
	t.Helper()
	require.NoError(t, c.ExitErr())
	failures := []string{"Shrinking ISR", "Offset mismatch", "Unexpected error occurred", "ERROR io.walbridge"}
	for _, z := range c.Zones {
		log, err := os.ReadFile(z.Broker.LogFile())
		require.NoError(t, err)
		for line := range strings.Lines(string(log)) {
			if slices.ContainsFunc(failures, func(text string) bool { return strings.Contains(line, text) }) {
				t.Fatalf("broker %d: %s", z.Broker.ID, line)
			}
			if strings.Contains(line, "Falling back to direct") {
				t.Logf("broker %d: %s", z.Broker.ID, line)
			}
		}
	}
}
