//go:build integration

package relay_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/netns"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// Upper bounds for the acks=all latency during a disruption.
const (
	plannedStall    = 100 * time.Millisecond // a graceful daemon restart or a route change
	fallbackStall   = 500 * time.Millisecond // a daemon or bucket failure
	electionStall   = 2 * time.Second        // a leader change, or competing replication traffic
	brokerLossStall = 15 * time.Second       // the leader waits until the controller fences the broker
	quorumLossStall = time.Minute            // two of three controllers are down
)

const (
	// Indexes into Zones.
	leaderZone, followerZone = 0, 1
	// meshTopic makes every broker fetch from every other one.
	meshTopic = "mesh"
	// The probe has one producer per partition, so that it observes a stall of any fetcher.
	probePartitions, probeRate, probeBytes = 12, 400, 2000
)

type disruption struct {
	name     string
	maxStall time.Duration
	run      func(*scenario, *testing.T)
}

func disruptions() []disruption {
	all := []disruption{
		{"relay_toggled", plannedStall, (*scenario).toggleRelay},
		{"follower_daemon_stopped", plannedStall, inject(followerZone, stopDaemon)},
		{"leader_daemon_stopped", plannedStall, inject(leaderZone, stopDaemon)},
		{"daemon_rolling_restart", plannedStall, (*scenario).restartDaemons},
		{"follower_daemon_killed", fallbackStall, inject(followerZone, killDaemon)},
		{"leader_daemon_killed", fallbackStall, inject(leaderZone, killDaemon)},
		{"follower_daemon_hung", fallbackStall, inject(followerZone, pauseDaemon)},
		{"leader_daemon_hung", fallbackStall, inject(leaderZone, pauseDaemon)},
		{"idle_leader_daemon_hung", fallbackStall, (*scenario).pauseIdleDaemon},
		{"bucket_reads_fail", fallbackStall, inject(leaderZone, failAllBuckets(s3test.GetObject, s3test.Internal))},
		{"bucket_reads_hang", fallbackStall, inject(leaderZone, failAllBuckets(s3test.GetObject, s3test.Hang))},
		{"bucket_reads_corrupt", fallbackStall, inject(leaderZone, failAllBuckets(s3test.GetObject, s3test.Flipped))},
		{"bucket_writes_hang", fallbackStall, inject(leaderZone, failAllBuckets(s3test.PutObject, s3test.Hang))},

		{"leader_elections", electionStall, (*scenario).electLeaders},
		{"reassignment", electionStall, (*scenario).reassignReplicas},
		{"log_dir_move", electionStall, (*scenario).moveLogDirs},
		{"topic_recreated", electionStall, (*scenario).recreateTopic},
		{"topic_excluded", electionStall, (*scenario).excludeTopic},
		{"transactions", electionStall, (*scenario).produceTransactions},
		{"max_size_batches", electionStall, (*scenario).produceMaxSizeBatches},
		{"consumer_on_follower", electionStall, (*scenario).consumeFromFollower},
		{"tiered_storage", electionStall, (*scenario).bootstrapFromTieredStorage},

		{"broker_gc_pause", time.Second + fallbackStall, (*scenario).pauseFollower},
		{"broker_killed", brokerLossStall, (*scenario).crashFollower},
		{"power_loss", brokerLossStall, (*scenario).losePower},
		{"unclean_election", quorumLossStall, (*scenario).electUncleanLeader},
	}
	if fixture.Soak() {
		all = append(all,
			disruption{"baseline", electionStall, func(*scenario, *testing.T) {}},
			disruption{"hot_partition", electionStall, (*scenario).saturatePartition},
			disruption{"many_partitions", brokerLossStall, (*scenario).createManyPartitions},
			disruption{"same_rack", brokerLossStall, (*scenario).moveToLeaderRack},
			disruption{"uninstall", 5 * time.Second, (*scenario).uninstall}) // Must be last.
	}
	return all
}

// TestDisruptions applies faults and administrative operations to a cluster under a relayed acks=all load. After each
// one, the relay must resume, and all replicas must be identical and contain every acknowledged record.
func TestDisruptions(t *testing.T) {
	versions := append(byTier(nil, kafka.Versions()), kafka.Mixed)
	forEachVersion(t, versions, func(t *testing.T, version string) {
		c := startCluster(t, testbed.Config{
			Namespaces: netns.Supported(), RelayAll: true, FreeRequests: true,
			Kafka: kafka.Config{Version: version, LogDirs: 2, Tiered: true, Properties: withShortCooldown(map[string]string{
				"num.replica.fetchers":    "2",
				"replica.fetch.max.bytes": "65536", // A few MB/s saturate a partition.
				"replica.selector.class":  "org.apache.kafka.common.replica.RackAwareReplicaSelector",
			})},
		})
		require.NoError(t, c.CreateTopic(t.Context(), meshTopic, 18, nil))
		require.NoError(t, c.Relay(t.Context(), true))
		if fixture.Soak() { // Warm up the JVMs before latencies are asserted.
			s := startScenario(t, c, "warmup")
			for range 5 {
				s.toggleRelay(t)
				s.probe.awaitAcks(t, probeRate)
			}
			s.probe.verify(t)
		}
		for _, d := range disruptions() {
			isHealthy := true
			t.Run(d.name, func(t *testing.T) {
				isHealthy = false
				startScenario(t, c, d.name).run(t, d)
				isHealthy = true
			})
			require.True(t, isHealthy, "%s left the cluster in an unknown state", d.name)
		}
	})
}

// scenario is the state of one disruption.
type scenario struct {
	cluster
	// probe is an acks=all load on a topic that broker 1 leads.
	probe workload
	// repair, if the disruption sets it, is called after the stall has been measured.
	repair repair
}

