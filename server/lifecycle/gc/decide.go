package gc

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/walbridge/walbridge/server/incarnation"
)

// Window is a directory: the objects that one start of the daemon opened within a minute.
type Window struct {
	Incarnation uint32
	Time        time.Time
}

func (m Window) end() time.Time { return m.Time.Add(time.Minute) }

// Compare tells which minute was first. Two starts may have had different clocks, so their incarnations decide.
func (m Window) Compare(o Window) int {
	return cmp.Or(cmp.Compare(m.Incarnation, o.Incarnation), m.Time.Compare(o.Time))
}

// RetentionPins says which minutes may hold the only copy of something: all from Oldest on, and all before First. The agent does not
// remember what those were stored for.
type RetentionPins struct{ First, Oldest Window }

// State are what decides whether a minute may go.
type State struct {
	// Now and Started are the daemon's time and when it started, both by its own clock.
	Now, Started time.Time
	// Incarnations are the daemon's incarnations.
	Incarnations []uint32
	// Retention is how long data stays after it was written, and OpenFor how long after its opening an object may still take
	// some.
	Retention, MaxOpenTime time.Duration
	// Kinds are those of the incarnations. One that is missing is not known now.
	Kinds map[uint32]incarnation.Kind
	// Pins is what the broker's agent has said, nil if it has said nothing.
	Pins *RetentionPins
	// PastRetention has for each incarnation up to which minute it was older than the retention before. It still is, even if the minutes
	// are gone that showed it.
	PastRetention map[uint32]time.Time
}

// Decision says whether a minute may go.
type Decision struct {
	Window
	Kind incarnation.Kind
	// PastRetention reports whether it is older than the retention. It may be needed all the same.
	PastRetention, Expired bool
	// Archive reports whether it is to be in the archive, if there is one, and nowhere else.
	Archive bool
	Reason  string
}

// Decide judges all minutes of a broker and returns them in their order.
func Decide(f State, minutes []Window) []Decision {
	verdicts := make([]Decision, len(minutes))
	past := map[incarnation.Kind]*history{}
	minutes = slices.SortedFunc(slices.Values(minutes), Window.Compare)
	for i, m := range slices.Backward(minutes) {
		kind := f.Kinds[m.Incarnation]
		if past[kind] == nil {
			past[kind] = &history{}
		}
		verdicts[i] = f.judge(m, kind, past[kind].age(f, m))
	}
	return verdicts
}

func (f State) judge(m Window, kind incarnation.Kind, age time.Duration) Decision {
	v := Decision{Window: m, Kind: kind}
	v.PastRetention = kind != "" && (age >= f.Retention+f.MaxOpenTime || !m.Time.After(f.PastRetention[m.Incarnation]))
	switch {
	case m.Incarnation > slices.Max(f.Incarnations):
		v.Reason = "written by a newer daemon incarnation"
	case kind == "":
		v.Reason = "kind unknown: the incarnation's claim cannot be read"
	case !v.PastRetention:
		v.Reason = fmt.Sprintf("within retention: data may be only %v old", max(age-f.MaxOpenTime, 0).Round(time.Second))
	case kind == incarnation.Replicated:
		v.Expired, v.Reason = true, "retention expired"
	case f.Pins == nil:
		v.Reason = "RF=1 data, may be the only copy: the agent has not reported retention pins"
	case (Window{m.Incarnation, m.end()}).Compare(f.Pins.First) <= 0:
		v.Reason = "RF=1 data, may be the only copy: predates the agent's checkpoint, so only purge deletes it"
	case f.Pins.needs(m, f.MaxOpenTime):
		v.Reason = "pinned by the agent"
	default:
		v.Expired, v.Reason = true, "retention expired and not pinned"
	}
	v.Archive = v.PastRetention && !v.Expired && m.Incarnation <= slices.Max(f.Incarnations)
	return v
}

// needs reports whether the agent needs something of the minute, or may do so soon: what was stored after the first that it
// needs may lie in an object that was opened before that one.
func (n *RetentionPins) needs(m Window, openFor time.Duration) bool {
	return m.Incarnation > n.Oldest.Incarnation ||
		m.Incarnation == n.Oldest.Incarnation && m.end().After(n.Oldest.Time.Add(-openFor))
}

// history walks back through the minutes of earlier starts and tells how old they are at least. Each start named its minutes
// by a clock of its own. If one ended more than a minute before the next began, either no daemon ran or the clock was put
// forward in between. Nobody can tell which, so that time does not count: data stays longer after an outage, and never goes
// early.
type history struct {
	incarnation uint32
	// began is when the incarnation began, by its own clock, and behind says that this was behind that of an earlier start.
	began  time.Time
	behind bool
	// uncounted is the time since then that does not count.
	uncounted time.Duration
}

func (h *history) age(f State, m Window) time.Duration {
	if slices.Contains(f.Incarnations, m.Incarnation) {
		return f.Now.Sub(m.end())
	}
	if h.incarnation != m.Incarnation {
		next := h.began
		if h.incarnation == 0 {
			next = f.Started
		}
		switch {
		case next.After(m.end()):
			h.uncounted += next.Sub(m.end())
		case h.behind && next.Before(m.Time):
			h.uncounted = max(h.uncounted-m.Time.Sub(next), 0)
		}
		h.incarnation, h.began, h.behind = m.Incarnation, incarnation.Time(m.Incarnation), false
	}
	if !m.end().After(h.began) {
		h.began, h.behind = m.Time, true
	}
	if m.Time.Sub(f.Now) > time.Minute { // Its clock was ahead. All that is known is that this daemon has started since.
		return f.Now.Sub(f.Started)
	}
	return f.Now.Sub(m.end()) - h.uncounted
}
