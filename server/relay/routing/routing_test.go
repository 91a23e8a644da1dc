package routing_test

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/routing"
)

const interval = 500 * time.Millisecond

// leader feeds samples to the policy and counts the route changes of the first topic.
type leader struct {
	policy  routing.Policy
	routes  map[routing.TopicID]routing.Route
	changes int
}

func newLeader() *leader {
	minRate := func(followers float64) float64 { return 12.8e6 / followers }
	return &leader{policy: routing.Policy{Auto: true, MinRate: minRate}}
}

func (l *leader) route() routing.Route { return l.routes[routing.TopicID{}] }

// run repeats the samples for a duration and returns the first topic's route.
func (l *leader) run(d time.Duration, topics ...routing.Sample) routing.Route {
	samples := map[routing.TopicID]routing.Sample{}
	for i, s := range topics {
		samples[routing.TopicID{byte(i)}] = s
	}
	for range d / interval {
		before := l.route().Relayed
		if l.routes = l.policy.Decide(l.routes, samples, interval); l.route().Relayed != before {
			l.changes++
		}
	}
	return l.route()
}

func acks1(mbPerSecond float64) routing.Sample {
	bytes := uint64(mbPerSecond * 1e6 * interval.Seconds())
	return routing.Sample{Rule: walbridgev1.TopicRule_TOPIC_RULE_NONE, Bytes: bytes, EligibleBytes: bytes, Followers: 2}
}

// direct adds three partitions, of which the agent keeps some direct.
func direct(latencyBound, leaderChanges int, producer *string, s routing.Sample) routing.Sample {
	s.Partitions, s.LatencyBound, s.LeaderChanges, s.Producer = 3, latencyBound, leaderChanges, producer
	s.EligibleBytes = s.Bytes * uint64(3-latencyBound-leaderChanges) / 3
	return s
}

func rf2(s routing.Sample) routing.Sample {
	s.Followers = 1
	return s
}

func with(rule string, s routing.Sample) routing.Sample {
	s.Rule = walbridgev1.TopicRule(walbridgev1.TopicRule_value["TOPIC_RULE_"+rule])
	return s
}

func TestRemedy(t *testing.T) {
	route := func(s routing.Sample) routing.Route { return newLeader().run(time.Minute, s) }
	require.Contains(t, route(acks1(1)).Remedy, "relay.latency_target", "below the broker's minimum rate")
	require.NotContains(t, route(acks1(0.05)).Remedy, "relay.latency_target", "below the topic's minimum rate, which is fixed")
	for _, s := range []routing.Sample{acks1(1), acks1(0.05), direct(1, 0, nil, acks1(20))} {
		require.True(t, route(s).Selectable, "%+v", s)
	}
	for _, s := range []routing.Sample{
		acks1(20), with("NONE", routing.Sample{}), with("UNSPECIFIED", acks1(20)), with("EXCLUDED", acks1(20)),
		direct(0, 1, nil, acks1(20)),
	} {
		require.False(t, route(s).Selectable, "%+v", s)
	}
}

func expect(t *testing.T, got routing.Route, relayed bool, reason string) {
	t.Helper()
	if got.Relayed && got.DirectPartitions == 0 && got.Remedy != "" {
		t.Errorf("got %+v, want no remedy for a relayed topic", got)
	}
	if got.Relayed != relayed || !strings.Contains(got.Reason+"; "+got.Remedy, reason) {
		t.Errorf("got %+v, want relayed=%t because %q", got, relayed, reason)
	}
}

