package gc

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/write/incarnation"
)

// incarnationEpoch is the time from which incarnation numbers count seconds.
var incarnationEpoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// at parses a time of day on a fixed date.
func at(clock string) time.Time {
	t, err := time.Parse("2006-01-02 15:04", "2027-01-01 "+clock)
	if err != nil {
		panic(err)
	}
	return t
}

// incarnationAt returns the number that a daemon claims at that time of day.
func incarnationAt(clock string) uint32 {
	return uint32(at(clock).Sub(incarnationEpoch) / time.Second)
}

func TestDecide(t *testing.T) {
	own, before, earlier := incarnationAt("12:00"), incarnationAt("10:00"), incarnationAt("09:00")
	window := func(n uint32, clock string) Window { return Window{n, at(clock)} }
	for name, tc := range map[string]struct {
		now     string
		windows []Window
		past    []bool // whether each window is old
		reason  string // of the first
	}{
		"retention expired": {
			now: "13:34", windows: []Window{window(own, "12:30"), window(own, "12:31")}, past: []bool{true, false},
			reason: "not compared with the retention pins",
		},
		"an object may have been open for three minutes": {
			now: "13:33", windows: []Window{window(own, "12:30")}, past: []bool{false}, reason: "within retention",
		},
		"relayed data expires within minutes": {
			now: "12:35", windows: []Window{window(incarnation.Relay, "12:30"), window(incarnation.Relay, "12:31")},
			past: []bool{true, false}, reason: "retention expired",
		},
		"relayed data of a clock that was ahead expires alone": {
			now:     "12:35",
			windows: []Window{window(incarnation.Relay, "12:35"), window(incarnation.Relay, "15:00")}, past: []bool{false, true},
		},
		"quick restart": {
			now: "12:34", windows: []Window{window(before, "11:30"), window(before, "11:31"), window(before, "11:59")},
			past: []bool{true, false, false},
		},
		"an earlier daemon may still write, if its clock was behind": {
			now: "12:02", windows: []Window{window(before, "10:30")}, past: []bool{false},
		},
		"an earlier daemon's objects are closed": {
			now: "12:03", windows: []Window{window(before, "10:30"), window(before, "11:00")}, past: []bool{true, false},
		},
		"a clock that was ahead": {
			now: "12:10", windows: []Window{window(before, "11:00"), window(before, "15:00")}, past: []bool{true, false},
		},
		"a clock that was ahead, when this daemon has run for the retention": {
			now: "13:03", windows: []Window{window(before, "15:00")}, past: []bool{true},
		},
		"a clock that was years behind for a while": {
			now: "13:05", windows: []Window{window(earlier, "09:58"), {before, at("00:00").AddDate(-20, 0, 0)}},
			past: []bool{true, true},
		},
		"newer incarnation": {
			now: "15:00", windows: []Window{window(own+1, "12:00")}, past: []bool{false}, reason: "newer daemon",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := State{
				Now: at(tc.now), Started: at("12:00"), Incarnation: own, MinAge: time.Hour,
				MaxOpenTime: 3 * time.Minute,
			}
			for i, w := range tc.windows {
				d := Decide(f, w)
				require.Equal(t, w, d.Window)
				require.Equal(t, tc.past[i], d.IsOld, "%v: %s", d.Window, d.Reason)
				require.Equal(t, tc.past[i] && d.IsRelayed(), d.Expired, "only the pins can expire the backup")
			}
			require.Contains(t, Decide(f, tc.windows[0]).Reason, tc.reason)
		})
	}
}

func TestCheckNotSuperseded(t *testing.T) {
	unreachable := listing{err: errDown}
	withClaims := func(numbers ...uint32) listing {
		l := listing{claims: map[uint32]int64{}}
		for _, n := range numbers {
			l.claims[n] = 1
		}
		return l
	}
	for name, tc := range map[string]struct {
		listings []listing
		want     string
	}{
		"newest incarnation":      {[]listing{withClaims(1, 7), withClaims(7, 8), withClaims(8)}, ""},
		"one bucket unreachable":  {[]listing{withClaims(8), unreachable, withClaims(8)}, ""},
		"two buckets unreachable": {[]listing{withClaims(8), unreachable, unreachable}, "too few reachable"},
		"failed claim":            {[]listing{withClaims(8, 9), withClaims(8), withClaims(8)}, ""},
		"newer incarnation":       {[]listing{withClaims(8, 9), withClaims(8), withClaims(9)}, "incarnation 9, running 8"},
		"possibly superseded":     {[]listing{withClaims(8, 9), withClaims(8), unreachable}, "incarnation 9, running 8"},
		"two failed claims":       {[]listing{withClaims(8, 9), withClaims(8, 10), withClaims(8)}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			err := checkNotSuperseded(tc.listings, 8, 2)
			if tc.want == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, tc.want)
			}
		})
	}
}
