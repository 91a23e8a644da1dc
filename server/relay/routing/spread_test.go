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

// spreadTopic simulates the requests to a topic with several leaders, all of which relay it at first.
type spreadTopic struct {
	leaders   []*leader
	producers []*spreadProducer
	random    *rand.Rand
	// gap returns the time from a producer's request with the given latency to its next one.
	gap func(latency time.Duration) time.Duration
	// sticky is the number of consecutive requests to one randomly chosen leader.
	sticky int

	// relayedFor is the mean time for which a leader has relayed the topic.
	now, relayedFor time.Duration
}

// spreadProducer has one connection to each leader.
type spreadProducer struct {
	id            uint64
	next          time.Duration
	sent, current int
	// pending holds the times at which each connection's requests in flight complete.
	pending     [][]time.Duration
	maxInFlight []uint32
}

// newSpreadTopic returns a topic with one synchronous producer.
func newSpreadTopic(leaders int, seed uint64) *spreadTopic {
	s := &spreadTopic{
		random: rand.New(rand.NewPCG(seed, 0)), sticky: 1,
		gap: func(latency time.Duration) time.Duration { return latency + 5*time.Millisecond },
	}
	for range leaders {
		m := newModel()
		m.runFor(10 * time.Second)
		m.changes = 0
		s.leaders = append(s.leaders, m.leader)
	}
	s.addProducer()
	return s
}

func (s *spreadTopic) addProducer() {
	p := &spreadProducer{
		next: s.now, pending: make([][]time.Duration, len(s.leaders)), maxInFlight: make([]uint32, len(s.leaders)),
	}
	if n := len(s.producers); n > 0 {
		p.id = s.producers[n-1].id + 1
	}
	s.producers = append(s.producers, p)
}

// sendAtRandom makes all producers asynchronous, with exponentially distributed gaps.
func (s *spreadTopic) sendAtRandom(meanGap time.Duration) {
	s.gap = func(time.Duration) time.Duration { return time.Duration(s.random.ExpFloat64() * float64(meanGap)) }
}

func (s *spreadTopic) runFor(d time.Duration) {
	sample := acksAll(20)
	sample.LeaderShare = 1 / float64(len(s.leaders))
	for range d / interval {
		s.now += interval
		for _, l := range s.leaders {
			l.producers = nil
		}
		for _, p := range s.producers {
			s.runProducer(p)
		}
		for _, l := range s.leaders {
			if l.run(interval, sample).Relayed {
				s.relayedFor += interval / time.Duration(len(s.leaders))
			}
		}
	}
}

// runProducer sends the requests of one interval, and reports them to the leaders.
func (s *spreadTopic) runProducer(p *spreadProducer) {
	traffic := make([]walbridgev1.ProducerTraffic, len(s.leaders))
	for ; p.next < s.now; p.sent++ {
		if p.sent%s.sticky == 0 {
			p.current = s.random.IntN(len(s.leaders))
		}
		latency := 3 * time.Millisecond
		if s.leaders[p.current].route().Relayed {
			latency = 40 * time.Millisecond
		}
		p.send(&traffic[p.current], latency)
		p.next += s.gap(latency)
	}
	for i, l := range s.leaders {
		t := &traffic[i]
		t.Id, t.ClientId, t.MaxInFlight = p.id, "app", p.maxInFlight[i]
		l.producers = append(l.producers, routing.Producer{Traffic: t, Topics: []routing.TopicID{{}}})
	}
}

func (p *spreadProducer) send(t *walbridgev1.ProducerTraffic, latency time.Duration) {
	pending := slices.DeleteFunc(p.pending[p.current], func(end time.Duration) bool { return end <= p.next })
	busy := latency
	if len(pending) > 0 {
		busy = max(0, p.next+latency-slices.Max(pending))
	} else {
		t.BusyPeriods++
	}
	p.pending[p.current] = append(pending, p.next+latency)
	p.maxInFlight[p.current] = max(p.maxInFlight[p.current], uint32(len(pending)+1))
	t.Requests++
	t.Bytes += record
	t.RequestMicros += uint64(latency.Microseconds())
	t.BusyMicros += uint64(busy.Microseconds())
}

func TestSynchronousProducerWithSeveralLeaders(t *testing.T) {
	for leaders, limit := range map[int]time.Duration{3: 2 * time.Second, 6: 6 * time.Second, 12: 20 * time.Second} {
		var delays []time.Duration
		for seed := range uint64(21) {
			s := newSpreadTopic(leaders, seed)
			for slices.ContainsFunc(s.leaders, func(l *leader) bool { return l.route().Relayed }) {
				require.Less(t, s.now, time.Minute, "%d leaders, seed %d: still relayed", leaders, seed)
				s.runFor(interval)
			}
			expect(t, s.leaders[0].route(), false, `"app" is latency-bound; use asynchronous sends`)
			delays = append(delays, s.now)

			s.runFor(10 * time.Minute)
			const directRate = 125
			require.Greater(t, float64(s.producers[0].sent)/s.now.Seconds(), 0.8*directRate, "%d leaders, seed %d", leaders, seed)
		}
		slices.Sort(delays)
		t.Logf("%d leaders: all direct after %v", leaders, delays)
		require.LessOrEqual(t, delays[len(delays)/2], limit, "median time until all %d leaders are direct", leaders)
	}
}

// A producer with headroom can look synchronous until it overlaps two requests or its direct rate is known.
func TestHeadroomWithSeveralLeaders(t *testing.T) {
	for name, c := range map[string]struct {
		gap              time.Duration
		isRandom         bool
		sticky, maxHolds int
	}{
		"slow timer":             {time.Second, false, 16, 0},
		"fast timer":             {time.Millisecond, false, 16, 0},
		"timer, keyed":           {100 * time.Millisecond, false, 1, 1},
		"timer, small records":   {100 * time.Millisecond, false, 160, 1},
		"timer, sticky":          {100 * time.Millisecond, false, 16, 1},
		"random arrivals, keyed": {40 * time.Millisecond, true, 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(10) {
				s := newSpreadTopic(3, seed)
				s.sticky, s.gap = c.sticky, func(time.Duration) time.Duration { return c.gap }
				if c.isRandom {
					s.sendAtRandom(c.gap)
				}
				s.runFor(10 * time.Minute)
				for _, l := range s.leaders {
					require.LessOrEqual(t, l.changes, 2*c.maxHolds, "route changes with seed %d: %+v", seed, l.route())
				}
			}
		})
	}
}

// A pause on the direct route is no evidence that a producer keeps its rate through the relay.
func TestSynchronousProducerPausesDuringHold(t *testing.T) {
	for _, burst := range []time.Duration{0, 3 * time.Second, 4 * time.Second, 6 * time.Second, 15 * time.Second} {
		for _, pauseGap := range []time.Duration{300 * time.Millisecond, 50 * time.Second} {
			for seed := range uint64(10) {
				s := newSpreadTopic(3, seed)
				synchronous := s.gap
				s.runFor(burst)
				s.gap = func(time.Duration) time.Duration { return pauseGap }
				s.runFor(50 * time.Second)
				s.gap = synchronous
				s.runFor(10 * time.Second)
				for _, l := range s.leaders {
					require.False(t, l.route().Relayed, "burst %v, gap %v, seed %d", burst, pauseGap, seed)
				}
			}
		}
	}
}
