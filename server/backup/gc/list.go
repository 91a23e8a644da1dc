package gc

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// Timeouts per bucket. A bucket that times out is treated as unreachable for this pass.
const (
	// claimsTimeout bounds the listing or reading of claims, and the update of the retention pins.
	claimsTimeout = 20 * time.Second
	// windowsTimeout bounds the listing of windows. An RF=1 log that is retained for years has a million of them.
	windowsTimeout = 5 * time.Minute
)

// listScope selects the buckets that a pass lists.
type listScope int

const (
	zonesOnly listScope = iota
	zonesAndArchive
)

// ErrSuperseded indicates that a newer daemon serves the same broker. Only the newest daemon may delete.
var ErrSuperseded = errors.New("superseded by a newer daemon for this broker")

// listing holds a broker's claims and windows in one bucket. A claim is the object with which a daemon reserves an
// incarnation number. Its content states the incarnation's kind.
type listing struct {
	// claims maps each incarnation to the length of its claim in bytes.
	claims  map[uint32]int64
	windows []Window
	// err is set if the listing is incomplete. windows is then nil, but claims may be set.
	err error
	// skipped is set for the archive in a pass that does not list it.
	skipped bool
}

// listBuckets lists a broker's data in the buckets concurrently. The result is indexed like c.zones.
func (c *Collector) listBuckets(ctx context.Context, broker int32, scope listScope) []listing {
	listings := make([]listing, len(c.zones))
	_ = c.forEachZone(func(i int, z *zone) error { // Errors are recorded in the listings.
		if c.isArchive(i) && scope == zonesOnly {
			listings[i].skipped = true
			return nil
		}
		if err := c.listBucket(ctx, z, broker, &listings[i]); err != nil {
			listings[i].windows = nil
			listings[i].err = fmt.Errorf("zone %s: %w", z.Name, err)
		}
		return nil
	})
	return listings
}

// listBucket fills l with a broker's claims and then its windows.
func (c *Collector) listBucket(ctx context.Context, z *zone, broker int32, l *listing) (err error) {
	claimsCtx, cancelClaims := context.WithTimeout(ctx, claimsTimeout)
	defer cancelClaims()
	l.claims, err = incarnation.Claims(claimsCtx, z.Bucket, c.opts.ClusterID, broker)
	if err != nil {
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

// adoptBrokers reports whether this daemon's broker is the live broker with the lowest ID. If so, it sets c.adopted to
// the brokers that have a directory but are not live. A wrong decision is harmless, because two daemons may collect the
// same broker.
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
			state := c.adopted[dir.Broker]
			if state == nil {
				state = newBrokerState(dir.Broker, c.opts.Clock.Now(), nil)
			}
			adopted[dir.Broker] = state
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
	// newerClaims counts the buckets that have the claim of each newer incarnation.
	newerClaims := map[uint32]int{}
	for _, l := range listings {
		if l.err != nil {
			unreachable = append(unreachable, l.err)
		}
		for number := range l.claims {
			if number > slices.Max(own) {
				newerClaims[number]++
			}
		}
	}
	if len(unreachable) >= quorum {
		return fmt.Errorf("too few reachable buckets to rule out a newer daemon for this broker: %w",
			errors.Join(unreachable...))
	}
	for number, zones := range newerClaims {
		if zones+len(unreachable) >= quorum {
			return fmt.Errorf("%w: found incarnation %d, running %d", ErrSuperseded, number, slices.Max(own))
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

// readKind returns the kind of an incarnation, or "" if it cannot be determined now. A failed daemon start may have left
// a different claim with the same number in some bucket, so Unreplicated, which is retained longer, wins over
// Replicated. An incarnation without claims is treated as Unreplicated.
func (c *Collector) readKind(ctx context.Context, listings []listing, broker int32, number uint32) incarnation.Kind {
	var kind incarnation.Kind
	var hasUnreachableBucket, hasUnreadableClaim bool
	for i, l := range listings {
		if l.err != nil {
			hasUnreachableBucket = true
		}
		length := l.claims[number]
		if length == 0 {
			continue
		}
		owner, err := incarnation.Read(ctx, c.zones[i].Bucket, c.opts.ClusterID, broker, number, length)
		switch {
		case err != nil:
			hasUnreadableClaim = true
		case owner.Kind == incarnation.Replicated:
			kind = incarnation.Replicated
		default:
			return incarnation.Unreplicated
		}
	}
	switch {
	case hasUnreadableClaim:
		return ""
	case kind != "":
		return kind
	case hasUnreachableBucket:
		return ""
	default:
		return incarnation.Unreplicated
	}
}

// unusedClaims returns the incarnations below firstRunning that have a claim in l, but no data in any bucket. It returns
// nil unless all listings are complete.
func unusedClaims(l listing, all []listing, firstRunning uint32) (claims []uint32) {
	hasData := map[uint32]bool{}
	for _, other := range all {
		if other.err != nil || other.skipped {
			return nil
		}
		for _, w := range other.windows {
			hasData[w.Incarnation] = true
		}
	}
	for number := range l.claims {
		if number < firstRunning && !hasData[number] {
			claims = append(claims, number)
		}
	}
	return claims
}
