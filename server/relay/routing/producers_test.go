package routing_test

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/routing"
)

// client is a fluid model of a producer with 1,000-byte records. Its traffic depends on the latency of its route.
type client struct {
	// rate is the offered load in bytes per second. If threads is set, each thread instead waits for its last record.
	rate, threads float64
	// window is max.in.flight.requests.per.connection, batch is batch.size, and linger is in seconds.
	window, batch, linger float64
	partitions            int
	// singlePartition sends one batch per request, like librdkafka.
	singlePartition bool

	backlog               float64
	maxInFlight, maxBatch uint32
	multiPartition        bool
}

const record = 1000

func java(rate float64, partitions int) client {
	return client{rate: rate, window: 5, batch: 16e3, linger: 0.005, partitions: partitions}
}

func librdkafka(rate float64, partitions int) client {
	return client{rate: rate, window: 1e6, batch: 1e6, linger: 0.005, partitions: partitions, singlePartition: true}
}

func franzGo(rate float64, partitions int) client {
	return client{rate: rate, window: 5, batch: 1e6, linger: 0.01, partitions: partitions}
}

func blocking(threads, linger float64) client {
	return client{threads: threads, window: min(threads, 5), batch: 16e3, linger: linger, partitions: 12}
}

// step returns the traffic of one interval, in which the client runs for the given fraction of the time.
func (c *client) step(random *rand.Rand, relayed bool, latency, running float64) *walbridgev1.ProducerTraffic {
	seconds := interval.Seconds() * running
	c.backlog += c.rate * interval.Seconds()
	if c.threads > 0 {
		c.backlog = c.threads * record * seconds / (latency + c.linger)
	}
	requestBytes := c.batch
	if !c.singlePartition {
		requestBytes *= float64(c.partitions)
	}
	window := 1.0
	if relayed {
		window = min(c.window, 64, math.Ceil(4<<20/min(requestBytes, c.backlog*c.linger/seconds)))
	}
	requests := math.Ceil(min(c.backlog/record, seconds/c.linger, window*seconds/latency))
	bytes := min(c.backlog, requests*requestBytes)
	c.backlog -= bytes
	// The sticky partitioner fills one batch at a time, and skips partitions that have one in every request.
	partitions := make([]float64, c.partitions)
	for left := bytes; left > 0; {
		if i := random.IntN(c.partitions); partitions[i] < requests*c.batch {
			partitions[i] += min(left, c.batch)
			left -= c.batch
		}
	}
	inFlight := requests * latency / seconds
	c.maxInFlight = max(c.maxInFlight, uint32(min(window, math.Ceil(inFlight))))
	if c.window > 1 && inFlight > 0.9 {
		c.maxInFlight = max(c.maxInFlight, 2)
	}
	c.maxBatch = max(c.maxBatch, uint32(min(c.batch, bytes/requests)))
	// The sticky partitioner combines partitions only if requests are nearly as large as a batch.
	c.multiPartition = c.multiPartition || c.partitions > 1 && !c.singlePartition && bytes/requests > c.batch*0.7
	return &walbridgev1.ProducerTraffic{
		ClientId: "app", Requests: uint32(requests), Bytes: uint64(bytes),
		MaxPartitionBytes: uint64(slices.Max(partitions)), MultiPartition: c.multiPartition,
		BusyMicros: uint64(min(1, inFlight) * seconds * 1e6), RequestMicros: uint64(requests * latency * 1e6),
		MaxInFlight: c.maxInFlight, MaxBatchBytes: c.maxBatch,
	}
}

// model runs clients against the policy. The topic also has 20 MB/s of acks=1 traffic.
type model struct {
	*leader
	random  *rand.Rand
	clients []client
	// direct and relayed are the ranges of the request latency, in seconds.
	direct, relayed [2]float64
	// relayedFor is the total time on the relay, and longest the longest stay.
	relayedFor, stay, longest time.Duration
}

