package gc

import (
	"cmp"
	"time"

	"github.com/walbridge/walbridge/server/format/frame"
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

// windowID identifies a broker's window. It takes half the memory of a Window, and a fifth of that of the directory's name.
type windowID struct {
	broker      int32
	incarnation uint32
	// start is Window.Time in Unix seconds.
	start int64
}

func (id windowID) window() Window { return Window{id.incarnation, time.Unix(id.start, 0).UTC()} }

func (id windowID) dir(cluster string) string {
	return frame.WindowDir(cluster, id.broker, id.incarnation, id.window().Time)
}

// compare orders windows by broker, incarnation and time. Clocks of different incarnations are not comparable.
func (id windowID) compare(o windowID) int {
	return cmp.Or(cmp.Compare(id.broker, o.broker), cmp.Compare(id.incarnation, o.incarnation), cmp.Compare(id.start, o.start))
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
	// Broker is set by the Collector.
	Broker int32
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

// Decide returns the Decision for a window. It is a pure function.
func Decide(s State, w Window) Decision {
	if w.IsRelayed() {
		return s.decideRelayed(w)
	}
	return s.decide(w)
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
		d.Reason = newerIncarnation
		return d
	}
	// An object that was opened at the end of the window accepts writes for another MaxOpenTime, so the window's newest
	// data is that much younger than the window. If another daemon's clock was behind, its windows seem older than they are.
	mayBeOpenElsewhere := w.Incarnation != s.Incarnation && s.Now.Sub(s.Started) < s.MaxOpenTime
	d.Closed = d.Age >= s.MaxOpenTime && !mayBeOpenElsewhere
	d.IsOld = d.Closed && d.Age >= s.MinAge+s.MaxOpenTime
	d.Reason = withinRetention
	if d.IsOld {
		d.Reason = notInspected
	}
	return d
}

// The reasons of decisions that do not depend on a window's content.
const (
	withinRetention  = "within retention"
	newerIncarnation = "written by a newer daemon incarnation"
	notInspected     = "not compared with the retention pins yet"
	notPinned        = "retention expired and not pinned"
)
