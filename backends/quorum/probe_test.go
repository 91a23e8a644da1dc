package quorum

import (
	"fmt"
	"testing"
	"time"

	"github.com/walbridge/walbridge/backends/faulty"
)

// An idle zone that fails is reported down within 30 s, with the error and its time, and later recovers.
func TestIdleZoneDies(t *testing.T) {
	for name, fault := range map[string]faulty.Faults{"refuses": dead, "hangs": hangs} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 3, Options{}, func(t *testing.T, z *cluster) {
				z.running(t)
				time.Sleep(time.Hour)
				z.plans[c].Outage(fault)
				died := time.Now()
				time.Sleep(30 * time.Second)
				s := z.Status().Zones[c]
				if !s.Down || s.LastError == nil || s.LastErrorTime.Before(died) || !s.DownSince.After(died) {
					t.Fatalf("status %+v, want it down since after %v, with the error", s, died)
				}
				since := s.DownSince
				time.Sleep(time.Minute)
				if s := z.Status().Zones[c]; !s.DownSince.Equal(since) || !s.LastErrorTime.After(since) {
					t.Errorf("status %+v, want it down since %v, with a later error", s, since)
				}
				z.plans[c].Recover()
				time.Sleep(5 * time.Second)
				if s := z.Status().Zones[c]; s.Down || !s.DownSince.IsZero() {
					t.Errorf("status %+v, want the zone up", s)
				}
			})
		})
	}
}

// Occasional failures of a zone that is read but not written do not add up.
func TestSporadicFailuresDoNotAccumulate(t *testing.T) {
	inBubble(t, 3, Options{}, func(t *testing.T, z *cluster) {
		z.running(t)
		for range 20 {
			z.plans[a].Set(dead, faulty.Read)
			_ = z.ReadAt(t.Context(), "x", make([]byte, 1), 0)
			z.plans[a].Set(takes(5 * ms))
			if s := z.Status().Zones[a]; s.Down {
				t.Fatalf("status %+v, want it healthy", s)
			}
			time.Sleep(time.Hour)
		}
	})
}

// Probes cost money: an idle zone gets one read in 15 s and nothing else, a busy one gets nothing.
func TestIdleZoneCosts(t *testing.T) {
	inBubble(t, 3, Options{}, func(t *testing.T, z *cluster) {
		z.running(t)
		time.Sleep(time.Hour)
		for i, plan := range z.plans {
			reads, writes := plan.Count(faulty.Read), plan.Count(faulty.Create)+plan.Count(faulty.Delete)+plan.Count(faulty.List)
			if reads < 200 || reads > 240 || writes != 0 {
				t.Errorf("zone %d: %d reads and %d other requests in an idle hour, want 240 and none", i, reads, writes)
			}
		}
		before := z.plans[b].Count(faulty.Read)
		for i := range 60 {
			z.put(fmt.Sprint("x/", i), frame(i))
			time.Sleep(10 * time.Second)
		}
		if n := z.plans[b].Count(faulty.Read) - before; n > 1 {
			t.Errorf("%d reads of a zone that is written to, want none", n)
		}
	})
}
