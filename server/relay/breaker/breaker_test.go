package breaker

import (
	"testing"
	"time"
)

func TestTransitions(t *testing.T) {
	now := time.Unix(1000, 0)
	s := State{}.RecordFailure(now)
	if s.IsOpen() || !s.IsSuspect(now) || s.IsSuspect(now.Add(2*time.Second)) {
		t.Errorf("after one failure: %+v", s)
	}
	for range 10_000 { // One in a hundred fails.
		for range 99 {
			s = s.RecordSuccess()
		}
		s = s.RecordFailure(now)
	}
	if s.IsOpen() {
		t.Error("open at a 1 % failure rate")
	}
	s = s.RecordFailure(now).RecordFailure(now)
	if !s.IsOpen() || s.Backoff() != minBackoff {
		t.Fatalf("after consecutive failures: %+v", s)
	}
	if s.RecordFailure(now) != s {
		t.Error("a failure changed an open breaker")
	}
	for range 20 {
		s = s.Trip(now)
	}
	if s.Backoff() != maxBackoff {
		t.Errorf("backoff after 20 failed probes = %v", s.Backoff())
	}
	s = s.Reset(now)
	if s.IsOpen() || s.IsSuspect(now) {
		t.Error("open or suspect after Reset")
	}
	if soon := s.Trip(now.Add(time.Second)); soon.Backoff() != maxBackoff {
		t.Errorf("backoff after reopening immediately = %v", soon.Backoff())
	}
	if later := s.Trip(now.Add(time.Hour)); later.Backoff() != minBackoff {
		t.Errorf("backoff after reopening an hour later = %v", later.Backoff())
	}
}
