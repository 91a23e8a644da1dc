package relay

import (
	"sync/atomic"
	"time"
)

const (
	// activeHeartbeatInterval applies between daemons, and from daemon to agent, while records are being relayed.
	activeHeartbeatInterval = 100 * time.Millisecond
	// idleHeartbeatInterval applies otherwise. Its sum with heartbeatTimeout must stay below the documented fallback
	// bound of half a second.
	idleHeartbeatInterval = 200 * time.Millisecond
)

// activity counts relayed responses that contain records. Heartbeats slow down without them, because wakeups dominate
// an idle daemon's CPU use.
type activity struct{ responses atomic.Int64 }

// heartbeatTimer schedules one sender's heartbeats.
type heartbeatTimer struct {
	*activity
	seen int64
}

// next returns the delay until the next heartbeat.
func (t *heartbeatTimer) next(now time.Time) time.Duration {
	if n := t.responses.Load(); n != t.seen {
		t.seen = n
		return activeHeartbeatInterval
	}
	// Align idle heartbeats so that all senders share one wakeup.
	return now.Truncate(idleHeartbeatInterval).Add(idleHeartbeatInterval).Sub(now)
}
