package inlinepolicy

import (
	"testing"
	"time"
)

func TestCadence(t *testing.T) {
	const budget = 10526315 * time.Nanosecond // two reads for each write
	p := Policy{Requests: 100, MinObjectSize: 128 << 10, Linger: 20 * time.Millisecond}
	for _, c := range []struct {
		name string
		load Load
		want Cadence
		use  bool
	}{
		{"idle", Load{Reads: 2}, Cadence{}, false},
		{"one small record", Load{Rate: 1000, Ready: 1000, Reads: 2}, Cadence{}, false},
		{"one large batch", Load{Rate: 1 << 20, Ready: 1 << 20, Reads: 2}, Cadence{budget, budget}, true},
		{"limited by the request budget", Load{Rate: 30e6, Ready: 1000, Reads: 2}, Cadence{budget, budget}, true},
		{"too slow to fill an object", Load{Rate: 5e6, Reads: 2}, Cadence{}, false},
		{"hysteresis", Load{Rate: 5e6, Reads: 2, Stored: true}, Cadence{budget, 20 * time.Millisecond}, true},
		{"many readers: fewer objects", Load{Rate: 100e6, Reads: 29}, Cadence{17631578, 17631578}, true},
	} {
		got, use := p.Cadence(c.load)
		if got != c.want || use != c.use {
			t.Errorf("%s: %v, %v; want %v, %v", c.name, got, use, c.want, c.use)
		}
	}
}

func TestMeter(t *testing.T) {
	now := time.Unix(1, 0)
	var m Meter
	for range 1000 {
		now = now.Add(10 * time.Millisecond)
		m = m.Add(now, 10_000)
	}
	if r := m.Rate(now); r < 0.95e6 || r > 1.05e6 {
		t.Errorf("1 MB/s measured as %.0f", r)
	}
	if r := m.Rate(now.Add(5 * time.Second)); r > 10_000 {
		t.Errorf("%.0f five seconds later", r)
	}
}
