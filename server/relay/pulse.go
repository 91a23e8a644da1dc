package relay

import (
	"sync/atomic"
	"time"
)

const (
	// activeHeartbeatInterval applies between daemons, and from daemon to agent, while records are being relayed.
	beatPeriod = 100 * time.Millisecond
	// idleHeartbeatInterval applies otherwise. Its sum with heartbeatTimeout must stay below the documented fallback
	// bound of half a second.
	idlePeriod = 200 * time.Millisecond
)

// activity counts relayed responses that contain records. Heartbeats slow down without them, because wakeups dominate
// an idle daemon's CPU use.
type pulse struct{ records atomic.Int64 }

// heartbeatTimer schedules one sender's heartbeats.
type rhythm struct {
	*pulse
	seen int64
}

// next returns the delay until the next heartbeat.
func (r *rhythm) next(now time.Time) time.Duration {
	if n := r.records.Load(); n != r.seen {
		r.seen = n
		return beatPeriod
	}
	// Align idle heartbeats so that all senders share one wakeup.
	return now.Truncate(idlePeriod).Add(idlePeriod).Sub(now)
}
