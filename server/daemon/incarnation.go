package daemon

import (
	"context"
	"fmt"
	"time"

	"github.com/walbridge/walbridge/internal/backoff"
	"github.com/walbridge/walbridge/internal/sleep"
	"github.com/walbridge/walbridge/server/backup/repair"
	"github.com/walbridge/walbridge/server/rpc"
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

// claimIncarnation claims a new incarnation in a quorum of buckets. It returns false if ctx is canceled, or if the broker has another
// history than the buckets.
func (d *instance) claimIncarnation(ctx context.Context, repairer *repair.Repairer) (number uint32, ok bool) {
	// The relay is already writing, and its objects must expire however long the claim takes.
	var relayExpiry components
	relayExpiry.start(d.newOwnExpirer().Run)
	defer relayExpiry.stop()

	if !d.awaitSameHistory(ctx) {
		return 0, false
	}
	repairer.Bootstrap(ctx)
	c := d.opts.Config
	owner := incarnation.Self(d.opts.Version)
	ok = d.awaitQuorum(ctx, func(ctx context.Context) (err error) {
		number, err = incarnation.Claim(ctx, d.zones, c.ClusterID, c.BrokerID, owner)
		return err
	})
	return number, ok
}

// awaitQuorum repeats a request to the buckets until it succeeds, because a daemon often starts before its network or its file systems.
// Meanwhile the status shows the last error. It returns false if ctx is canceled.
func (d *instance) awaitQuorum(ctx context.Context, request func(context.Context) error) bool {
	var loggedAt time.Time
	for failures := 1; ; failures++ {
		attemptCtx, cancel := context.WithTimeout(ctx, claimTimeout)
		err := request(attemptCtx)
		cancel()
		if err == nil {
			return true
		}
		if ctx.Err() != nil {
			return false
		}

		d.service.SetWaitReason(fmt.Sprintf("%s: %v", rpc.WaitingForQuorum, err))
		if time.Since(loggedAt) >= claimLogInterval {
			loggedAt = time.Now()
			d.opts.Logger.Warn("waiting for a quorum of buckets; rejecting backup uploads", "err", err)
		}
		if sleep.For(ctx, backoff.Exponential{Initial: minClaimBackoff, Max: maxClaimBackoff}.Delay(failures)) != nil {
			return false
		}
	}
}
