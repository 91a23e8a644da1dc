package combine

import (
	"sync"
	"time"

	"github.com/walbridge/walbridge/server/frame"
)

// Stats is a snapshot of a Combiner, with counts since New.
type Stats struct {
	// There are Lanes lanes, and Busy of them are writing a frame; Queued copies wait for a lane.
	Writers, Busy, Queued int
	// Frames were made durable, with Bytes and Copies in total. FailedFrames are not known to be durable.
	Frames, Bytes, Uploads, FailedFrames uint64
	// Retries counts attempts after the first.
	Retries uint64
}

// State is what a lane is doing.
type State int

// The states of a lane.
const (
	Idle       State = iota // waiting for copies
	Encoding                // encoding a frame
	Opening                 // waiting for an open object
	Appending               // appending the frame
	BackingOff              // waiting for the next attempt
)

func (s State) String() string {
	return [...]string{"idle", "encoding", "opening", "appending", "backing off"}[s]
}

// Heartbeat is the state of a lane and when it began. A lane that is in any state but Idle for longer than FrameTimeout
// is stuck in a store call that ignores its context.
type Heartbeat struct {
	State State
	Since time.Time
}

// Heartbeats returns one heartbeat for each lane.
func (c *Combiner) Heartbeats() []Heartbeat {
	beats := make([]Heartbeat, len(c.lanes))
	for i, l := range c.lanes {
		beats[i] = l.heartbeat()
	}
	return beats
}

func (c *Combiner) Stats() Stats {
	s := c.totals.load()
	s.Writers, s.Queued = len(c.lanes), c.queue.queued()
	for _, b := range c.Heartbeats() {
		if b.State != Idle {
			s.Busy++
		}
	}
	return s
}

// totals has the counts of Stats.
type totals struct {
	mu    sync.Mutex
	stats Stats
}

func (t *totals) written(f *frame.Frame, copies int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stats.Frames++
	t.stats.Bytes += uint64(f.Size())
	t.stats.Uploads += uint64(copies)
}

func (t *totals) failed() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stats.FailedFrames++
}

func (t *totals) retried() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stats.Retries++
}

func (t *totals) load() Stats {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stats
}
