package combine

import (
	"sync/atomic"
	"time"
)

// Stats is a snapshot of a Combiner. Its counters start at New.
type Stats struct {
	// Writers is the value of [Options.Writers].
	Writers int
	// Busy is the number of writers that are writing a frame.
	Busy int
	// Queued is the number of uploads that no writer has taken yet.
	Queued int

	// Frames counts the durable frames.
	Frames uint64
	// Bytes is the total size of the durable frames.
	Bytes uint64
	// Uploads counts the uploads in the durable frames.
	Uploads uint64
	// FailedFrames counts the frames that were given up. Such a frame may still have been stored.
	FailedFrames uint64
	// Retries counts the attempts after a frame's first attempt.
	Retries uint64
}

// counters holds the counters of Stats, which the writers update concurrently.
type counters struct {
	frames, bytes, uploads, failedFrames, retries atomic.Uint64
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
	stats := Stats{
		Writers:      len(c.writers),
		Queued:       c.queue.length(),
		Frames:       c.counters.frames.Load(),
		Bytes:        c.counters.bytes.Load(),
		Uploads:      c.counters.uploads.Load(),
		FailedFrames: c.counters.failedFrames.Load(),
		Retries:      c.counters.retries.Load(),
	}
	for _, heartbeat := range c.Heartbeats() {
		if heartbeat.State != Idle {
			stats.Busy++
		}
	}
	return stats
}
