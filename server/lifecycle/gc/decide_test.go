package gc

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/walbridge/walbridge/server/incarnation"
)

// at returns a time of the day on which these tests happen.
func at(clock string) time.Time {
	t, err := time.Parse("2006-01-02 15:04", "2027-01-01 "+clock)
	if err != nil {
		panic(err)
	}
	return t
}

// start is the number that a start takes when its clock shows t.
func start(clock string) uint32 { return uint32(at(clock).Sub(incarnation.Time(0)) / time.Second) }

func TestDecide(t *testing.T) {
	own, before, earlier := start("12:00"), start("10:00"), start("09:00")
	minute := func(n uint32, clock string) Window { return Window{n, at(clock)} }
	needed := RetentionPins{First: minute(before, "11:00"), Oldest: minute(own, "12:30")}
	for name, tc := range map[string]struct {
		now     string
		kind    incarnation.Kind // Default: replicated.
		needed  *RetentionPins
		old     map[uint32]time.Time
		minutes []Window
		goes    []bool
		why     string // of the first
	}{
		"retention expired": {
			now: "13:34", minutes: []Window{minute(own, "12:30"), minute(own, "12:31")}, goes: []bool{true, false},
			why: "retention expired",
		},
		"an object may have been open for three minutes": {
			now: "13:33", minutes: []Window{minute(own, "12:30")}, goes: []bool{false}, why: "only 59m0s old",
		},
		"a quick restart changes nothing": {
			now: "12:34", minutes: []Window{minute(before, "11:30"), minute(before, "11:31"), minute(before, "11:59")},
			goes: []bool{true, false, false},
		},
		"an outage does not count": {
			now: "12:34", minutes: []Window{minute(before, "10:30"), minute(before, "11:00")}, goes: []bool{true, false},
		},
		"nor does a clock that was an hour behind until the restart": {
			now: "12:10", minutes: []Window{minute(before, "10:30"), minute(before, "11:00")}, goes: []bool{false, false},
		},
		"a clock that was ahead": {
			now: "12:10", minutes: []Window{minute(before, "11:00"), minute(before, "15:00")}, goes: []bool{true, false},
		},
		"a clock that was ahead, when this daemon has run for the retention": {
			now: "13:03", minutes: []Window{minute(before, "15:00")}, goes: []bool{true},
		},
		"a clock that was years behind for a while": {
			now: "13:05", minutes: []Window{minute(earlier, "09:58"), {before, at("00:00").AddDate(-20, 0, 0)}}, goes: []bool{true, true},
		},
		"what was old stays old without its successors": {
			now: "12:34", old: map[uint32]time.Time{before: at("10:50")},
			minutes: []Window{minute(before, "10:50"), minute(before, "10:51")}, goes: []bool{true, false},
		},
		"a later start": {
			now: "15:00", minutes: []Window{minute(own+1, "12:00")}, goes: []bool{false}, why: "newer daemon",
		},
		"a claim that cannot be read": {
			now: "15:00", minutes: []Window{minute(1, "12:30")}, goes: []bool{false}, why: "cannot be read",
		},
		"the only copy, and no agent": {
			now: "15:00", kind: incarnation.Unreplicated, minutes: []Window{minute(own, "12:30")}, goes: []bool{false}, why: "has not reported",
		},
		"the only copy, needed": {
			now: "15:00", kind: incarnation.Unreplicated, needed: &needed,
			minutes: []Window{minute(before, "11:40"), minute(own, "12:26"), minute(own, "12:27"), minute(own, "12:31")},
			goes:    []bool{true, true, false, false}, why: "not pinned",
		},
		"the only copy of something that the agent does not remember": {
			now: "15:00", kind: incarnation.Unreplicated, needed: &needed,
			minutes: []Window{minute(earlier, "09:40"), minute(before, "10:59"), minute(before, "11:00")},
			goes:    []bool{false, false, true}, why: "only purge",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := State{
				Now: at(tc.now), Started: at("12:00"), Incarnations: []uint32{own}, Retention: time.Hour, MaxOpenTime: 3 * time.Minute,
				Pins: tc.needed, PastRetention: tc.old, Kinds: map[uint32]incarnation.Kind{},
			}
			for _, n := range []uint32{own, before, earlier} {
				f.Kinds[n] = cmp.Or(tc.kind, incarnation.Replicated)
			}
			got := Decide(f, tc.minutes)
			for i, v := range got {
				if v.Window != tc.minutes[i] || v.Expired != tc.goes[i] {
					t.Errorf("%v: goes %v, want %v for %v: %s", v.Window, v.Expired, tc.goes[i], tc.minutes[i], v.Reason)
				}
			}
			for i, v := range got {
				if want := tc.kind == incarnation.Unreplicated && !tc.goes[i]; v.Archive != want {
					t.Errorf("%v: belongs into the archive %v, want %v", v.Window, v.Archive, want)
				}
			}
			if !strings.Contains(got[0].Reason, tc.why) {
				t.Errorf("why: %q, want %q", got[0].Reason, tc.why)
			}
		})
	}
}

func TestRightful(t *testing.T) {
	silent := look{err: errDown}
	knows := func(numbers ...uint32) look {
		l := look{claims: map[uint32]int64{}}
		for _, n := range numbers {
			l.claims[n] = 1
		}
		return l
	}
	for name, tc := range map[string]struct {
		looks []look
		want  string
	}{
		"the last start":               {[]look{knows(1, 7), knows(7, 8), knows(8)}, ""},
		"one zone is silent":           {[]look{knows(8), silent, knows(8)}, ""},
		"two zones are silent":         {[]look{knows(8), silent, silent}, "too few reachable"},
		"a start that failed":          {[]look{knows(8, 9), knows(8), knows(8)}, ""},
		"a later start":                {[]look{knows(8, 9), knows(8), knows(9)}, "incarnation 9, running 8"},
		"perhaps a later start":        {[]look{knows(8, 9), knows(8), silent}, "incarnation 9, running 8"},
		"two later starts that failed": {[]look{knows(8, 9), knows(8, 10), knows(8)}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			err := rightful(tc.looks, []uint32{7, 8}, 2)
			if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %v, want %q", err, tc.want)
			}
		})
	}
}
