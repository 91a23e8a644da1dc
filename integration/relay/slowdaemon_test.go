//go:build integration && release

package relay_test

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/internal/sleep"
)

// TestSlowDaemon lets a daemon run for 5 ms of every 100, as under a CPU limit. It still responds to heartbeats, but
// cannot relay 20 MB/s, and relays 3 MB/s only with a long delay. Records must go inline or direct before the ISR shrinks.
func TestSlowDaemon(t *testing.T) {
	c := startCluster(t, testbed.Config{Kafka: kafka.Config{
		Properties: map[string]string{relayKey: "true", "replica.lag.time.max.ms": "10000"},
	}})
	for i, tc := range []struct {
		name        string
		slowReplica int
		mbPerSecond int
	}{{"leader", 0, 20}, {"follower", 1, 20}, {"leader_keeps_up", 0, 3}} {
		t.Run(tc.name, func(t *testing.T) {
			// Cooldowns grow per leader, so each case uses a different one.
			ctx, replicas := t.Context(), rotatedReplicas(int32(i))
			zones := []*testbed.Zone{c.Zones[replicas[0]-1], c.Zones[replicas[1]-1]}
			for topic, configs := range map[string]map[string]string{"-bulk": {topicKey: "true"}, "-orders": nil} {
				require.NoError(t, c.CreateTopicOn(ctx, tc.name+topic, configs, replicas))
				c.deleteOnCleanup(t, tc.name+topic)
			}
			bulk, orders := c.produceBulk(t, tc.name+"-bulk", tc.mbPerSecond), c.produceAcksAll(t, tc.name+"-orders")
			awaitRoute(t, zones[0], bulk.topic, true, topicKey)
			awaitStatus(t, zones[0], 0, "verdict working")

			slow, start := zones[tc.slowReplica], time.Now()
			unthrottle := repeat(t, func(int) error {
				return errors.Join(slow.Daemon.Pause(), sleep.For(ctx, 95*time.Millisecond),
					slow.Daemon.Resume(), sleep.For(ctx, 5*time.Millisecond))
			})
			defer unthrottle()
			fixture.Eventually(t, "the leader reports a failing relay", func(ctx context.Context) error {
				status, err := zones[0].Status(ctx)
				health := status.GetRelay().GetHealth()
				return cmp.Or(err, fixture.ErrorUnless(len(health.GetProblems()) > 0, "health: %v", health))
			})
			t.Logf("failure reported after %v", time.Since(start))
			// Kafka shrinks an ISR within 1.5 times replica.lag.time.max.ms. This period also spans several retries.
			require.NoError(t, sleep.For(ctx, time.Until(start.Add(24*time.Second))))
			t.Logf("highest acks=all latency on the direct topic: %v", orders.MaxLatency(start))
			unthrottle()
			awaitRoute(t, zones[0], bulk.topic, true, topicKey)
			bulk.verify(t)
			orders.verify(t)
		})
	}
	c.checkReplication(t)
}

// produceAcksAll starts a light acks=all load on a topic with one partition.
func (c cluster) produceAcksAll(t *testing.T, topic string) workload {
	return c.produce(t, load.SteadyConfig{Topic: topic, Partitions: 1, Producers: 2, Rate: 20})
}
