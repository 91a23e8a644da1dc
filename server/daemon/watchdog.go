package daemon

import (
	"context"
	"slices"
	"time"

	"github.com/walbridge/walbridge/server/write/appender"
	"github.com/walbridge/walbridge/server/write/combine"
)

// stuckAfter is how long a writer may exceed the upload timeout before it counts as stuck. This happens if a backend
// ignores its context, for example on a hung NFS mount, and requires a restart.
const stuckAfter = 5 * time.Second

// runWatchdog calls opts.OnHeartbeat periodically while no writer is stuck, until ctx is canceled.
func runWatchdog(ctx context.Context, heartbeats func() []combine.Heartbeat, opts Options) {
	limit := time.Duration(opts.Config.Timeouts.Copy) + stuckAfter
	isStuck := func(writer combine.Heartbeat) bool {
		return writer.State != appender.Idle && time.Since(writer.Since) > limit
	}
	tick := time.Tick(opts.HeartbeatInterval)
	hasLogged := false
	for {
		states := heartbeats()
		stuck := slices.IndexFunc(states, isStuck)
		if stuck < 0 {
			hasLogged = false
			opts.OnHeartbeat()
		} else if !hasLogged {
			hasLogged = true
			opts.Logger.Error("writer stuck; withholding systemd watchdog pings",
				"writer", stuck, "state", states[stuck].State.String(), "since", states[stuck].Since)
		}
		select {
		case <-tick:
		case <-ctx.Done():
			return
		}
	}
}
