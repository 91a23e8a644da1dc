package daemon

import (
	"context"
	"fmt"
	"time"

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

// incarnations holds this daemon's incarnation for each kind of backup data. An incarnation is a number that no other
// daemon of the broker has used. It is part of every object's name.
type incarnations map[incarnation.Kind]uint32

// claimIncarnations claims an incarnation for each kind of backup data. It returns false if ctx is canceled first.
func (d *instance) claimIncarnations(ctx context.Context) (incarnations, bool) {
	// The relay is already writing, and its objects must expire however long the claims take.
	var relayGC components
	relayGC.start(d.newRelayCollector().RunRelayed)
	defer relayGC.stop()

	// The unreplicated incarnation is claimed last, so that it is the highest. The status reports this incarnation, and
	// doctor would take a higher one for that of a second daemon.
	kinds := []incarnation.Kind{incarnation.Replicated, incarnation.Unreplicated}
	claimed := incarnations{}
	for _, kind := range kinds {
		number, ok := d.claimIncarnation(ctx, kind)
		if !ok {
			return nil, false
		}
		claimed[kind] = number
	}
	return claimed, true
}

// claimIncarnation claims a new incarnation in a quorum of buckets. A daemon often starts before its network or its file
// systems, so the claim is retried until it succeeds or ctx is canceled. Meanwhile the status shows the last error.
func (d *instance) claimIncarnation(ctx context.Context, kind incarnation.Kind) (uint32, bool) {
	c := d.opts.Config
	owner := incarnation.Self(d.opts.Version)
	owner.Kind = kind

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
		select {
		case <-time.After(backoff):
		case <-ctx.Done():
			return 0, false
		}
		backoff = min(2*backoff, maxClaimBackoff)
	}
}
