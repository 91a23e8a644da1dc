package combine

import "time"

// Stats is a snapshot of a Combiner, with counts since New.
type Stats struct {
	// Busy counts the Writers that are writing a frame. Queued counts the uploads waiting for one.
	Writers, Busy, Queued int
	// Frames, Bytes and Uploads count durable writes. FailedFrames are not known to be durable.
	Frames, Bytes, Uploads, FailedFrames uint64
	// Retries counts attempts after the first.
	Retries uint64
}

// State is a writer's current activity.
type State int

// The states of a writer.
const (
	Idle       State = iota // waiting for uploads
	Encoding                // encoding a frame
	Opening                 // waiting for an open object
	Appending               // appending the frame
	BackingOff              // waiting for the next attempt
)

func (s State) String() string {
	return [...]string{"idle", "encoding", "opening", "appending", "backing off"}[s]
}

// Heartbeat is the state of a writer and when it began. A writer that is in any state but Idle for longer than
// FrameTimeout is stuck in a store call that ignores its context.
type Heartbeat struct {
	State State
	Since time.Time
}

// Heartbeats returns one heartbeat for each writer.
func (c *Combiner) Heartbeats() []Heartbeat {
	heartbeats := make([]Heartbeat, len(c.writers))
	for i, w := range c.writers {
		heartbeats[i] = w.heartbeat()
	}
	return heartbeats
}

// Stats returns the current counters.
func (c *Combiner) Stats() Stats {
	s := Stats{
		Writers: len(c.writers), Queued: c.queue.queued(), Frames: c.frames.Load(), Bytes: c.bytes.Load(),
		Uploads: c.uploads.Load(), FailedFrames: c.failedFrames.Load(), Retries: c.retries.Load(),
	}
	for _, b := range c.Heartbeats() {
		if b.State != Idle {
			s.Busy++
		}
	}
	return s
}