func newModel(clients ...client) *model {
	m := &model{
		leader: newLeader(), random: rand.New(rand.NewPCG(1, 2)), clients: clients,
		direct: [2]float64{0.005, 0.03}, relayed: [2]float64{0.03, 0.06},
	}
	m.policy.Pipelining = true
	return m
}

func (m *model) step(extraLatency, running float64) {
	relayed, bounds := m.route().Relayed, m.direct
	if m.stay += interval; relayed {
		bounds, m.relayedFor, m.longest = m.relayed, m.relayedFor+interval, max(m.longest, m.stay)
	} else {
		m.stay = 0
	}
	latency := bounds[0] + m.random.Float64()*(bounds[1]-bounds[0]) + extraLatency
	sample := acks1(20)
	m.producers = nil
	for i := range m.clients {
		traffic := m.clients[i].step(m.random, relayed, latency, running)
		traffic.Id = uint64(i)
		m.producers = append(m.producers, routing.Producer{Traffic: traffic, Topics: []routing.TopicID{{}}})
		sample.AcksAll = true
	}
	m.run(interval, sample)
}

func (m *model) runFor(d time.Duration) routing.Route {
	for range d / interval {
		m.step(0, 1)
	}
	return m.route()
}

func TestFleetStaysRelayed(t *testing.T) {
	fleet := java(1e6, 12)
	fleet.backlog = 3e6 // from starting the JVM
	m := newModel(slices.Repeat([]client{fleet}, 20)...)
	expect(t, m.runFor(6*time.Second), true, "headroom")
	for range 100 {
		m.step(0.2, 1) // a latency spike
		m.runFor(2 * time.Second)
		m.step(0.4, 1) // a stall of the broker, and the burst after it
		m.step(0.4, 1)
		m.runFor(2 * time.Second)
		m.step(0, 0.05) // a GC pause of the clients
		m.step(0, 0.05)
		m.runFor(2 * time.Second)
	}
	require.Equal(t, 1, m.changes, "route changes; the route is %+v", m.route())
	for _, c := range m.clients {
		require.Less(t, c.backlog, 1.0*record, "backlog")
	}
}

// A default Java producer on a fast direct route sends one partition per request. That does not limit it when relayed.
func TestStickyPartitionerHasHeadroom(t *testing.T) {
	m := newModel(java(1e6, 12))
	m.direct, m.policy.Latency = [2]float64{0.002, 0.005}, 50*time.Millisecond
	expect(t, m.runFor(10*time.Minute), true, "headroom")
	require.Equal(t, 1, m.changes, "route changes")
}

func TestProducersWithHeadroom(t *testing.T) {
	for name, c := range map[string]client{
		"slow synchronous":        {rate: 5 * record, window: 1, batch: 16e3, linger: 0.005, partitions: 1},
		"Java on one partition":   java(0.5e6, 1),
		"librdkafka at 200 per s": librdkafka(200*record, 12),
		"franz-go":                franzGo(0.2e6, 1),
	} {
		t.Run(name, func(t *testing.T) {
			m := newModel(c)
			expect(t, m.runFor(10*time.Minute), true, "headroom")
			require.Equal(t, 1, m.changes, "route changes")
		})
	}
}

func TestLatencyBoundProducers(t *testing.T) {
	const unlimited = 1e9
	for name, c := range map[string]struct {
		client client
		remedy string
	}{
		"Java, 1 partition":       {java(unlimited, 1), "raise batch.size"},
		"Java, 12 partitions":     {java(unlimited, 12), "raise batch.size"},
		"Java at 5 MB/s":          {java(5e6, 1), "raise batch.size"},
		"librdkafka":              {librdkafka(unlimited, 12), "compression.type"},
		"franz-go":                {franzGo(unlimited, 12), "compression.type"},
		"synchronous":             {blocking(1, 0.0002), "asynchronous sends"},
		"synchronous with linger": {blocking(1, 0.005), "asynchronous sends"},
	} {
		t.Run(name+" stays direct", func(t *testing.T) {
			m := newModel(c.client)
			expect(t, m.runFor(time.Minute), false, `acks=all producer "app" is latency-bound`)
			require.Zero(t, m.changes, "route changes")
		})
		t.Run(name+" joins a relayed topic", func(t *testing.T) {
			m := newModel()
			expect(t, m.runFor(time.Minute), true, "high volume")
			m.clients = []client{c.client}
			expect(t, m.runFor(1500*time.Millisecond), false, c.remedy)
			m.runFor(5 * time.Minute)
			require.Equal(t, 2, m.changes, "route changes")
		})
	}
}

