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

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/upload"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// TestRouting checks the per-topic choice between relayed and direct fetches.
func TestRouting(t *testing.T) {
	versions := append(byTier(nil, kafka.Versions()[:1:1]), kafka.Newest)
	forEachVersion(t, versions, func(t *testing.T, version string) {
		// Without pipelining, every acks=all producer is latency-bound.
		properties := withShortCooldown(map[string]string{relayKey: "true", pipeliningKey: "false"})
		c := startCluster(t, testbed.Config{
			Upload: "backed-up", Kafka: kafka.Config{Version: version, Properties: properties},
		})
		t.Run("automatic", c.testAutomaticRouting)
		t.Run("configured", c.testConfiguredRouting)
		t.Run("backed_up", c.testBackedUpTopic)
		t.Run("route_changes", c.testRouteChanges)
		c.checkReplication(t)
	})
}

// produceBulk starts an acks=1 load on a topic with one partition.
func (c cluster) produceBulk(t *testing.T, topic string, mbPerSecond int) workload {
	return c.produce(t, load.SteadyConfig{
		Topic: topic, Partitions: 1, Producers: 2, Rate: 100, Bytes: mbPerSecond * 10_000, Acks: kgo.LeaderAck(),
	})
}

// produceAcksAll starts a light acks=all load on a topic with one partition.
func (c cluster) produceAcksAll(t *testing.T, topic string) workload {
	return c.produce(t, load.SteadyConfig{Topic: topic, Partitions: 1, Producers: 2, Rate: 20})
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

func (c cluster) testAutomaticRouting(t *testing.T) {
	leader := c.Zones[0]
	c.createTopic(t, "bulk", 1, nil)
	c.createTopic(t, "orders", 1, nil)
	c.produceAcksAll(t, "orders")
	awaitRoute(t, leader, "orders", false, "low volume")
	c.produceBulk(t, "bulk", 10)
	awaitRoute(t, leader, "bulk", true, "high volume")

	const auto = "walbridge.relay.auto.routing.enable"
	c.configureBrokers(t, setting(auto, "False"))
	awaitRoute(t, leader, "bulk", false, auto)
	c.configureBrokers(t, setting(auto, ""))
	awaitRoute(t, leader, "bulk", true, "high volume")
	fixture.Eventually(t, "the daemon stores the bulk topic", func(context.Context) error {
		topics := relayStatus(t, leader).GetTopics()
		return fixture.ErrorUnless(len(topics) > 0 && topics[0].GetStoredBytes() > 0, "topics: %v", topics)
	})

	start := time.Now()
	c.produceAcksAll(t, "bulk")
	fixture.Eventually(t, "the partition is direct", func(context.Context) error {
		route := findRoute(relayStatus(t, leader), "bulk")
		return fixture.ErrorUnless(route.GetDirectPartitions() == 1, "route: %v", route)
	})
	fixture.WallClockBound(t, "route change for an acks=all producer", time.Since(start), 5*time.Second)
	awaitRoute(t, leader, "bulk", false, "acks=all")
	const statusDelay = 2500 * time.Millisecond // The status counts a fetcher this long after its last relayed fetch.
	fixture.WallClockBound(t, "switch to direct fetches", time.Since(start)-statusDelay, 5*time.Second)
	assert.Len(t, relayStatus(t, leader).GetTopics(), 1, "direct topics must bypass the daemon")
}

func (c cluster) testConfiguredRouting(t *testing.T) {
	const topic = "logs-pii"
	c.createTopic(t, topic, 1, nil)
	c.createTopic(t, "__internal", 1, map[string]string{topicKey: "true"})
	c.produceAcksAll(t, topic)
	for _, step := range []struct {
		value, include, exclude string
		relayed                 bool
		reason                  string
	}{
		{"", "x,logs-.*", "", true, "include"},
		{"False", "logs-.*", "", false, topicKey + "=false"},
		{"auto", "logs-.*", ".*-pii", false, "exclude"},
		{"TRUE", "", ".*-pii", true, topicKey + "=true"},
		{"", "", "", false, "low volume"},
	} {
		c.configureTopic(t, topic, topicKey, step.value)
		c.configureBrokers(t,
			setting("walbridge.topics.include", step.include), setting("walbridge.topics.exclude", step.exclude))
		awaitRoute(t, c.Zones[0], topic, step.relayed, step.reason)
	}
	awaitRoute(t, c.Zones[0], "__internal", false, "internal")
	assert.ErrorIs(t, kafka.ConfigureTopic(t.Context(), c.Admin(), topic, setting(topicKey, "no")), kerr.InvalidConfig)
}

// testBackedUpTopic checks that the relay and the WAL upload each store a topic that uses both.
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
	const topic = "moving"
	partitions, changes := byTier(90, 1000), byTier(20, 100)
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
