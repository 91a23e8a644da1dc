package combine

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/walbridge/walbridge/server/write/appender"
)

// Stats is a snapshot of a Combiner. Its counters start at New.
type Stats struct {
	// Writers is the number of writers of all queues.
	Writers int
	// Busy is the number of writers that are writing a frame.
	Busy int
	// Queued is the number of uploads that no writer has taken yet.
	Queued int

	// Frames counts the durable frames.
	Frames uint64
	// FramesPerSecond is the rate of durable frames in the last minute.
	FramesPerSecond float64
	// Bytes is the total size of the durable frames.
	Bytes uint64
	// BytesPerSecond is the rate of those bytes in the last minute.
	BytesPerSecond float64
	// MeanLatency is the mean duration of the successful appends in the last minute, or 0 if there were none.
	MeanLatency time.Duration
	// AwaitedPerSecond and MeanAwaitedLatency are like FramesPerSecond and MeanLatency, but count only the frames of Awaited uploads.
	AwaitedPerSecond   float64
	MeanAwaitedLatency time.Duration
}

// counters holds the counters of Stats, which the writers update concurrently.
type counters struct {
	frames, bytes                 atomic.Uint64
	recentBytes                   minuteRate
	recentAppends, awaitedAppends appendTimes
}

// appendTimes measures the successful appends of the last minute. It is safe for concurrent use.
type appendTimes struct{ count, nanos minuteRate }

func (a *appendTimes) add(now time.Time, took time.Duration) {
	a.count.add(now, 1)
	a.nanos.add(now, took.Nanoseconds())
}

// read returns the rate of the appends, and their mean duration. Both are 0 if there were none.
func (a *appendTimes) read(now time.Time) (perSecond float64, mean time.Duration) {
	perSecond = a.count.perSecond(now)
	if perSecond == 0 {
		return 0, 0
	}
	return perSecond, time.Duration(a.nanos.perSecond(now) / perSecond).Round(time.Microsecond)
}

// minuteRate measures the rate of events in the last minute. It is safe for concurrent use.
type minuteRate struct {
	mu sync.Mutex
	// seconds is a ring with the number of events in each second.
	seconds [60]secondCount
}

type secondCount struct{ unixSecond, events int64 }

func (r *minuteRate) add(now time.Time, events int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	second := &r.seconds[now.Unix()%int64(len(r.seconds))]
	if second.unixSecond != now.Unix() {
		*second = secondCount{unixSecond: now.Unix()}
	}
	second.events += events
}

func (r *minuteRate) perSecond(now time.Time) float64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	var events int64
	for _, second := range r.seconds {
		if now.Unix()-second.unixSecond < int64(len(r.seconds)) {
			events += second.events
		}
	}
	return float64(events) / float64(len(r.seconds))
}

// Heartbeat is the state of a writer and when it began. A writer that is in any state but Idle for longer than
// FrameTimeout is stuck in a store call that ignores its context.
type Heartbeat struct {
	State appender.State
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
		Writers:        len(c.writers),
		Frames:         c.counters.frames.Load(),
		Bytes:          c.counters.bytes.Load(),
		BytesPerSecond: c.counters.recentBytes.perSecond(time.Now()),
	}
	stats.FramesPerSecond, stats.MeanLatency = c.counters.recentAppends.read(time.Now())
	stats.AwaitedPerSecond, stats.MeanAwaitedLatency = c.counters.awaitedAppends.read(time.Now())
	for _, q := range c.queues {
		stats.Queued += q.length()
	}
	for _, heartbeat := range c.Heartbeats() {
		if heartbeat.State != appender.Idle {
			stats.Busy++
		}
	}
	return stats
}
