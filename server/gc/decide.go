package gc

import (
	"cmp"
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
}

// Decision is the GC outcome for one window.
type Decision struct {
	Window
	// Broker and Dir are set by the Collector.
	Broker int32
	Dir    string
	// Age is the time since the end of the window.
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

// Decide returns a Decision for each of a broker's windows, oldest first. It is a pure function.
func Decide(s State, windows []Window) []Decision {
	decisions := make([]Decision, len(windows))
	for i, w := range slices.SortedFunc(slices.Values(windows), Window.Compare) {
		if w.IsRelayed() {
			decisions[i] = s.decideRelayed(w)
		} else {
			decisions[i] = s.decide(w)
		}
	}
	return decisions
}

// age returns the time since the end of a window. It trusts the clocks of earlier daemons, because no record expires by age: the
// pins decide that for the backup, and the leader still has the relay's records.
func (s State) age(w Window) time.Duration {
	if w.Time.Sub(s.Now) > time.Minute { // An earlier daemon's clock was ahead.
		return s.Now.Sub(s.Started)
	}
	return s.Now.Sub(w.end())
}

// decide returns the Decision for a window of the backup.
func (s State) decide(w Window) Decision {
	d := Decision{Window: w, Age: s.age(w)}
	if s.Incarnation != 0 && w.Incarnation > s.Incarnation {
		d.Reason = "written by a newer daemon incarnation"
		return d
	}
	// An object that was opened at the end of the window accepts writes for another MaxOpenTime, so the window's newest
	// data is that much younger than the window. If another daemon's clock was behind, its windows seem older than they are.
	mayBeOpenElsewhere := w.Incarnation != s.Incarnation && s.Now.Sub(s.Started) < s.MaxOpenTime
	d.Closed = d.Age >= s.MaxOpenTime && !mayBeOpenElsewhere
	d.IsOld = d.Closed && d.Age >= s.MinAge+s.MaxOpenTime
	d.Reason = "within retention"
	if d.IsOld {
		d.Reason = notInspected
	}
	return d
}

// notInspected is the reason of an old window before its first inspection.
const notInspected = "not compared with the retention pins yet"
