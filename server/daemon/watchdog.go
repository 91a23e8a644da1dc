package daemon

import (
	"context"
	"slices"
	"time"

	"github.com/walbridge/walbridge/server/write/combine"
)

// stuckAfter is how long a writer may exceed the upload timeout before it counts as stuck. This happens if a backend
// ignores its context, for example on a hung NFS mount, and requires a restart.
const stuckAfter = 5 * time.Second

// runWatchdog calls opts.OnHeartbeat periodically while no writer is stuck, until ctx is canceled.
func runWatchdog(ctx context.Context, heartbeats func() []combine.Heartbeat, opts Options) {
	limit := time.Duration(opts.Config.Timeouts.Copy) + stuckAfter
	isStuck := func(h combine.Heartbeat) bool { return h.State != combine.Idle && time.Since(h.Since) > limit }
	for tick, wasStuck := time.Tick(opts.HeartbeatInterval), false; ; {
		all := heartbeats()
		i := slices.IndexFunc(all, isStuck)
		if i < 0 {
			opts.OnHeartbeat()
		} else if !wasStuck {
			opts.Logger.Error("writer stuck; withholding systemd watchdog pings",
				"writer", i, "state", all[i].State.String(), "since", all[i].Since)
		}
		wasStuck = i >= 0
		select {
		case <-tick:
		case <-ctx.Done():
			return
		}
	}
}