func TestRouting(t *testing.T) {
	for name, c := range map[string]struct {
		topic, other routing.Sample
		relayed      bool
		reason       string
	}{
		"bulk":                    {acks1(20), acks1(0), true, "high volume"},
		"latency-bound":           {direct(3, 0, new("app"), acks1(20)), acks1(20), false, `3 of 3 partitions are direct: producer "app"`},
		"small, latency-bound":    {direct(3, 0, new("app"), acks1(0.01)), acks1(20), false, "below 0.1 MB/s"},
		"partly latency-bound":    {direct(1, 0, nil, acks1(20)), acks1(0), true, "1 of 3 partitions are direct: acks=all"},
		"leader change":           {direct(0, 2, nil, with("INCLUDED", acks1(1))), acks1(0), true, "2 of 3 partitions are direct: a leader"},
		"excluded, leader change": {direct(0, 2, nil, with("EXCLUDED", acks1(0))), acks1(0), false, "exclude"},
		"topics share objects":    {acks1(4), acks1(4), true, "high volume"},
		"opted-in topics count":   {acks1(1), with("INCLUDED", acks1(20)), true, "high volume"},
		"direct topics do not":    {acks1(4), with("EXCLUDED", acks1(20)), false, "total 4.00 MB/s, below 6.40"},
		"RF=2 needs more volume":  {rf2(acks1(8)), acks1(0), false, "total 8.00 MB/s, below 12.80"},
		"RF=2 and RF=3 add up":    {rf2(acks1(8)), acks1(3), true, "high volume"},
		"small next to bulk":      {acks1(0.05), acks1(20), false, "below 0.1 MB/s"},
		"enabled":                 {with("TOPIC_ENABLED", acks1(0.01)), acks1(0), true, "enable=true"},
		"included":                {with("INCLUDED", acks1(0)), acks1(0), true, "include"},
		"disabled":                {with("TOPIC_DISABLED", acks1(20)), acks1(0), false, "enable=false"},
		"excluded":                {with("EXCLUDED", acks1(20)), acks1(0), false, "exclude"},
		"internal":                {with("INTERNAL", acks1(20)), acks1(0), false, "internal"},
		"invalid configuration":   {with("UNSPECIFIED", acks1(20)), acks1(0), false, "invalid"},
		"replicas in a single AZ": {with("TOPIC_ENABLED", routing.Sample{Bytes: 1e8}), acks1(0), false, "another rack"},
	} {
		t.Run(name, func(t *testing.T) {
			expect(t, newLeader().run(time.Minute, c.topic, c.other), c.relayed, c.reason)
		})
	}
	t.Run("extreme prices", func(t *testing.T) {
		l := newLeader()
		l.policy.MinRate = func(float64) float64 { return 0 }
		expect(t, l.run(time.Minute, acks1(0.05), with("INCLUDED", acks1(0))), false, "below 0.1 MB/s")
		expect(t, l.run(time.Minute, acks1(0.2), with("INCLUDED", acks1(0))), true, "high volume")
		l.policy.MinRate = func(float64) float64 { return math.Inf(1) }
		expect(t, l.run(interval, acks1(100)), false, "costs more")
	})
	t.Run("automatic routing off", func(t *testing.T) {
		l := newLeader()
		l.run(time.Minute, acks1(20))
		l.policy.Auto = false
		expect(t, l.run(interval, acks1(20)), false, "auto.routing.enable=false")
		expect(t, l.run(interval, with("TOPIC_ENABLED", acks1(20))), true, "")
	})
	t.Run("hysteresis", func(t *testing.T) {
		l := newLeader()
		expect(t, l.run(2*time.Second, acks1(20)), false, "if this lasts 3s")
		for range 20 {
			l.run(time.Minute, acks1(7))
			l.run(5*time.Second, acks1(0))
			l.run(time.Minute, acks1(4))
		}
		if l.changes != 1 {
			t.Errorf("%d route changes, want 1", l.changes)
		}
		expect(t, l.run(15*time.Second, acks1(2)), false, "low volume")
	})
	t.Run("an unreported topic is forgotten", func(t *testing.T) {
		l := newLeader()
		l.run(time.Minute, acks1(20))
		if l.run(interval); len(l.routes) != 0 {
			t.Errorf("routes: %v", l.routes)
		}
	})
}
