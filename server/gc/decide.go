package gc

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/walbridge/walbridge/server/write/incarnation"
)

// Window is the directory of the objects that one incarnation opened within one minute.
type Window struct {
	Incarnation uint32
	// Time is the start of the minute, by the incarnation's clock.
	Time time.Time
}

// IsRelayed reports whether the window belongs to the relay. All other windows belong to the backup.
func (w Window) IsRelayed() bool { return w.Incarnation == incarnation.Relay }

func (w Window) end() time.Time { return w.Time.Add(time.Minute) }

// Compare orders windows by incarnation, then time. Clocks of different incarnations are not comparable.
func (w Window) Compare(o Window) int {
	return cmp.Or(cmp.Compare(w.Incarnation, o.Incarnation), w.Time.Compare(o.Time))
}

// State is the input of Decide.
type State struct {
	// Now is the current time by the daemon's incarnation.Clock.
	Now time.Time
	// Started is the daemon's start time by the same clock. For a broker that is not live, it is the time at which this
	// daemon took over the broker's data.
	Started time.Time
	// Incarnation is the incarnation of the running daemon. It is 0 for a broker that is not live.
	Incarnation uint32
	// MinAge is the age of the newest data in an old window of the backup.
	MinAge time.Duration
	// MaxOpenTime is how long an object accepts writes after it is opened.
	MaxOpenTime time.Duration
	// NewestOld holds each incarnation's newest window that an earlier pass found to be old. The result
	// stays valid after the windows it was derived from are deleted.
	NewestOld map[uint32]time.Time
}

// Decision is the GC outcome for one window.
type Decision struct {
	Window
	// Broker and Dir are set by the Collector.
	Broker int32
	Dir    string
	// Age is a lower bound for the time since the end of the window.
	Age time.Duration
	// Closed reports whether the window's objects accept no more writes.
	Closed bool
	// IsOld reports whether all data in the window is older than State.MinAge, or than RelayedRetention.
	IsOld bool
	// Expired reports whether the window may be deleted, because it is old and not pinned. Only an inspection
	// of its content can expire a window of the backup.
	Expired bool
	// Reason explains the decision to an operator.
	Reason string
}

// dependsOnPins reports whether only the retention pins can keep the window from being deleted.
func (d Decision) dependsOnPins() bool { return !d.IsRelayed() && d.IsOld }

// Decide returns a Decision for each of a broker's windows, oldest first. It is a pure function.
func Decide(s State, windows []Window) []Decision {
	decisions := make([]Decision, len(windows))
	var estimator ageEstimator
	windows = slices.SortedFunc(slices.Values(windows), Window.Compare)
	for i, w := range slices.Backward(windows) {
		if w.IsRelayed() {
			decisions[i] = s.decideRelayed(w)
		} else {
			decisions[i] = s.decide(w, estimator.age(s, w))
		}
	}
	return decisions
}

// decide returns the Decision for a window of the backup.
func (s State) decide(w Window, age time.Duration) Decision {
	d := Decision{Window: w, Age: age}
	if s.Incarnation != 0 && w.Incarnation > s.Incarnation {
		d.Reason = "written by a newer daemon incarnation"
		return d
	}
	// An object that was opened at the end of the window accepts writes for another MaxOpenTime, so the window's newest
	// data is that much younger than the window.
	isOldEnough := age >= s.MinAge+s.MaxOpenTime
	wasOld := !w.Time.After(s.NewestOld[w.Incarnation])
	d.IsOld = isOldEnough || wasOld
	d.Closed = d.IsOld || age >= s.MaxOpenTime
	if d.IsOld {
		d.Reason = "not compared with the retention pins yet"
		return d
	}
	newestDataAge := max(age-s.MaxOpenTime, 0)
	d.Reason = fmt.Sprintf("within retention: data may be only %v old", newestDataAge.Round(time.Second))
	return d
}

// ageEstimator computes lower bounds for the age of windows, which must be passed newest first.
//
// Each incarnation names windows by its own clock. A gap between two incarnations is either downtime or a forward clock
// step. These are indistinguishable, so gaps do not count: data is kept longer after an outage, but never deleted
// early.
type ageEstimator struct {
	// incarnation is the incarnation of the previous window, or 0 before the first window of an earlier daemon.
	incarnation uint32
	// startTime is that incarnation's start by its own clock.
	startTime time.Time
	// isClockBehind is set if the incarnation has a window before the time that its number stands for. The number was
	// then derived from an earlier claim, because the incarnation's clock lagged an earlier clock.
	isClockBehind bool
	// uncounted is the sum of the gaps between that incarnation and the running daemon.
	uncounted time.Duration
}

// age returns a lower bound for the time since the end of a window.
func (e *ageEstimator) age(s State, w Window) time.Duration {
	if w.Incarnation == s.Incarnation {
		return s.Now.Sub(w.end())
	}
	if e.incarnation != w.Incarnation {
		e.enterIncarnation(s, w)
	}
	if !w.end().After(e.startTime) {
		e.startTime = w.Time
		e.isClockBehind = true
	}
	// A window in the future was named by a clock that was ahead, so the only lower bound is this daemon's uptime.
	if w.Time.Sub(s.Now) > time.Minute {
		return s.Now.Sub(s.Started)
	}
	return s.Now.Sub(w.end()) - e.uncounted
}

// enterIncarnation moves to the next older incarnation, and accounts for the gap between its newest window and the start
// of its successor.
func (e *ageEstimator) enterIncarnation(s State, newest Window) {
	successorStart := e.startTime
	if e.incarnation == 0 {
		successorStart = s.Started
	}
	switch {
	case successorStart.After(newest.end()):
		e.uncounted += successorStart.Sub(newest.end())
	case e.isClockBehind && successorStart.Before(newest.Time):
		// The successor's clock had stepped back, which may have inflated the later gaps by the size of that step.
		backwardStep := newest.Time.Sub(successorStart)
		e.uncounted = max(e.uncounted-backwardStep, 0)
	}
	e.incarnation = newest.Incarnation
	e.startTime = incarnation.Time(newest.Incarnation)
	e.isClockBehind = false
}
