//go:build integration && release

package relay_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/integration/harness/disruption"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/netns"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// TestOperations applies the operations and Kafka features that the simulator lacks, under a relayed acks=all load.
// TestHardenedCluster covers the failures of daemons and buckets.
func TestOperations(t *testing.T) {
	startDisruptionCluster(t).runDisruptions(t,
		disruptionCase{name: "reassignment", apply: (*scenario).reassignReplicas},
		sharedCase(disruption.MaxSizeBatches),
		disruptionCase{name: "tiered_storage", apply: (*scenario).bootstrapFromTieredStorage},
		disruptionCase{name: "hot_partition", apply: (*scenario).saturatePartition},
		disruptionCase{name: "many_partitions", apply: (*scenario).createManyPartitions, mayShrinkISR: true},
		disruptionCase{name: "same_rack", apply: (*scenario).moveToLeaderRack, mayShrinkISR: true},
		disruptionCase{name: "uninstall", apply: (*scenario).uninstall}, // Must be last.
	)
}

// saturatePartition produces 6 MB/s to one partition, which is more than replica.fetch.max.bytes per bucket round
// trip. The followers must stay in the ISR.
func (s *scenario) saturatePartition(t *testing.T) {
	s.createTopic(t, "hot", 1, nil)
	w := s.produce(t, load.SteadyConfig{
		Topic: "hot", Partitions: 1, Rate: 600, Bytes: 10_000, Burst: 6, Pipelined: true, Acks: kgo.LeaderAck(),
		Client: append(s.Client(), kgo.ProducerBatchMaxBytes(16<<10)),
	})
	w.awaitAcks(t, 7200)
	w.verify(t)
}

// bootstrapFromTieredStorage adds a replica to a topic whose older segments exist only in remote storage (KIP-405).
func (s *scenario) bootstrapFromTieredStorage(t *testing.T) {
	const records = 1500
	w := s.fillTopic(t, records, load.SteadyConfig{Topic: "tiered", Bytes: 10_000}, map[string]string{
		"remote.storage.enable": "true", "segment.bytes": "1048576", "local.retention.bytes": "1",
	})
	fixture.Eventually(t, "local segments are deleted", func(ctx context.Context) error {
		starts, err := s.Admin().ListLocalLogStartOffsets(ctx, w.topic)
		for id := range int32(sidePartitions) {
			if start, _ := starts.Lookup(w.topic, id); err == nil && start.Offset < records/sidePartitions/2 {
				return fmt.Errorf("local log start: %+v", start)
			}
		}
		return err
	})
	s.reassign(t, w.topic, 1, 2)
	s.reassign(t, w.topic, 1, 2, 3)
	w.verify(t)
}

// moveToLeaderRack restarts broker 3 in the leader's rack, where the relay would only add cost.
func (s *scenario) moveToLeaderRack(t *testing.T) {
	leader, moved := s.Zones[leaderZone], s.Zones[2]
	restartIn := func(ctx context.Context, rack string) error {
		moved.Broker.Properties["broker.rack"] = rack
		return errors.Join(moved.Broker.Stop(ctx), moved.Broker.Start(ctx))
	}
	require.NoError(t, restartIn(t.Context(), leader.Name))
	s.awaitPeers(t, leader, "only the cross-AZ follower is relayed", func(p *walbridgev1.RelayPeer) bool {
		isLocal := int(p.GetBrokerId()) == moved.Broker.ID
		return isLocal == (p.GetFetchers() == 0) && isLocal == strings.Contains(p.GetDirectReason(), "same rack")
	})
	s.repair = func(ctx context.Context) error { return restartIn(ctx, moved.Name) }
}

// createManyPartitions produces to 5,000 partitions and checks the daemons' peak memory.
func (s *scenario) createManyPartitions(t *testing.T) {
	const topics, partitions = 10, 500
	var workloads []workload
	for n := range topics {
		// Indexes of the default size would fill 20 GB of page cache.
		topic, configs := fmt.Sprint("wide-", n), map[string]string{"segment.index.bytes": "16384"}
		require.NoError(t, s.CreateTopic(t.Context(), topic, partitions, configs))
		s.deleteOnCleanup(t, topic)
		workloads = append(workloads, s.produce(t, load.SteadyConfig{Topic: topic, Partitions: partitions, Bytes: 2000}))
	}
	for range 10 {
		var group errgroup.Group
		for _, w := range workloads {
			group.Go(func() error { return w.Send(t.Context(), partitions) })
		}
		require.NoError(t, group.Wait())
	}
	for _, w := range workloads {
		w.verify(t)
	}
	for _, z := range s.Zones {
		peak, err := process.PeakMemory(z.Daemon.PID())
		require.NoError(t, err)
		assert.LessOrEqual(t, int(peak>>20), 512, "peak memory of the daemon of %s, in MiB", z.Name)
	}
}

