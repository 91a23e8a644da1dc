package gc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/walbridge/walbridge/server/wal/catalog"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

const (
	// Listing timeouts per bucket. An RF=1 log that is retained for years has a million windows. A bucket that times
	// out is treated as unreachable for this pass.
	claimsTimeout  = 20 * time.Second
	windowsTimeout = 5 * time.Minute
)

// ErrSuperseded indicates that a newer daemon serves the same broker. Only the newest daemon may delete.
var ErrSuperseded = errors.New("superseded by a newer daemon for this broker")

// listing holds the broker's claims and windows in one bucket.
type listing struct {
	claims  map[uint32]int64 // claim length by incarnation
	windows []Window
	err     error
	skipped bool // not listed in this pass
}

// listBuckets lists a broker's data in all zonal buckets concurrently, and optionally in the archive.
func (c *Collector) listBuckets(ctx context.Context, broker int32, archive bool) []listing {
	listings := make([]listing, len(c.zones))
	_ = c.forEachZone(func(i int, z *zone) error {
		if i >= len(c.opts.Zones) && !archive {
			listings[i].skipped = true
		} else if err := c.listBucket(ctx, z, broker, &listings[i]); err != nil {
			listings[i].windows, listings[i].err = nil, fmt.Errorf("zone %s: %w", z.Name, err)
		}
		return nil
	})
	return listings
}

func (c *Collector) listBucket(ctx context.Context, z *zone, broker int32, l *listing) (err error) {
	claimsCtx, cancelClaims := context.WithTimeout(ctx, claimsTimeout)
	defer cancelClaims()
	if l.claims, err = incarnation.Claims(claimsCtx, z.Bucket, c.opts.ClusterID, broker); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, windowsTimeout)
	defer cancel()
	return catalog.Walk(ctx, z.Bucket, catalog.Root(c.opts.ClusterID, &broker), func(dir catalog.Dir) error {
		if dir.Level == catalog.WindowLevel {
			l.windows = append(l.windows, Window{Incarnation: dir.Incarnation, Time: dir.Window})
		}
		return nil
	})
}

// adoptBrokers updates c.adopted to the brokers that have a directory but are not live, if this is the lowest live
// broker. A wrong decision is harmless, since two daemons may collect the same broker.
func (c *Collector) adoptBrokers(ctx context.Context, live []int32) (isLowest bool) {
	if len(live) == 0 || slices.Min(live) != c.opts.BrokerID {
		c.adopted = nil
		return false
	}
	adopted := map[int32]*brokerState{}
	err := catalog.Walk(ctx, c.opts.Store, catalog.Root(c.opts.ClusterID, nil), func(dir catalog.Dir) error {
		if dir.Level == catalog.ClusterLevel {
			return nil
		}
		if !slices.Contains(live, dir.Broker) {
			adopted[dir.Broker] = cmp.Or(c.adopted[dir.Broker], newBrokerState(dir.Broker, c.opts.Clock.Now(), nil))
		}
		return fs.SkipDir
	})
	if err == nil {
		c.adopted = adopted
	}
	return true
}

// checkNotSuperseded returns nil only if no newer incarnation can have a claim in a quorum. Unreachable buckets are
// assumed to have the claim. A claim below quorum belongs to a failed daemon start.
func checkNotSuperseded(listings []listing, own []uint32, quorum int) error {
	var unreachable []error
	newer := map[uint32]int{}
	for _, l := range listings {
		if l.err != nil {
			unreachable = append(unreachable, l.err)
		}
		for n := range l.claims {
			if n > slices.Max(own) {
				newer[n]++
			}
		}
	}
	if len(unreachable) >= quorum {
		return fmt.Errorf("too few reachable buckets to rule out a newer daemon for this broker: %w",
			errors.Join(unreachable...))
	}
	for n, zones := range newer {
		if zones+len(unreachable) >= quorum {
			return fmt.Errorf("%w: found incarnation %d, running %d", ErrSuperseded, n, slices.Max(own))
		}
	}
	return nil
}

// resolveKinds reads the claims of the listed incarnations whose kind is still unknown.
func (c *Collector) resolveKinds(ctx context.Context, b *brokerState, listings []listing) {
	ctx, cancel := context.WithTimeout(ctx, claimsTimeout) // After a timeout, the next pass continues.
	defer cancel()
	attempted := map[uint32]bool{}
	for _, l := range listings {
		for _, w := range l.windows {
			if b.kinds[w.Incarnation] == "" && !attempted[w.Incarnation] {
				b.kinds[w.Incarnation] = c.readKind(ctx, listings[:len(c.opts.Zones)], b.id, w.Incarnation)
				attempted[w.Incarnation] = true
			}
		}
	}
}

// readKind returns "" if the kind cannot be determined now. A failed daemon start may have left a claim with the same
// number, so the kind with the longest retention wins. An incarnation without claims is treated as Unreplicated.
func (c *Collector) readKind(ctx context.Context, listings []listing, broker int32, number uint32) incarnation.Kind {
	var kind incarnation.Kind
	unreachable, unreadable := false, false
	for i, l := range listings {
		unreachable = unreachable || l.err != nil
		length := l.claims[number]
		if length == 0 {
			continue
		}
		owner, err := incarnation.Read(ctx, c.zones[i].Bucket, c.opts.ClusterID, broker, number, length)
		switch {
		case err != nil:
			unreadable = true
		case owner.Kind == incarnation.Relayed:
			kind = cmp.Or(kind, incarnation.Relayed)
		case owner.Kind == incarnation.Replicated:
			kind = incarnation.Replicated
		default:
			return incarnation.Unreplicated
		}
	}
	if unreadable || unreachable && kind == "" {
		return ""
	}
	return cmp.Or(kind, incarnation.Unreplicated)
}

// unusedClaims returns a bucket's claims below first whose incarnations have no data in any bucket. It returns nil
// unless all listings are complete.
func unusedClaims(l listing, all []listing, first uint32) (claims []uint32) {
	remaining := map[uint32]bool{}
	for _, other := range all {
		if other.err != nil || other.skipped {
			return nil
		}
		for _, w := range other.windows {
			remaining[w.Incarnation] = true
		}
	}
	for n := range l.claims {
		if n < first && !remaining[n] {
			claims = append(claims, n)
		}
	}
	return claims
}
