package incarnation

import "time"

// Clock timestamps the object names of one daemon process. It adds monotonic elapsed time to the wall time at startup,
// so a wall clock step cannot make new objects appear old. The zero value uses the wall clock.
type Clock struct {
	// wall is the clock's initial time, without a monotonic reading.
	wall time.Time
	// monotonicStart is the result of time.Now at the moment when the clock showed wall.
	monotonicStart time.Time
}

// NewClock returns a Clock whose current time is wall.
func NewClock(wall time.Time) Clock { return Clock{wall: wall.Round(0), monotonicStart: time.Now()} }

// Now returns the current time.
func (c Clock) Now() time.Time { return c.At(time.Now()) }

// At converts a result of time.Now to this clock.
func (c Clock) At(t time.Time) time.Time {
	if c.monotonicStart.IsZero() {
		return t
	}
	return c.wall.Add(t.Sub(c.monotonicStart))
}

// Started returns the initial time.
func (c Clock) Started() time.Time { return c.wall }
