package relay_test

import (
	"context"
	"encoding/binary"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

func TestRouting(t *testing.T) {
	for _, version := range []string{kafka.Versions()[0], kafka.Newest} {
		t.Run(version, func(t *testing.T) {
			c := startCluster(t, version, 30*time.Second) // Kafka's default.
			t.Run("automatic", c.testAutomaticRouting)
			t.Run("configured", c.testConfiguredRouting)
			t.Run("route_changes", c.testRouteChanges)
			c.checkReplication(t)
		})
	}
}

func (c cluster) testAutomaticRouting(t *testing.T) {
	ctx := t.Context()
	require.NoError(t, errors.Join(c.CreateTopicLedBy(ctx, "bulk", 1, 1), c.CreateTopicLedBy(ctx, "orders", 1, 1)))
	c.produce(t, "orders", kgo.AllISRAcks(), 20, 100)
	c.awaitRoute(t, "orders", false, "acks=all")
	c.produce(t, "bulk", kgo.LeaderAck(), 50, 200_000)
	c.awaitRoute(t, "bulk", true, "high volume")

	const auto = "walbridge.relay.auto.routing.enable"
	require.NoError(t, kafka.Configure(ctx, c.Admin(), []kadm.AlterConfig{setting(auto, "False")}))
	c.awaitRoute(t, "bulk", false, auto)
	require.NoError(t, kafka.Configure(ctx, c.Admin(), []kadm.AlterConfig{setting(auto, "")}))
	c.awaitRoute(t, "bulk", true, "high volume")

	start := time.Now()
	c.produce(t, "bulk", kgo.AllISRAcks(), 20, 100)
	c.awaitRoute(t, "bulk", false, "acks=all")
	took := time.Since(start)
	if t.Logf("direct %v after an acks=all producer started", took); took > 2*time.Second {
		t.Error("want at most 2 s")
	}

	status, err := c.Zones[0].Daemon.Client().GetStatus(ctx, &walbridgev1.GetStatusRequest{Topics: true})
	require.NoError(t, err)
	if topics := status.GetRelay().GetTopics(); len(topics) != 1 || topics[0].GetStoredBytes() == 0 {
		t.Errorf("the daemon must store the bulk topic and see no other: %v", topics)
	}
}

func (c cluster) testConfiguredRouting(t *testing.T) {
	const topic = "logs-pii"
	ctx := t.Context()
	require.NoError(t, errors.Join(c.CreateTopicLedBy(ctx, topic, 1, 1), c.CreateTopicLedBy(ctx, "__internal", 1, 1)))
	require.NoError(t, kafka.ConfigureTopic(ctx, c.Admin(), "__internal", setting(topicKey, "true")))
	c.produce(t, topic, kgo.AllISRAcks(), 20, 100)
	for _, step := range []struct {
		value, include, exclude string
		relayed                 bool
		reason                  string
	}{
		{"", "x,logs-.*", "", true, "include"},
		{"False", "logs-.*", "", false, topicKey + "=false"},
		{"auto", "logs-.*", ".*-pii", false, "exclude"},
		{"TRUE", "", ".*-pii", true, topicKey + "=true"},
		{"", "", "", false, "acks=all"},
	} {
		require.NoError(t, kafka.ConfigureTopic(ctx, c.Admin(), topic, setting(topicKey, step.value)))
		require.NoError(t, kafka.Configure(ctx, c.Admin(), []kadm.AlterConfig{
			setting("walbridge.topics.include", step.include), setting("walbridge.topics.exclude", step.exclude),
		}))
		c.awaitRoute(t, topic, step.relayed, step.reason)
	}
	c.awaitRoute(t, "__internal", false, "internal")
	if err := kafka.ConfigureTopic(ctx, c.Admin(), topic, setting(topicKey, "no")); !errors.Is(err, kerr.InvalidConfig) {
		t.Errorf("an invalid value: got %v, want %v", err, kerr.InvalidConfig)
	}
}

// testRouteChanges changes the route of 1,000 partitions 100 times during leader changes, reassignments and resizes.
func (c cluster) testRouteChanges(t *testing.T) {
	const topic, partitions, changes = "moving", 1000, 100
	ctx := t.Context()
	require.NoError(t, c.CreateTopic(ctx, topic, partitions, map[string]string{"segment.index.bytes": "16384"}))
	require.NoError(t, c.CreateTopic(ctx, "idle", 3, nil)) // Keeps some direct fetchers in a long poll.
	verify := c.produceSequences(t, topic, partitions)
	rounds := 0
	stopChurn := repeat(t, func(round int) error {
		rounds++
		return errors.Join(c.churn(ctx, topic, round), await.Sleep(ctx, time.Second))
	})
	for change := range changes {
		relayed := change%2 == 0
		require.NoError(t, kafka.ConfigureTopic(ctx, c.Admin(), topic, setting(topicKey, strconv.FormatBool(relayed))))
		if relayed {
			require.NoError(t, c.AwaitRelayed(ctx))
		} else {
			require.NoError(t, c.AwaitDirect(ctx))
		}
	}
	stopChurn()
	t.Logf("%d route changes during %d rounds of leader changes", changes, rounds)
	verify()
	_, err := c.CompareReplicas(ctx, topic)
	require.NoError(t, err)
}

// churn moves the leaders of 60 partitions, removes or restores a replica of six, and resizes the fetcher pool.
func (c cluster) churn(ctx context.Context, topic string, round int) error {
	err := c.Assign(ctx, topic, func(partition int32) []int32 {
		first := partition
		if partition < 60 {
			first += int32(round) + 1
		}
		replicas := []int32{first%3 + 1, (first+1)%3 + 1, (first+2)%3 + 1}
		if partition < 6 && round%2 == 0 {
			return replicas[:2]
		}
		return replicas
	})
	resize := []kadm.AlterConfig{setting("num.replica.fetchers", strconv.Itoa(2-round%2))}
	return errors.Join(err, kafka.Configure(ctx, c.Admin(), resize), c.AwaitInSync(ctx, topic))
}

// produceSequences runs a pipelined acks=all producer that numbers each partition's records from 0. verify stops it and
// checks that every record's offset equals its number, which rules out loss, duplicates and reordering.
func (c cluster) produceSequences(t *testing.T, topic string, partitions int) (verify func()) {
	ctx := t.Context()
	producer, err := kgo.NewClient(append(c.Client(), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(time.Second))...)
	require.NoError(t, err)
	t.Cleanup(producer.Close)
	sent, results := 0, kgo.AbortingFirstErrPromise(producer)
	stop := repeat(t, func(int) error {
		for range 100 { // Each leader's share of a burst fills an object of the default size.
			value := make([]byte, 5000)
			binary.BigEndian.PutUint64(value, uint64(sent/partitions))
			producer.Produce(ctx, &kgo.Record{Topic: topic, Partition: int32(sent % partitions), Value: value}, results.Promise())
			sent++
		}
		return await.Sleep(ctx, 200*time.Millisecond)
	})
	return func() {
		stop()
		require.NoError(t, results.Err())
		read := 0
		require.NoError(t, load.Read(ctx, c.Client(), load.Partitions(partitions, topic), func(r *kgo.Record) {
			if read++; binary.BigEndian.Uint64(r.Value) != uint64(r.Offset) {
				t.Fatalf("wrong records: partition %d has record %d at offset %d", r.Partition, binary.BigEndian.Uint64(r.Value), r.Offset)
			}
		}))
		if read != sent {
			t.Errorf("wrong records: read %d of %d", read, sent)
		}
		status, err := c.Zones[1].Status(ctx) // Broker 2 leads no other relayed topic.
		require.NoError(t, err)
		kept := status.GetRelay().GetSavings().GetAvoidedBytes()
		if t.Logf("%d records; followers of broker 2 read %d bytes from the store", sent, kept); kept == 0 {
			t.Error("the store was never used")
		}
	}
}
