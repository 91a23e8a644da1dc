package gc

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/format/frame"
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

// The daemon has started at 12:00, and lists each window at 12:00 or in its minute. Objects stay open for three minutes.
func TestWhenAWindowIsOld(t *testing.T) {
	own, before := incarnationAt("12:00"), incarnationAt("10:00")
	p := newPolicy(Options{Retention: 24 * time.Hour, MaxOpenTime: 3 * time.Minute}, 24*time.Hour)
	for name, tc := range map[string]struct {
		incarnation     uint32
		start, listedAt string
		closed, old     string
	}{
		"its own window":                  {incarnation: own, start: "12:30", listedAt: "12:30", closed: "12:34", old: "13:34"},
		"a window before a quick restart": {incarnation: before, start: "11:59", listedAt: "12:00", closed: "12:03", old: "13:03"},
		"the earlier clock may be behind": {incarnation: before, start: "10:30", listedAt: "12:00", closed: "12:03", old: "12:03"},
		"the earlier clock was ahead":     {incarnation: before, start: "15:00", listedAt: "12:00", closed: "12:04", old: "13:04"},
	} {
		t.Run(name, func(t *testing.T) {
			id := frame.Window{Incarnation: tc.incarnation, Start: at(tc.start)}
			w := p.zonalWindow(id, owner{since: at("12:00"), incarnation: own}, at(tc.listedAt))
			require.False(t, w.isClosed(at(tc.closed).Add(-1)))
			require.True(t, w.isClosed(at(tc.closed)))
			require.False(t, w.isOld(at(tc.old).Add(-1)))
			require.True(t, w.isOld(at(tc.old)))
		})
	}

	newer := p.zonalWindow(frame.Window{Incarnation: own + 1, Start: at("12:00")}, owner{since: at("12:00"), incarnation: own}, at("12:00"))
	require.False(t, newer.isClosed(at("23:00")), "a newer daemon's window is left alone")
}