func startScenario(t *testing.T, c cluster, topic string) *scenario {
	c.createTopic(t, topic, probePartitions, nil)
	s := &scenario{cluster: c, probe: c.produce(t, load.SteadyConfig{
		Topic: topic, Partitions: probePartitions, Producers: probePartitions, Rate: probeRate, Bytes: probeBytes,
	})}
	s.awaitBucketTraffic(t)
	// A follower that fetches a new partition before the leader has created it backs off for a second.
	s.probe.awaitAcks(t, probePartitions)
	return s
}

func (s *scenario) run(t *testing.T, d disruption) {
	shrinks, start := s.brokerLogLines(t, isrShrinkMessage), time.Now()
	d.run(s, t)
	s.probe.awaitAcks(t, probeRate)
	fixture.WallClockBound(t, "highest acks=all latency", s.probe.MaxLatency(start), d.maxStall)
	if d.maxStall < brokerLossStall {
		// Without a fallback, the probe would also resume once the leader has removed the followers from the ISR.
		assert.Equal(t, shrinks, s.brokerLogLines(t, isrShrinkMessage), "the ISR must not shrink")
		assert.NoError(t, s.probe.Err())
	}
	if s.repair != nil {
		require.NoError(t, s.repair(t.Context()))
	}
	s.awaitFullISR(t)
	if isInstalled := s.Zones[leaderZone].Daemon != nil; isInstalled {
		s.awaitBucketTraffic(t)
	}
	s.probe.verify(t)
}

func (s *scenario) awaitFullISR(t *testing.T) {
	t.Helper()
	require.NoError(t, s.AwaitInSync(t.Context(), s.probe.topic))
	require.NoError(t, s.AwaitInSync(t.Context(), meshTopic))
}

// awaitBucketTraffic waits until all fetchers are relayed and the probe is replicated through a bucket.
func (s *scenario) awaitBucketTraffic(t *testing.T) {
	t.Helper()
	require.NoError(t, s.AwaitRelayed(t.Context()))
	storedBytes := s.countStoredBytes(t, s.probe.topic)
	fixture.Eventually(t, "followers read from a bucket", func(context.Context) error {
		if storedBytes() < 20*probeBytes {
			return fmt.Errorf("status: %v", relayStatus(t, s.Zones[leaderZone]))
		}
		return nil
	})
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

// awaitTrafficReport waits until broker 1's daemon has received its agent's next report. One of its topics must be busy.
func (c cluster) awaitTrafficReport(t *testing.T) {
	total := func() uint64 {
		return relayStatus(t, c.Zones[leaderZone]).GetHealth().GetTraffic().GetReplicatedBytes()
	}
	before := total()
	fixture.Eventually(t, "the agent reports traffic", func(context.Context) error {
		return fixture.ErrorUnless(total() > before, "still %d bytes", before)
	})
}

// countStoredBytes returns a counter of the topic's bytes that broker 1 replicates through a bucket. It starts at zero,
// and lags by up to half a second, the interval of the agent's reports.
func (c cluster) countStoredBytes(t *testing.T, topic string) func() int {
	var id kadm.TopicID
	fixture.Eventually(t, "the metadata contains "+topic, func(ctx context.Context) error {
		topics, err := c.Admin().ListTopics(ctx, topic)
		id = topics[topic].ID
		return errors.Join(err, topics.Error())
	})
	total := func() int {
		for _, counters := range relayStatus(t, c.Zones[leaderZone]).GetTopics() {
			if counters.GetTopicId() == base64.RawURLEncoding.EncodeToString(id[:]) {
				return int(counters.GetStoredBytes())
			}
		}
		return 0
	}
	initial := total()
	return func() int { return total() - initial }
}

func inject(zone int, f fault) func(*scenario, *testing.T) {
	return func(s *scenario, t *testing.T) { s.repair = f(t, s.cluster, s.Zones[zone]) }
}

func (s *scenario) toggleRelay(t *testing.T) {
	require.NoError(t, s.Relay(t.Context(), false))
	require.NoError(t, s.Relay(t.Context(), true))
}

func (s *scenario) restartDaemons(t *testing.T) {
	for _, z := range s.Zones {
		require.NoError(t, z.Daemon.Stop(t.Context()))
		require.NoError(t, z.Daemon.Start(t.Context()))
	}
}

func (s *scenario) pauseIdleDaemon(t *testing.T) {
	defer s.probe.Pause()()
	time.Sleep(4 * time.Second) // The daemons switch to the idle heartbeat interval.
	s.repair = pauseDaemon(t, s.cluster, s.Zones[leaderZone])
}

// pauseFollower simulates a one-second GC pause, during which the agent processes no heartbeats.
func (s *scenario) pauseFollower(t *testing.T) {
	resume := pauseBroker(t, s.cluster, s.Zones[followerZone])
	time.Sleep(time.Second)
	require.NoError(t, resume(t.Context()))
	start := time.Now()
	require.NoError(t, s.AwaitRelayed(t.Context()))
	fixture.WallClockBound(t, "time until fetches are relayed", time.Since(start), 5*time.Second)
}

func (s *scenario) crashFollower(t *testing.T) {
	restart := killBroker(t, s.cluster, s.Zones[followerZone])
	require.NoError(t, restart(t.Context()))
	s.awaitFullISR(t)
}

// losePower restarts a follower with a shorter log, whose missing records are no longer in the leader's index.
func (s *scenario) losePower(t *testing.T) {
	z := s.Zones[followerZone]
	z.Broker.Kill()
	require.NoError(t, s.TruncateLogs(z, s.probe.topic, probePartitions))
	require.NoError(t, z.Broker.Start(t.Context()))
	s.awaitFullISR(t)
}
