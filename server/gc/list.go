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
	// claimsTimeout bounds the listing of claims, and each read or update of the retention pins.
	claimsTimeout = 20 * time.Second
	// windowsTimeout bounds the listing of windows. A log that is retained for years has a million of them.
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
// incarnation number.
type listing struct {
	// claims maps each incarnation to the length of its claim in bytes.
	claims map[uint32]int64
	// windows is sorted.
	windows []windowID
	// err is set if the listing is incomplete. windows is then nil, but claims may be set.
	err error
	// skipped is set for the archive in a pass that does not list it.
	skipped bool
}

// mergeWindows returns the sorted union of the listings' windows.
func mergeWindows(listings []listing) []windowID {
	var merged []windowID
	for _, l := range listings {
		merged = append(merged, l.windows...)
		slices.SortFunc(merged, windowID.compare)
		merged = slices.Compact(merged)
	}
	return merged
}

func containsWindow(sorted []windowID, id windowID) bool {
	_, found := slices.BinarySearchFunc(sorted, id, windowID.compare)
	return found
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
		slices.SortFunc(listings[i].windows, windowID.compare)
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
			l.windows = append(l.windows, windowID{broker, dir.Incarnation, dir.Window.Unix()})
		}
		return nil
	})
}

// adoptBrokers reports whether this daemon's broker is the live broker with the lowest ID. If so, it sets c.adopted to
// the brokers that have a directory but are not live. A wrong decision is harmless, because two daemons may collect the
// same broker. After an error, c.adopted is unchanged.
func (c *Collector) adoptBrokers(ctx context.Context, live []int32) (isLowest bool, err error) {
	if len(live) == 0 || slices.Min(live) != c.opts.BrokerID {
		c.adopted = nil
		return false, nil
	}
	adopted := map[int32]*brokerState{}
	err = catalog.Walk(ctx, c.opts.Store, catalog.Root(c.opts.ClusterID, nil), func(dir catalog.Dir) error {
		if dir.Level == catalog.ClusterLevel {
			return nil
		}
		if !slices.Contains(live, dir.Broker) {
			state := c.adopted[dir.Broker]
			if state == nil {
				state = &brokerState{id: dir.Broker, started: c.opts.Clock.Now(), hasZonalWindows: true}
			}
			adopted[dir.Broker] = state
		}
		return fs.SkipDir
	})
	if err != nil {
		return true, fmt.Errorf("list the brokers: %w", err)
	}
	c.adopted = adopted
	return true, nil
}

// checkNotSuperseded returns nil only if no newer incarnation can have a claim in a quorum. Unreachable buckets are
// assumed to have the claim. A claim below quorum belongs to a failed daemon start.
func checkNotSuperseded(listings []listing, own uint32, quorum int) error {
	var unreachable []error
	// newerClaims counts the buckets that have the claim of each newer incarnation.
	newerClaims := map[uint32]int{}
	for _, l := range listings {
		if l.err != nil {
			unreachable = append(unreachable, l.err)
		}
		for number := range l.claims {
			if number > own {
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
			return fmt.Errorf("%w: found incarnation %d, running %d", ErrSuperseded, number, own)
		}
	}
	return nil
}