// uninstall follows the documented procedure and leaves a stock cluster.
func (s *scenario) uninstall(t *testing.T) {
	const topic = "opted-out"
	s.createTopic(t, topic, 1, map[string]string{topicKey: "false"})
	require.NoError(t, s.Relay(t.Context(), false))
	s.configureTopic(t, topic, topicKey, "")
	for _, z := range s.Zones {
		require.NoError(t, z.Uninstall(t.Context()))
		s.awaitFullISR(t)
	}
	s.configureBrokers(t, setting(relayKey, ""))
	// Stock brokers would reject this if the topic still had a key that only the agent defines.
	s.configureTopic(t, topic, "retention.ms", "604800000")
}

// sidePartitions is the partition count of the topics that a disruption creates in addition to the probe topic.
const sidePartitions = 3

// startDisruptionCluster starts a cluster that relays all topics.
func startDisruptionCluster(t *testing.T) cluster {
	brokers := kafka.Config{Version: fixture.KafkaVersion(), Tiered: true}
	brokers.Properties = withShortCooldown(map[string]string{
		"num.replica.fetchers":    "2",
		"replica.fetch.max.bytes": "65536", // A few MB/s saturate a partition.
	})
	c := startCluster(t, testbed.Config{Namespaces: netns.Supported(), RelayAll: true, FreeRequests: true, Kafka: brokers})
	require.NoError(t, disruption.CreateMeshTopic(t.Context(), c.Testbed))
	require.NoError(t, c.Relay(t.Context(), true))
	return c
}

// measureStoredBytes is like countStoredBytes, but the counter includes all traffic between the two calls and no other.
func (s *scenario) measureStoredBytes(t *testing.T, topic string) func() int {
	storedBytes := s.countStoredBytes(t, topic)
	total := func() int {
		s.awaitTrafficReport(t) // This one may have been under way already.
		s.awaitTrafficReport(t)
		return storedBytes()
	}
	initial := total()
	return func() int { return total() - initial }
}

// fillTopic creates cfg.Topic and produces the given number of records. Broker 1 leads it, except that a topic with
// configs has leaders on all brokers, to cover each Kafka version of a mixed cluster.
func (s *scenario) fillTopic(t *testing.T, records int, cfg load.SteadyConfig, configs map[string]string) workload {
	cfg.Partitions = sidePartitions
	if configs == nil {
		s.createTopic(t, cfg.Topic, cfg.Partitions, nil)
	} else {
		require.NoError(t, s.CreateTopic(t.Context(), cfg.Topic, cfg.Partitions, configs))
		s.deleteOnCleanup(t, cfg.Topic)
	}
	w := s.produce(t, cfg)
	w.send(t, records)
	return w
}

func (s *scenario) reassign(t *testing.T, topic string, replicas ...int32) {
	t.Helper()
	require.NoError(t, s.Reassign(t.Context(), topic, replicas...))
}

// reassignReplicas removes a replica and adds it back. Catch-up traffic must bypass the bucket: no other follower
// needs it, and it would delay in-sync partitions.
func (s *scenario) reassignReplicas(t *testing.T) {
	const records, size = 3000, 10_000
	history := s.fillTopic(t, records, load.SteadyConfig{Topic: "history", Bytes: size}, nil)
	s.reassign(t, history.topic, 1, 2)
	s.reassign(t, s.probe.Topic, 1, 2)
	storedBytes := s.measureStoredBytes(t, history.topic)
	s.reassign(t, history.topic, 1, 2, 3)
	s.reassign(t, s.probe.Topic, 1, 2, 3)
	assert.LessOrEqual(t, storedBytes(), records*size/10, "catch-up bytes replicated through a bucket")
	history.verify(t)
}
