//go:build integration

package relay_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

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
	isRelayed                          bool
	acksOne, nonIdempotent, idempotent workload
	leader                             int32
	// stalls counts the changes after which the idempotent producer waited for more than two seconds.
	stalls int
}

// changeCost holds the lost acks=1 records and the duplicates per leader change, and the number of stalls.
type changeCost struct {
	Lost, Duplicates float64
	Stalls           int
}

// TestPlannedLeaderChanges compares preferred elections and controlled shutdowns with and without the relay, under Java
// producers of 100 records per second. Only the soak tier makes enough of them to compare the means.
func TestPlannedLeaderChanges(t *testing.T) {
	c := startCluster(t, testbed.Config{NoProxies: true, RelayAll: true, FreeRequests: true, Kafka: kafka.Config{
		OneController: true, Properties: map[string]string{"auto.leader.rebalance.enable": "false"},
	}})
	var direct, relayed changeCost
	if fixture.Soak() {
		t.Run("direct", func(t *testing.T) { direct = c.changeLeaders(t, false) })
	}
	require.NoError(t, c.SetRelay(t.Context(), true))
	t.Run("relayed", func(t *testing.T) { relayed = c.changeLeaders(t, true) })
	if fixture.Soak() {
		assert.LessOrEqual(t, relayed.Lost, 2*direct.Lost+1)
		assert.LessOrEqual(t, relayed.Duplicates, 2*direct.Duplicates+1)
		assert.LessOrEqual(t, relayed.Stalls, direct.Stalls)
	}
}

func (c cluster) changeLeaders(t *testing.T, isRelayed bool) changeCost {
	start := func(name string, cfg load.SteadyConfig, settings ...string) workload {
		cfg.Topic, cfg.Partitions, cfg.Rate, cfg.Pipelined = fmt.Sprint(name, "-", isRelayed), 1, 100, true
		c.createTopic(t, cfg.Topic, 1, nil)
		cfg.Program = c.clientProgram(t, cfg.Topic, "Produce.java", cfg.Topic, settings...)
		return c.produce(t, cfg)
	}
	l := &leaderChanges{
		cluster: c, isRelayed: isRelayed, leader: 1,
		acksOne:       start("acks-1", load.SteadyConfig{Bytes: 2000, Acks: kgo.LeaderAck(), MayReorder: true}, "acks=1"),
		nonIdempotent: start("non-idempotent", load.SteadyConfig{NonIdempotent: true, MayReorder: true}, "enable.idempotence=false"),
		idempotent:    start("idempotent", load.SteadyConfig{}),
	}
	elections, shutdowns := byTier(2, 16), byTier(1, 4)
	for range elections {
		l.change(t, l.elect)
	}
	for range shutdowns {
		l.change(t, l.restart)
	}
	if isRelayed {
		assert.Len(t, c.brokerLogLines(t, "The relayed topics are direct for the shutdown"), shutdowns)
	}
	n := float64(elections + shutdowns)
	cost := changeCost{float64(len(l.acksOne.audit(t).Lost)) / n, float64(l.nonIdempotent.audit(t).Duplicates) / n, l.stalls}
	t.Logf("%d elections and %d shutdowns: %+v", elections, shutdowns, cost)
	l.nonIdempotent.verify(t)
	l.idempotent.verify(t)
	return cost
}

func (l *leaderChanges) workloads() []workload {
	return []workload{l.acksOne, l.nonIdempotent, l.idempotent}
}

func (l *leaderChanges) zone() *testbed.Zone { return l.Zones[l.leader-1] }

// change waits for the steady state, and then moves the leadership.
func (l *leaderChanges) change(t *testing.T, move func(*testing.T)) {
	for _, w := range l.workloads() {
		w.awaitAcks(t, 1)
		if l.isRelayed {
			awaitRoute(t, l.zone(), w.topic, true, "matches walbridge.topics.include")
		}
	}
	l.idempotent.awaitAcks(t, 50)
	start := time.Now()
	move(t)
	l.leader = 3 - l.leader
	l.idempotent.awaitAcks(t, 50)
	latency := l.idempotent.MaxLatency(start)
	t.Logf("%s: highest latency %v", start.Format(time.TimeOnly), latency.Round(time.Millisecond))
	if latency > 2*time.Second {
		l.stalls++
	}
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
	time.Sleep(2 * time.Second)
	if l.isRelayed && !fixture.Soak() {
		fixture.Eventually(t, "the leader expects the election", func(ctx context.Context) error {
			route := findRoute(relayStatus(t, l.zone()), l.acksOne.topic)
			return errors.Join(fixture.ErrorUnless(route.GetDirectPartitions() == 1, "route: %v", route), l.AwaitDirect(ctx))
		})
	}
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
