//go:build integration && release

package relay_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/server/relay/health"
)

// TestLayoutAndBacklog runs the agent's side of what TestScale simulates. Its prices and limits make a small cluster with
// little traffic behave like a large, busy one.
func TestLayoutAndBacklog(t *testing.T) {
	const prices = `{cross_az_gb: 1, write_1000: 0, read_1000: 0.001, written_gb: 0, read_gb: 0, stored_gb_month: 0}`
	c := startCluster(t, testbed.Config{
		Brokers: 6, RelayAll: true, NoProxies: true, Relay: map[string]string{"prices": fixture.TempFile(t, prices), "buffer_size": "16MiB"},
		Kafka: kafka.Config{Properties: withShortCooldown(map[string]string{"replica.fetch.response.max.bytes": "1048576"})},
	})
	require.NoError(t, c.SetRelay(t.Context(), true))
	leader := c.Zones[0]
	served := func() (stored, catchUp float64) {
		for _, p := range relayStatus(t, leader).GetPeers() {
			stored, catchUp = stored+float64(p.GetStoredBytes()), catchUp+float64(p.GetInlineBytes()[string(health.CatchUp)])
		}
		return stored, catchUp
	}
	// awaitCopies waits until most records are read from a bucket, which has the given number of copies of them.
	awaitCopies := func(t *testing.T, w workload, recordBytes, copies float64) {
		fixture.Eventually(t, "the layout applies", func(context.Context) error {
			sample := func() (produced, stored, written float64) {
				stored, _ = served()
				for _, b := range c.Buckets {
					written += float64(b.Bytes(s3test.PutObject))
				}
				return float64(w.Acked()) * recordBytes, stored, written
			}
			p0, s0, w0 := sample()
			time.Sleep(3 * time.Second)
			p1, s1, w1 := sample()
			share, ratio := (s1-s0)/(p1-p0)/2, (w1-w0)/(s1-s0)*2
			return fixture.ErrorUnless(share > 0.8 && ratio > 0.85*copies && ratio < 1.25*copies, "share %.2f, %.2f copies", share, ratio)
		})
	}

	t.Run("copy per reader", func(t *testing.T) {
		var replicas [][]int32
		for i := range int32(24) {
			replicas = append(replicas, []int32{1, 2 + 3*(i%2), 3 + 3*(i/2%2)})
		}
		require.NoError(t, c.CreateTopicOn(t.Context(), "wide", nil, replicas...))
		w := c.produce(t, load.SteadyConfig{
			Topic: "wide", Partitions: 24, Rate: 300, Burst: 6, Bytes: 1000, Scatter: true, Pipelined: true, Acks: kgo.LeaderAck(), MayReorder: true,
		})
		awaitCopies(t, w, 1000, 2)
		w.awaitAcks(t, 500)
		w.verify(t)
		_, err := c.Admin().DeleteTopic(t.Context(), "wide")
		require.NoError(t, err)
	})

	t.Run("backlog", func(t *testing.T) {
		c.createTopic(t, "bulk", 12, nil)
		w := c.produce(t, load.SteadyConfig{
			Topic: "bulk", Partitions: 12, Rate: 60, Bytes: 64_000, Pipelined: true, Acks: kgo.LeaderAck(), MayReorder: true,
		})
		awaitCopies(t, w, 64_000, 1)
		_, before := served()
		require.NoError(t, c.Zones[1].Broker.Pause())
		w.awaitAcks(t, 110) // 7 MB, of which a response holds 4 MiB.
		require.NoError(t, c.Zones[1].Broker.Resume())
		fixture.Eventually(t, "a part of the backlog is sent inline", func(context.Context) error {
			_, after := served()
			return fixture.ErrorUnless(after > before, "no bytes with the reason %s", health.CatchUp)
		})
		awaitCopies(t, w, 64_000, 1)
		w.verify(t)
	})
	require.NoError(t, c.ExitErr())
}
