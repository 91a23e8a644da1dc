//go:build integration

package relay_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// leaderChanges moves the leadership of three topics between brokers 1 and 2. Broker 3 is the controller.
type leaderChanges struct {
	cluster
	acksOne, nonIdempotent, idempotent workload
	leader                             int32
}

// TestPlannedLeaderChanges checks that relayed topics become direct before preferred elections and controlled shutdowns,
// under Java producers of 100 records per second. It logs the lost acks=1 records and the duplicates.
func TestPlannedLeaderChanges(t *testing.T) {
	const elections, shutdowns = 2, 1
	c := startCluster(t, testbed.Config{NoProxies: true, RelayAll: true, FreeRequests: true, Kafka: kafka.Config{
		OneController: true, Properties: map[string]string{"auto.leader.rebalance.enable": "false"},
	}})
	require.NoError(t, c.SetRelay(t.Context(), true))
	start := func(topic string, cfg load.SteadyConfig, settings ...string) workload {
		cfg.Topic = topic
		cfg.Partitions = 1
		cfg.Rate = 100
		cfg.Pipelined = true
		c.createTopic(t, topic, 1, nil)
		cfg.Program = c.clientProgram(t, topic, "Produce.java", topic, settings...)
		return c.produce(t, cfg)
	}
	l := &leaderChanges{
		cluster: c, leader: 1,
		acksOne:       start("acks-1", load.SteadyConfig{Bytes: 2000, Acks: kgo.LeaderAck(), MayReorder: true}, "acks=1"),
		nonIdempotent: start("non-idempotent", load.SteadyConfig{NonIdempotent: true, MayReorder: true}, "enable.idempotence=false"),
		idempotent:    start("idempotent", load.SteadyConfig{}),
	}
	for range elections {
		l.change(t, l.elect)
	}
	for range shutdowns {
		l.change(t, l.restart)
	}
	assert.Len(t, c.brokerLogLines(t, "The relayed topics are direct for the shutdown"), shutdowns)
	t.Logf("%d records lost and %d duplicated", len(l.acksOne.audit(t).Lost), l.nonIdempotent.audit(t).Duplicates)
	l.nonIdempotent.verify(t)
	l.idempotent.verify(t)
}

func (l *leaderChanges) workloads() []workload {
	return []workload{l.acksOne, l.nonIdempotent, l.idempotent}
}

func (l *leaderChanges) zone() *testbed.Zone { return l.Zones[l.leader-1] }

// change waits for the steady state, and then moves the leadership.
func (l *leaderChanges) change(t *testing.T, move func(*testing.T)) {
	for _, w := range l.workloads() {
		w.awaitAcks(t, 1)
		awaitRoute(t, l.zone(), w.topic, true, "matches "+topicsKey)
	}
	l.idempotent.awaitAcks(t, 50)
	move(t)
	l.leader = 3 - l.leader
	l.idempotent.awaitAcks(t, 50)
}

// preferOther makes the other broker the preferred leader.
func (l *leaderChanges) preferOther(t *testing.T) {
	for _, w := range l.workloads() {
		require.NoError(t, l.StartReassignment(t.Context(), w.topic, func(int32) []int32 { return []int32{3 - l.leader, l.leader, 3} }))
	}
}

func (l *leaderChanges) awaitPreferredLeaders(t *testing.T) {
	for _, w := range l.workloads() {
		require.NoError(t, l.AwaitInSync(t.Context(), w.topic))
	}
}

func (l *leaderChanges) elect(t *testing.T) {
	l.preferOther(t)
	fixture.Eventually(t, "the leader expects the election", func(ctx context.Context) error {
		route := findRoute(relayStatus(t, l.zone()), l.acksOne.topic)
		return errors.Join(fixture.ErrorUnless(route.GetDirectPartitions() == 1, "route: %v", route), l.AwaitDirect(ctx))
	})
	_, err := l.Admin().ElectLeaders(t.Context(), kadm.ElectPreferredReplica, nil)
	require.NoError(t, err)
	l.awaitPreferredLeaders(t)
}

func (l *leaderChanges) restart(t *testing.T) {
	require.NoError(t, l.zone().Broker.Stop(t.Context()))
	l.preferOther(t) // Only now, so that the shutdown is not predicted, and no election follows it.
	require.NoError(t, l.zone().Broker.Start(t.Context()))
	l.awaitPreferredLeaders(t)
}
