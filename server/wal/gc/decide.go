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
	Time        time.Time
}

func (w Window) end() time.Time { return w.Time.Add(time.Minute) }

// Compare orders windows by incarnation, then time. Clocks of different incarnations are not comparable.
func (w Window) Compare(o Window) int {
	return cmp.Or(cmp.Compare(w.Incarnation, o.Incarnation), w.Time.Compare(o.Time))
}

// State is the input of Decide.
type State struct {
	// Now and Started are the current time and the daemon's start time, by its incarnation.Clock.
	Now, Started time.Time
	// Incarnations are those of the running daemon. It is empty if the broker is gone; Started is then the time at which
	// this daemon took over its data.
	Incarnations []uint32
	// Retention is the minimum lifetime of data that is not relayed. MaxOpenTime is how long an object accepts writes
	// after it is opened.
	Retention, MaxOpenTime time.Duration
	// Kinds maps incarnations to their kind. Incarnations of unknown kind are retained.
	Kinds map[uint32]incarnation.Kind
	// PastRetention holds each incarnation's newest window that an earlier pass found to be past retention. The result
	// stays valid after the windows it was derived from are deleted.
	PastRetention map[uint32]time.Time
}

// Decision is the GC outcome for one window.
type Decision struct {
	Window
	// Broker and Dir are set by the Collector.
	Broker int32
	Dir    string
	Kind   incarnation.Kind
	// Age is a lower bound for the time since the end of the window. Closed means that it accepts no more writes.
	Age    time.Duration
	Closed bool
	// PastRetention depends only on age. Expired means that the window is also unpinned and may be deleted. Only an
	// inspection of its content can expire an RF=1 window.
	PastRetention, Expired bool
	Reason                 string
}

// Decide returns a Decision for each of a broker's windows, oldest first. It is a pure function.
func Decide(s State, windows []Window) []Decision {
	decisions := make([]Decision, len(windows))
	estimators := map[incarnation.Kind]*ageEstimator{}
	windows = slices.SortedFunc(slices.Values(windows), Window.Compare)
	for i, w := range slices.Backward(windows) {
		kind := s.Kinds[w.Incarnation]
		if estimators[kind] == nil {
			estimators[kind] = &ageEstimator{}
		}
		decisions[i] = s.decide(w, kind, estimators[kind].age(s, w))
	}
	return decisions
}

func (s State) decide(w Window, kind incarnation.Kind, age time.Duration) Decision {
	d := Decision{Window: w, Kind: kind, Age: age}
	if len(s.Incarnations) > 0 && w.Incarnation > slices.Max(s.Incarnations) {
		d.Reason = "written by a newer daemon incarnation"
		return d
	}
	retention := s.Retention
	if kind == incarnation.Relayed {
		retention = RelayedRetention
	}
	d.PastRetention = kind != "" && (age >= retention+s.MaxOpenTime || !w.Time.After(s.PastRetention[w.Incarnation]))
	d.Closed = d.PastRetention || age >= s.MaxOpenTime
	switch {
	case kind == "":
		d.Reason = "kind unknown: the incarnation's claim cannot be read"
	case !d.PastRetention:
		d.Reason = fmt.Sprintf("within retention: data may be only %v old", max(age-s.MaxOpenTime, 0).Round(time.Second))
	case kind == incarnation.Replicated, kind == incarnation.Relayed:
		d.Expired, d.Reason = true, "retention expired"
	default:
		d.Reason = "RF=1 data, may be the only copy: not compared with the retention pins yet"
	}
	return d
}

// ageEstimator computes lower bounds for the age of windows, which must be passed newest first.
//
// Each incarnation names windows by its own clock. A gap between two incarnations is either downtime or a forward clock
// step. These are indistinguishable, so gaps do not count: data is kept longer after an outage, but never deleted
// early.
type ageEstimator struct {
	incarnation uint32
	// startTime is the incarnation's start by its own clock. clockBehind is set if that clock lagged an earlier one.
	startTime   time.Time
	clockBehind bool
	// uncounted is the sum of the gaps since then.
	uncounted time.Duration
}

func (e *ageEstimator) age(s State, w Window) time.Duration {
	if slices.Contains(s.Incarnations, w.Incarnation) {
		return s.Now.Sub(w.end())
	}
	if e.incarnation != w.Incarnation {
		next := e.startTime
		if e.incarnation == 0 {
			next = s.Started
		}
		switch {
		case next.After(w.end()):
			e.uncounted += next.Sub(w.end())
		case e.clockBehind && next.Before(w.Time):
			e.uncounted = max(e.uncounted-w.Time.Sub(next), 0)
		}
		e.incarnation, e.startTime, e.clockBehind = w.Incarnation, incarnation.Time(w.Incarnation), false
	}
	if !w.end().After(e.startTime) {
		e.startTime, e.clockBehind = w.Time, true
	}
	if w.Time.Sub(s.Now) > time.Minute { // Its clock was ahead, so the only lower bound is this daemon's uptime.
		return s.Now.Sub(s.Started)
	}
	return s.Now.Sub(w.end()) - e.uncounted
}
