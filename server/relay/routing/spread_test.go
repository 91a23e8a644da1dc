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

// spreadTopic simulates the requests of one producer to a topic with several leaders, all of which relay it at first.
type spreadTopic struct {
	leaders []*leader
	random  *rand.Rand
	// gap returns the time from a request with the given latency to the next one.
	gap func(latency time.Duration) time.Duration
	// sticky is the number of consecutive requests to one randomly chosen leader.
	sticky int

	now, next     time.Duration
	sent, current int
	busyUntil     []time.Duration
	maxInFlight   []uint32
}

func newSpreadTopic(leaders int, seed uint64) *spreadTopic {
	s := &spreadTopic{
		random: rand.New(rand.NewPCG(seed, 0)), sticky: 1,
		gap:       func(latency time.Duration) time.Duration { return latency + 5*time.Millisecond },
		busyUntil: make([]time.Duration, leaders), maxInFlight: slices.Repeat([]uint32{1}, leaders),
	}
	for range leaders {
		m := newModel()
		m.runFor(10 * time.Second)
		m.changes = 0
		s.leaders = append(s.leaders, m.leader)
	}
	return s
}

func (s *spreadTopic) runFor(d time.Duration) {
	for range d / interval {
		traffic := make([]walbridgev1.ProducerTraffic, len(s.leaders))
		for s.now += interval; s.next < s.now; s.sent++ {
			if s.sent%s.sticky == 0 {
				s.current = s.random.IntN(len(s.leaders))
			}
			s.next += s.gap(s.send(&traffic[s.current]))
		}
		sample := acksAll(20)
		sample.LeaderShare = 1 / float64(len(s.leaders))
		for i, l := range s.leaders {
			traffic[i].ClientId, traffic[i].MaxInFlight = "app", s.maxInFlight[i]
			l.producers = []routing.Producer{{Traffic: &traffic[i], Topics: []routing.TopicID{{}}}}
			l.run(interval, sample)
		}
	}
}

func (s *spreadTopic) send(t *walbridgev1.ProducerTraffic) (latency time.Duration) {
	if latency = 3 * time.Millisecond; s.leaders[s.current].route().Relayed {
		latency = 40 * time.Millisecond
	}
	if s.next < s.busyUntil[s.current] {
		s.maxInFlight[s.current] = 2
	}
	s.busyUntil[s.current] = s.next + latency
	t.Requests++
	t.Bytes += record
	t.RequestMicros += uint64(latency.Microseconds())
	t.BusyMicros = t.RequestMicros
	return latency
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
			require.Greater(t, float64(s.sent)/s.now.Seconds(), 0.8*directRate, "%d leaders, seed %d", leaders, seed)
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
				s.sticky, s.gap = c.sticky, func(time.Duration) time.Duration {
					if c.isRandom {
						return time.Duration(s.random.ExpFloat64() * float64(c.gap))
					}
					return c.gap
				}
				s.runFor(10 * time.Minute)
				for _, l := range s.leaders {
					require.LessOrEqual(t, l.changes, 2*c.maxHolds, "route changes with seed %d: %+v", seed, l.route())
				}
			}
		})
	}
}
