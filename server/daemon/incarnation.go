package daemon

import (
	"context"
	"fmt"
	"time"

	"github.com/walbridge/walbridge/internal/sleep"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

const (
	// minClaimBackoff is the delay after the first failed claim. The delay doubles up to maxClaimBackoff.
	minClaimBackoff = 100 * time.Millisecond
	maxClaimBackoff = time.Second
	// claimTimeout limits one attempt to claim an incarnation.
	claimTimeout = 10 * time.Second
	// claimLogInterval is the minimum time between two warnings about failed claims.
	claimLogInterval = time.Minute
)

// claimIncarnation claims a new incarnation in a quorum of buckets. A daemon often starts before its network or its file
// systems, so the claim is retried until it succeeds or ctx is canceled. Meanwhile the status shows the last error.
func (d *instance) claimIncarnation(ctx context.Context) (uint32, bool) {
	// The relay is already writing, and its objects must expire however long the claim takes.
	var relayGC components
	relayGC.start(d.newRelayCollector().RunRelayed)
	defer relayGC.stop()

	c := d.opts.Config
	owner := incarnation.Self(d.opts.Version)

	backoff := minClaimBackoff
	var loggedAt time.Time
	for {
		attemptCtx, cancel := context.WithTimeout(ctx, claimTimeout)
		number, err := incarnation.Claim(attemptCtx, d.zones, c.ClusterID, c.BrokerID, owner)
		cancel()
		if err == nil {
			return number, true
		}
		if ctx.Err() != nil {
			return 0, false
		}

		d.service.SetWaitReason(fmt.Sprintf("a quorum of buckets: %v", err))
		if time.Since(loggedAt) >= claimLogInterval {
			loggedAt = time.Now()
			d.opts.Logger.Warn("waiting for a quorum of buckets; rejecting backup uploads", "err", err)
		}
		if sleep.For(ctx, backoff) != nil {
			return 0, false
		}
		backoff = min(2*backoff, maxClaimBackoff)
	}
}
