//go:build integration

package relay_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/disruption"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/netns"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// leaderZone and followerZone are indexes into Zones.
const (
	leaderZone   = disruption.LeaderZone
	followerZone = disruption.FollowerZone
)

// sidePartitions is the partition count of the topics that a disruption creates in addition to the probe topic.
const sidePartitions = 3

// TestDisruptions applies leader changes, reassignments and broker failures to a cluster under a relayed acks=all load.
// TestHardenedCluster covers the failures of daemons and buckets, and TestOperations Kafka's other features.
func TestDisruptions(t *testing.T) {
	startDisruptionCluster(t, kafka.Config{}).runDisruptions(t,
		sharedCase(disruption.LeaderElections),
		disruptionCase{name: "reassignment", apply: (*scenario).reassignReplicas},
		disruptionCase{name: "broker_gc_pause", apply: (*scenario).pauseFollower},
		disruptionCase{name: "broker_killed", apply: (*scenario).crashFollower, mayShrinkISR: true},
		disruptionCase{name: "power_loss", apply: (*scenario).losePower, mayShrinkISR: true},
		disruptionCase{name: "unclean_election", apply: (*scenario).electUncleanLeader, mayShrinkISR: true},
	)
}

// startDisruptionCluster starts a cluster that relays all topics. It overrides the brokers' version and properties.
func startDisruptionCluster(t *testing.T, brokers kafka.Config) cluster {
	brokers.Version = mixedUnlessSelected()
	brokers.Properties = withShortCooldown(map[string]string{
		"num.replica.fetchers":    "2",
		"replica.fetch.max.bytes": "65536", // A few MB/s saturate a partition.
		"replica.selector.class":  "org.apache.kafka.common.replica.RackAwareReplicaSelector",
	})
	c := startCluster(t, testbed.Config{Namespaces: netns.Supported(), RelayAll: true, FreeRequests: true, Kafka: brokers})
	require.NoError(t, disruption.CreateMeshTopic(t.Context(), c.Testbed))
	require.NoError(t, c.Relay(t.Context(), true))
	return c
}

type disruptionCase struct {
	name  string
	apply func(*scenario, *testing.T)
	// mayShrinkISR is set if a broker can be unavailable for long enough to leave the ISR, and records may then fail.
	mayShrinkISR bool
}

// sharedCase adapts a disruption that the stall benchmark also runs.
func sharedCase(d disruption.Disruption) disruptionCase {
	return disruptionCase{name: d.Name, apply: func(s *scenario, t *testing.T) {
		repair, err := d.Apply(t.Context(), s.probe)
		require.NoError(t, err)
		s.repair = repair
	}}
}

// runDisruptions runs a subtest for each case. After each one, the relay must resume, and all replicas must be
// identical and contain every acknowledged record.
func (c cluster) runDisruptions(t *testing.T, cases ...disruptionCase) {
	for _, tc := range cases {
		runStep(t, tc.name, func(t *testing.T) { startScenario(t, c, tc.name).run(t, tc) })
	}
}

// scenario is the state of one disruption.
type scenario struct {
	cluster
	probe *disruption.Probe
	// repair, if the disruption sets it, is called after the probe has made progress despite the fault.
	repair disruption.Repair
}

func startScenario(t *testing.T, c cluster, topic string) *scenario {
	probe, err := disruption.StartProbe(t.Context(), c.Testbed, topic)
	require.NoError(t, err)
	c.deleteOnCleanup(t, topic)
	t.Cleanup(probe.Close)
	return &scenario{cluster: c, probe: probe}
}

func (s *scenario) run(t *testing.T, tc disruptionCase) {
	probe := workload{Steady: s.probe.Steady, cluster: s.cluster, topic: s.probe.Topic}
	shrinks := s.brokerLogLines(t, isrShrinkMessage)
	tc.apply(s, t)
	probe.awaitAcks(t, disruption.ProbeRate)
	if !tc.mayShrinkISR {
		// Without a fallback, the probe would also resume once the leader has removed the followers from the ISR.
		assert.Equal(t, shrinks, s.brokerLogLines(t, isrShrinkMessage), "the ISR must not shrink")
		assert.NoError(t, probe.Err())
	}
	if s.repair != nil {
		require.NoError(t, s.repair(t.Context()))
	}
	s.awaitFullISR(t)
	isInstalled := s.Zones[leaderZone].Daemon != nil
	if isInstalled {
		require.NoError(t, s.probe.AwaitBucketTraffic(t.Context()))
	}
	probe.verify(t)
}

func (s *scenario) awaitFullISR(t *testing.T) {
	t.Helper()
	require.NoError(t, s.probe.AwaitFullISR(t.Context()))
}

// inject applies a fault to a zone, and returns its repair.
func (c cluster) inject(t *testing.T, fault disruption.Fault, z *testbed.Zone) disruption.Repair {
	t.Helper()
	repair, err := fault(t.Context(), c.Testbed, z)
	require.NoError(t, err)
	return repair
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

// pauseFollower simulates a one-second GC pause, during which the agent processes no heartbeats.
func (s *scenario) pauseFollower(t *testing.T) {
	resume := s.inject(t, disruption.PauseBroker, s.Zones[followerZone])
	time.Sleep(time.Second)
	require.NoError(t, resume(t.Context()))
}

func (s *scenario) crashFollower(t *testing.T) {
	restart := s.inject(t, disruption.KillBroker, s.Zones[followerZone])
	require.NoError(t, restart(t.Context()))
	s.awaitFullISR(t)
}

// losePower restarts a follower with a shorter log, whose missing records are no longer in the leader's index.
func (s *scenario) losePower(t *testing.T) {
	z := s.Zones[followerZone]
	z.Broker.Kill()
	require.NoError(t, s.TruncateLogs(z, s.probe.Topic, disruption.ProbePartitions))
	require.NoError(t, z.Broker.Start(t.Context()))
	s.awaitFullISR(t)
}

// electUncleanLeader elects an out-of-sync replica. The old leader must truncate exactly the unreplicated records.
func (s *scenario) electUncleanLeader(t *testing.T) {
	ctx, oldLeader, newLeader := t.Context(), s.Zones[leaderZone].Broker, s.Zones[followerZone].Broker
	const records = 100
	// An idempotent producer would get sequence errors after the data loss.
	w := s.fillTopic(t, records, load.SteadyConfig{Topic: "lossy", Bytes: disruption.ProbeRecordBytes, NonIdempotent: true}, nil)
	s.reassign(t, w.topic, 1, 2)
	require.NoError(t, newLeader.Stop(ctx))
	divergedAt := time.Now()
	w.send(t, records)
	oldLeader.Kill()
	require.NoError(t, newLeader.Start(ctx))
	require.NoError(t, s.ElectUnclean(ctx, w.topic, int32(newLeader.ID)))
	electedAt := time.Now()
	w.send(t, records)
	require.NoError(t, oldLeader.Start(ctx))
	s.compareReplicas(t, w.topic)

	result, err := w.Audit(ctx)
	require.NoError(t, err)
	assert.Zero(t, result.Duplicates, "duplicates")
	assert.Len(t, result.Lost, records)
	for _, lost := range result.Lost {
		require.WithinRange(t, lost.Acked, divergedAt, electedAt, "a replicated record was lost")
	}
}
