package relay

import (
	"testing"
	"time"
)

func TestHeartbeatInterval(t *testing.T) {
	var shared activity
	one, other := heartbeatTimer{activity: &shared}, heartbeatTimer{activity: &shared}
	now := time.Unix(1, 0).Add(30 * time.Millisecond)
	countHeartbeats := func(d time.Duration, each func()) (n int) {
		for end := now.Add(d); now.Before(end); n++ {
			each()
			now = now.Add(one.next(now))
		}
		return n
	}
	if n := countHeartbeats(10*time.Second, func() {}); n != 51 {
		t.Errorf("%d heartbeats in 10 s without records, want one every 200 ms", n)
	}
	if wait := other.next(now.Add(50 * time.Millisecond)); wait != 150*time.Millisecond {
		t.Errorf("second timer fires after %v, want it aligned with the first", wait)
	}
	if n := countHeartbeats(10*time.Second, func() { shared.responses.Add(1) }); n != 100 {
		t.Errorf("%d heartbeats in 10 s with records, want one every 100 ms", n)
	}
}
