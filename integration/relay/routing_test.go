//go:build integration

package relay_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/upload"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// TestRouting checks topics that are selected for the relay one by one.
func TestRouting(t *testing.T) {
	c := startCluster(t, testbed.Config{
		Upload: "backed-up", Kafka: kafka.Config{Properties: withShortCooldown(map[string]string{relayKey: "true"})},
	})
	t.Run("backed_up", c.testBackedUpTopic)
	t.Run("route_changes", c.testRouteChanges)
	c.checkReplication(t)
}

// produceBulk starts an acks=1 load on a topic with one partition.
func (c cluster) produceBulk(t *testing.T, topic string, mbPerSecond int) workload {
	return c.produce(t, load.SteadyConfig{
		Topic: topic, Partitions: 1, Producers: 2, Rate: 100, Bytes: mbPerSecond * 10_000, Acks: kgo.LeaderAck(),
	})
}

// awaitRoute waits until the leader reports the route for a topic and both followers use it. No other topic of that
// leader may be relayed.
func awaitRoute(t *testing.T, leader *testbed.Zone, topic string, relayed bool, reason string) {
	t.Helper()
	fixture.Eventually(t, fmt.Sprintf("%s has relayed=%t (%s)", topic, relayed, reason), func(context.Context) error {
		status := relayStatus(t, leader)
		decided := slices.ContainsFunc(status.GetRoutes(), func(r *walbridgev1.TopicRoute) bool {
			return r.GetTopic() == topic && (r.GetRelayed() && r.GetDirectPartitions() == 0) == relayed &&
				strings.Contains(r.GetReason()+"; "+r.GetRemedy(), reason)
		})
		pending := slices.ContainsFunc(status.GetPeers(), func(p *walbridgev1.RelayPeer) bool {
			return (p.GetFetchers() > 0) != relayed || p.GetFallbackReason() != ""
		})
		return fixture.ErrorUnless(decided && !pending, "status: %v", status)
	})
}

// testBackedUpTopic checks that the relay and the backup each store a topic that uses both.
func (c cluster) testBackedUpTopic(t *testing.T) {
	c.createTopic(t, "backed-up", 1, map[string]string{topicKey: "true"})
	w := c.produceBulk(t, "backed-up", 5)
	stored := c.countStoredBytes(t, "backed-up")
	fixture.Eventually(t, "followers read the topic from the buckets", func(context.Context) error {
		before := stored()
		w.awaitAcks(t, 100)
		read := stored() - before
		return fixture.ErrorUnless(read >= 8e6, "followers read %d bytes", read)
	})
	w.verify(t)
	require.NoError(t, upload.AwaitEnd(t.Context(), c.Zones[0].Daemon, c.Admin(), load.Partitions(1, "backed-up")))
}

// testRouteChanges toggles the route of many partitions during leader changes, reassignments and fetcher pool resizes.
func (c cluster) testRouteChanges(t *testing.T) {
	const topic, changes = "moving", 20
	partitions := fixture.Size(90, 1000)
	ctx := t.Context()
	require.NoError(t, c.CreateTopic(ctx, topic, partitions, map[string]string{"segment.index.bytes": "16384"}))
	require.NoError(t, c.CreateTopic(ctx, "idle", 3, nil)) // Keeps some direct fetchers in a long poll.
	// Each leader's share of a burst fills an object of the default size.
	w := c.produce(t, load.SteadyConfig{
		Topic: topic, Partitions: partitions, Rate: 500, Bytes: 5000, Burst: 100, Pipelined: true,
		Client: append(c.Client(), kgo.ProducerLinger(10*time.Millisecond), kgo.MetadataMinAge(time.Second)),
	})
	rounds := 0
	stopChurn := repeat(t, func(round int) error {
		rounds++
		return errors.Join(c.churn(ctx, topic, round), await.Sleep(ctx, time.Second))
	})
	for change := range changes {
		relayed := change%2 == 0
		c.configureTopic(t, topic, topicKey, strconv.FormatBool(relayed))
		if relayed {
			require.NoError(t, c.AwaitRelayed(ctx))
		} else {
			require.NoError(t, c.AwaitDirect(ctx))
		}
	}
	c.configureTopic(t, topic, topicKey, "true")
	c.awaitPeers(t, c.Zones[1], "followers have read from a bucket", func(p *walbridgev1.RelayPeer) bool {
		return p.GetStoredBytes() > 0 // Broker 2 leads no other relayed topic.
	})
	stopChurn()
	t.Logf("%d route changes during %d rounds of leader changes", changes, rounds)
	w.verify(t)
	require.NoError(t, w.Err())
}

// churn moves the leaders of 60 partitions, removes or restores a replica of six, and resizes the fetcher pool.
func (c cluster) churn(ctx context.Context, topic string, round int) error {
	err := c.StartReassignment(ctx, topic, func(partition int32) []int32 {
		first := partition
		if partition < 60 {
			first += int32(round) + 1
		}
		replicas := rotatedReplicas(first)
		if partition < 6 && round%2 == 0 {
			return replicas[:2]
		}
		return replicas
	})
	resize := []kadm.AlterConfig{setting("num.replica.fetchers", strconv.Itoa(2-round%2))}
	return errors.Join(err, kafka.Configure(ctx, c.Admin(), resize), c.AwaitInSync(ctx, topic))
}

// findRoute returns a leader's route for a topic, or nil.
func findRoute(status *walbridgev1.RelayStatus, topic string) *walbridgev1.TopicRoute {
	if i := slices.IndexFunc(status.GetRoutes(), func(r *walbridgev1.TopicRoute) bool { return r.GetTopic() == topic }); i >= 0 {
		return status.GetRoutes()[i]
	}
	return nil
}