// relayTraffic returns a relayed topic's model, and a function that reports one more interval of a producer that has
// overlapped requests before.
func relayTraffic(t *testing.T) (*model, func(requests, busyPeriods uint32, inFlight time.Duration)) {
	m := newModel()
	expect(t, m.runFor(time.Minute), true, "high volume")
	return m, func(requests, busyPeriods uint32, inFlight time.Duration) {
		m.producers = []routing.Producer{{Topics: []routing.TopicID{{}}, Traffic: &walbridgev1.ProducerTraffic{
			ClientId: "app", Requests: requests, BusyPeriods: busyPeriods, Bytes: uint64(requests) * record,
			RequestMicros: uint64(inFlight.Microseconds()), MaxInFlight: 3,
		}}}
		m.run(interval, acksAll(20))
	}
}

func TestBlockingProducerJoinsRelayedTopic(t *testing.T) {
	for name, c := range map[string]struct {
		requests, busyPeriods uint32
		samples               int
	}{
		"future at 30 ms": {14, 14, 3}, "flush at 30 ms": {42, 14, 3},
		"future at 220 ms": {2, 2, 10}, "flush at 220 ms": {6, 2, 10},
	} {
		t.Run(name, func(t *testing.T) {
			m, report := relayTraffic(t)
			for range c.samples {
				expect(t, m.route(), true, "high volume")
				report(c.requests, c.busyPeriods, time.Duration(c.requests/c.busyPeriods)*interval*85/100)
			}
			expect(t, m.route(), false, `"app" is latency-bound; use asynchronous sends, and flush less often`)
		})
	}
}

// A timer of about one round trip looks like a blocking producer, until its rate on the direct route is known.
func TestTimerCostsOneHold(t *testing.T) {
	m, report := relayTraffic(t)
	for range time.Hour / interval {
		inFlight := interval / 10
		if m.route().Relayed {
			inFlight = interval * 85 / 100
		}
		report(14, 14, inFlight)
	}
	expect(t, m.route(), true, "headroom")
	require.Equal(t, 3, m.changes, "route changes")
}

// Random arrivals look most like a blocking producer at one request per round trip.
func TestRandomArrivalsStayRelayed(t *testing.T) {
	for _, latency := range []time.Duration{30 * time.Millisecond, 250 * time.Millisecond} {
		m, report := relayTraffic(t)
		var arrivals []time.Duration
		for at := time.Duration(0); at < time.Hour; at += time.Duration(m.random.ExpFloat64() * float64(latency)) {
			arrivals = append(arrivals, at)
		}
		first := 1 // The first arrival that is in flight during the interval.
		for from := time.Duration(0); from < time.Hour; from += interval {
			var requests, busyPeriods uint32
			var inFlight time.Duration
			for i := first; i < len(arrivals) && arrivals[i] < from+interval; i++ {
				inFlight += min(arrivals[i]+latency, from+interval) - max(arrivals[i], from)
				if arrivals[i] >= from {
					if requests++; arrivals[i]-arrivals[i-1] > latency {
						busyPeriods++
					}
				}
				if arrivals[i]+latency <= from+interval {
					first = i + 1
				}
			}
			report(requests, busyPeriods, inFlight)
		}
		require.Equal(t, 1, m.changes, "route changes at %v; the route is %+v", latency, m.route())
	}
}

