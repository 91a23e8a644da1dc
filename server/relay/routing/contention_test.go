package routing_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/routing"
)

// runNextTo runs the bulk topic next to a client of a direct topic, whose requests take 4 ms.
func (l *leader) runNextTo(d time.Duration, bulk routing.Sample, c client) routing.Route {
	traffic := c.step(rand.New(rand.NewPCG(1, 2)), false, 0.004, 1)
	l.producers = []routing.Producer{{Traffic: traffic, Topics: []routing.TopicID{{1}}}}
	return l.run(d, bulk, with("TOPIC_DISABLED", acksAll(1)))
}

func saturating() client {
	return client{rate: 50e6, window: 5, batch: 16e3, linger: 0.001, partitions: 1}
}

// keyed keeps a client's connection busy with small requests, as keyed records for many partitions do.
func keyed(c client) client {
	c.linger, c.multiPartition = 0.001, !c.singlePartition
	c.batch = 16e3 // The model changes partitions after each batch.
	return c
}

func TestContention(t *testing.T) {
	for name, test := range map[string]struct {
		pressure float64
		bulk     routing.Sample
		client   client
		relayed  bool
	}{
		"saturating producer on a busy host":  {0.4, acks1(20), saturating(), false},
		"saturating producer with spare CPUs": {0.39, acks1(20), saturating(), true},
		"producer with headroom":              {0.9, acks1(20), franzGo(5e6, 12), true},
		"busy librdkafka producer":            {0.9, acks1(20), keyed(librdkafka(0.3e6, 12)), false},
		"busy Java producer":                  {0.9, acks1(20), keyed(java(0.3e6, 12)), true},
		"librdkafka producer with headroom":   {0.9, acks1(20), librdkafka(0.1e6, 12), true},
		"small closed-loop producer":          {0.9, acks1(20), blocking(1, 0.0001), true},
		"explicitly selected topic":           {0.9, with("INCLUDED", acks1(20)), saturating(), true},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLeader()
			l.policy.Pipelining, l.policy.CPUPressure = true, test.pressure
			require.True(t, l.run(10*time.Second, test.bulk).Relayed)
			require.True(t, l.runNextTo(interval, test.bulk, test.client).Relayed, "after one sample")
			require.Equal(t, test.relayed, l.runNextTo(interval, test.bulk, test.client).Relayed, "after two samples")
			require.Equal(t, test.relayed, l.runNextTo(time.Hour, test.bulk, test.client).Relayed, "after an hour")
			require.LessOrEqual(t, l.changes, 2)
		})
	}
}

// The time between a response and the next read is not measured, so a saturating producer can seem to have headroom.
func TestFastProducerHasContention(t *testing.T) {
	l := newLeader()
	l.policy.CPUPressure = 0.9
	require.True(t, l.run(10*time.Second, acks1(20)).Relayed)
	l.producers = []routing.Producer{{Topics: []routing.TopicID{{1}}, Traffic: &walbridgev1.ProducerTraffic{
		Requests: 500, Bytes: 8e6, MaxPartitionBytes: 8e6, BusyMicros: 300_000, RequestMicros: 300_000,
		MaxInFlight: 2, MaxBatchBytes: 16e3,
	}}}
	expect(t, l.run(2*interval, acks1(20), acksAll(16)), false, "CPU contention")
}

func TestSlowRequestsAreNotContention(t *testing.T) {
	l := newLeader()
	l.policy.CPUPressure = 0.9
	l.producers = []routing.Producer{{Topics: []routing.TopicID{{1}}, Traffic: &walbridgev1.ProducerTraffic{
		Requests: 10, Bytes: 10e3, MaxPartitionBytes: 4e3, BusyMicros: 500_000, RequestMicros: 500_000,
		MaxInFlight: 2, MaxBatchBytes: 1e3,
	}}}
	expect(t, l.run(time.Minute, acks1(20), with("TOPIC_DISABLED", acksAll(0.02))), true, "high volume")
}

// Pipelining gives these producers more capacity than they have on the direct route.
func TestRelayableProducerIsNotContention(t *testing.T) {
	for name, c := range map[string]client{"librdkafka": keyed(librdkafka(0.3e6, 12)), "Java": java(1e6, 1)} {
		t.Run(name, func(t *testing.T) {
			l := newLeader()
			l.policy.Pipelining, l.policy.CPUPressure = true, 0.9
			traffic := c.step(rand.New(rand.NewPCG(1, 2)), false, 0.005, 1)
			l.producers = []routing.Producer{{Traffic: traffic, Topics: []routing.TopicID{{}}}}
			expect(t, l.run(5*time.Second, acksAll(20)), true, "headroom")
		})
	}
}

func TestStarvedProducerHasContention(t *testing.T) {
	l, c := newLeader(), java(1.5e6, 1)
	l.policy.CPUPressure = 0.9
	traffic := c.step(rand.New(rand.NewPCG(1, 2)), false, 0.04, 1) // 0.4 MB/s
	l.producers = []routing.Producer{{Traffic: traffic, Topics: []routing.TopicID{{1}}}}
	expect(t, l.run(10*time.Second, acks1(20), acksAll(0.4)), false, "CPU contention")
}

// If the pressure is the relay's own, it ends whenever the topic is direct.
func TestContentionDoesNotFlap(t *testing.T) {
	l := newLeader()
	var relayedFor time.Duration
	for range time.Hour / interval {
		if l.policy.CPUPressure = 0; l.route().Relayed {
			l.policy.CPUPressure, relayedFor = 0.5, relayedFor+interval
		}
		l.runNextTo(interval, acks1(20), saturating())
	}
	expect(t, l.route(), false, "within the last 32m0s: CPU contention")
	require.LessOrEqual(t, relayedFor, 5*time.Second)
}

func TestHoldResets(t *testing.T) {
	for quiet, want := range map[time.Duration]string{50 * time.Minute: "2m0s", 70 * time.Minute: "30s"} {
		l := newLeader()
		l.policy.CPUPressure = 0.5
		for range 3 {
			l.producers = nil
			require.True(t, l.run(quiet, acks1(20)).Relayed)
			l.runNextTo(5*time.Second, acks1(20), saturating())
		}
		l.producers = nil
		expect(t, l.run(interval, acks1(20)), false, "within the last "+want)
	}
}

func TestFleetOnABusyHostStaysRelayed(t *testing.T) {
	m := newModel(slices.Repeat([]client{java(1e6, 12)}, 20)...)
	m.policy.CPUPressure = 0.9
	expect(t, m.runFor(10*time.Minute), true, "headroom")
	require.Equal(t, 1, m.changes, "route changes")
}
