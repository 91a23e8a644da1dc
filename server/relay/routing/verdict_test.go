package routing_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// restartProducer replaces the oldest producer.
func (s *spreadTopic) restartProducer() {
	s.addProducer()
	s.producers = s.producers[1:]
}

// Each new producer looks synchronous, which must cost only the minimum hold.
func TestRestartsInAsynchronousFleet(t *testing.T) {
	for _, leaders := range []int{3, 12} {
		s := newSpreadTopic(leaders, 1)
		s.sticky, s.gap = 16, func(time.Duration) time.Duration { return 100 * time.Millisecond }
		for range 4 {
			s.addProducer()
		}
		for range 12 {
			s.runFor(5 * time.Minute)
			s.restartProducer()
		}
		share := s.relayedFor.Seconds() / s.now.Seconds()
		t.Logf("%d leaders: relayed for %.2f of the time", leaders, share)
		require.Greater(t, share, 0.85, "%d leaders", leaders)
	}
}

func TestHoldDoublesUnlessVerdictIsDisproved(t *testing.T) {
	for name, c := range map[string]struct {
		// directRequests is per interval, on the direct route.
		directRequests uint32
		lifetime       time.Duration
		wantHold       string
	}{
		"same rate":   {14, time.Minute, "30s"},
		"higher rate": {28, time.Minute, "2m0s"},
		"disconnects": {14, 20 * time.Second, "2m0s"},
	} {
		t.Run(name, func(t *testing.T) {
			m, report := relayTraffic(t)
			join := func() {
				for range 3 {
					report(14, 14, interval*85/100)
				}
			}
			for range 2 {
				join()
				for end := c.lifetime; end > 0 && !m.route().Relayed; end -= interval {
					report(c.directRequests, c.directRequests, interval/10)
				}
				m.producers = nil
				expect(t, m.run(5*time.Minute, acks1(20)), true, "high volume")
			}
			join()
			m.producers = nil
			expect(t, m.run(interval, acks1(20)), false, "within the last "+c.wantHold)
		})
	}
}