func TestLatencyBoundBurstsStayDirect(t *testing.T) {
	m := newModel()
	for range 10 {
		burst := java(1e9, 12)
		for range 4 {
			traffic := burst.step(m.random, false, 0.005, 1)
			m.producers = []routing.Producer{{Traffic: traffic, Topics: []routing.TopicID{{}}}}
			m.run(interval, acksAll(100))
		}
		m.producers[0].Traffic = &walbridgev1.ProducerTraffic{}
		m.run(8*time.Second, acks1(0))
	}
	require.Zero(t, m.changes, "route changes")
}

// TestVerification covers producers that pass the prediction.
func TestVerification(t *testing.T) {
	noLinger := librdkafka(5e6, 12)
	noLinger.linger = 0.0002
	for reason, c := range map[string]client{
		"slowed from":                       blocking(8, 0.005),
		"is latency-bound; raise linger.ms": noLinger,
	} {
		t.Run(reason, func(t *testing.T) {
			m := newModel(c)
			m.direct = [2]float64{0.005, 0.015}
			expect(t, m.runFor(20*time.Second), false, `within the last 30s: acks=all producer "app" `+reason)
			m.runFor(time.Hour)
			require.LessOrEqual(t, m.longest, 2*time.Second, "longest time on the relay")
			require.Equal(t, 2*7, m.changes, "route changes with holds of 30 s to 32 minutes")
		})
	}
}

func TestProducerRules(t *testing.T) {
	type traffic = walbridgev1.ProducerTraffic
	included, unmeasured := with("INCLUDED", acksAll(1)), acksAll(20)
	unmeasured.UnmeasuredProducers = true
	first, both := []routing.TopicID{{}}, []routing.TopicID{{}, {1}}
	synchronous := &traffic{Requests: 50, Bytes: 5000, RequestMicros: 450e3, MaxInFlight: 1}
	for name, c := range map[string]struct {
		traffic      *traffic
		topics       []routing.TopicID
		topic, other routing.Sample
		relayed      bool
		reason       string
	}{
		"idle":                {&traffic{}, both, acksAll(20), acksAll(20), true, "headroom"},
		"transactional":       {&traffic{Transactional: true}, first, acksAll(20), acks1(0), false, "is transactional"},
		"selected explicitly": {&traffic{Transactional: true}, first, included, acks1(0), true, "include"},
		"throttled":           {&traffic{Throttled: true}, first, acksAll(20), acks1(0), false, "quota"},
		"short-lived":         {&traffic{Closed: true}, first, acksAll(20), acks1(0), false, "short-lived"},
		"not reported":        {&traffic{}, both[1:], acksAll(20), acksAll(20), false, "not measured"},
		"partly reported":     {&traffic{}, first, unmeasured, acks1(0), false, "not measured"},
		"shared with opt-out": {&traffic{}, both, acksAll(20), with("EXCLUDED", acksAll(1)), false, "separate"},
		"bound by another":    {synchronous, both, acksAll(20), included, false, "latency-bound"},
		"other connection":    {synchronous, both[1:], acks1(20), acksAll(1), true, "high volume"},
		"hostile client id": {
			&traffic{ClientId: "\x1b\n" + strings.Repeat("x", 100), Throttled: true}, first, acksAll(20), acks1(0),
			false, `"\x1b\n` + strings.Repeat("x", 62) + `" is`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newModel().leader
			l.producers = []routing.Producer{{Traffic: c.traffic, Topics: c.topics}}
			expect(t, l.run(5*time.Second, c.topic, c.other), c.relayed, c.reason)
		})
	}
	t.Run("pipelining is disabled", func(t *testing.T) {
		m := newModel(java(1e6, 12))
		expect(t, m.runFor(time.Minute), true, "headroom")
		m.policy.Pipelining = false
		expect(t, m.runFor(interval), false, "acks=all producer within the last 30s")
	})
}
