package daemon

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/walbridge/walbridge/server/combine"
)

// stuckAfter is how long a writer may exceed the upload timeout before it counts as stuck. This happens if a backend
// ignores its context, for example on a hung NFS mount, and requires a restart.
const stuckAfter = 5 * time.Second

type heartbeatSource interface {
	Heartbeats() []combine.Heartbeat
}

// watchedWriters reports no heartbeats until the writers have started.
type watchedWriters struct {
	atomic.Pointer[writers]
}

func (ww *watchedWriters) Heartbeats() []combine.Heartbeat {
	if w := ww.Load(); w != nil {
		return w.Heartbeats()
	}
	return nil
}

// runWatchdog calls opts.OnHeartbeat periodically while no writer is stuck, until ctx is canceled.
func runWatchdog(ctx context.Context, source heartbeatSource, opts Options) {
	limit := time.Duration(opts.Config.Timeouts.Copy) + stuckAfter
	tick := time.NewTicker(opts.HeartbeatInterval)
	defer tick.Stop()
	wasStuck := false
	for {
		index, heartbeat, stuck := firstStuck(source.Heartbeats(), limit, time.Now())
		if stuck && !wasStuck {
			opts.Logger.Error("writer stuck; withholding systemd watchdog pings",
				"writer", index, "state", heartbeat.State.String(), "since", heartbeat.Since)
		}
		if wasStuck = stuck; !stuck {
			opts.OnHeartbeat()
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// firstStuck returns the first busy writer that has been in one state for longer than limit, if there is one.
func firstStuck(all []combine.Heartbeat, limit time.Duration, now time.Time) (int, combine.Heartbeat, bool) {
	for i, h := range all {
		if h.State != combine.Idle && now.Sub(h.Since) > limit {
			return i, h, true
		}
	}
	return 0, combine.Heartbeat{}, false
}
