package relay_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// A daemon that runs for 5 ms of every 100, as under a CPU limit, still answers heartbeats. It cannot carry 20 MB/s, and
// carries 3 MB/s only with a long delay.
func TestSlowDaemon(t *testing.T) {
	for _, tc := range []struct {
		name        string
		zone        int
		mbPerSecond int
	}{{"leader", 0, 20}, {"follower", 1, 20}, {"leader_keeps_up", 0, 3}} {
		t.Run(tc.name, func(t *testing.T) {
			c, ctx := startCluster(t, kafka.Newest, 10*time.Second), t.Context()
			require.NoError(t, errors.Join(c.CreateTopicLedBy(ctx, "bulk", 1, 1), c.CreateTopicLedBy(ctx, "orders", 1, 1)))
			require.NoError(t, kafka.ConfigureTopic(ctx, c.Admin(), "bulk", setting(topicKey, "true")))
			bulk, orders := c.produce(t, "bulk", kgo.LeaderAck(), 100, tc.mbPerSecond*10_000), c.produce(t, "orders", kgo.AllISRAcks(), 20, 100)
			c.awaitRoute(t, "bulk", true, topicKey)

			slow, start := c.Zones[tc.zone], time.Now()
			unthrottle := repeat(t, func(int) error {
				return errors.Join(slow.Daemon.Pause(), await.Sleep(ctx, 95*time.Millisecond),
					slow.Daemon.Resume(), await.Sleep(ctx, 5*time.Millisecond))
			})
			defer unthrottle()
			for _, z := range c.Zones[:2] {
				eventually(t, z.Name+" reports the fallback", func(ctx context.Context) error {
					status, err := z.Status(ctx)
					if err == nil && (status.GetHealthy() || !slices.ContainsFunc(status.GetRelay().GetPeers(), hasFallback)) {
						err = fmt.Errorf("healthy=%t, %v", status.GetHealthy(), status.GetRelay())
					}
					return err
				})
			}
			t.Logf("fallback reported after %v", time.Since(start))
			// Kafka shrinks an ISR within 1.5 times replica.lag.time.max.ms. This period also spans several retries.
			require.NoError(t, await.Sleep(ctx, time.Until(start.Add(24*time.Second))))
			t.Logf("highest acks=all latency on the direct topic: %v", orders.Longest(start))
			unthrottle()
			c.awaitRoute(t, "bulk", true, topicKey)

			for topic, steady := range map[string]*load.Steady{"bulk": bulk, "orders": orders} {
				require.NoError(t, steady.Stop(ctx))
				_, err := c.CompareReplicas(ctx, topic)
				require.NoError(t, errors.Join(err, steady.Verify(ctx)))
			}
			c.checkReplication(t)
		})
	}
}

func hasFallback(p *walbridgev1.RelayPeer) bool {
	return p.GetCooldownReason() != "" || p.GetFollowerCooldownReason() != ""
}
