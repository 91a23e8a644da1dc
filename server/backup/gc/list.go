package gc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// Timeouts for each bucket. A bucket that times out counts as unreachable for this pass.
const (
	claimsTimeout = 20 * time.Second
	// windowsTimeout bounds the listing of a broker's windows, of which there can be a million.
	windowsTimeout = 5 * time.Minute
)

// ErrNewerDaemon indicates that a newer daemon serves the same broker. Only the newest daemon may delete.
var ErrNewerDaemon = errors.New("superseded by a newer daemon for this broker")

// listing is what one pass has found in the buckets.
type listing struct {
	// haltErr is set if the broker has or may have a newer daemon. The pass must then do nothing, and the other fields are unset.
	haltErr error
	// brokers has the daemon's own broker, and then the adopted ones.
	brokers []brokerListing
	// hasAllTiers reports whether the pass has listed the zonal buckets and the archive, and none of them has failed.
	hasAllTiers bool
	// errs has the errors of the buckets that could not be listed.
	errs map[*bucket]error
	// oldClaims has the claims of the broker's earlier daemons in each bucket. A daemon reserves its incarnation with a claim.
	oldClaims map[*bucket][]string
	// isLowestBroker reports whether this daemon's broker is the live broker with the lowest ID.
	isLowestBroker bool
}

// brokerListing has the windows of one broker's backup in each tier, sorted.
type brokerListing struct {
	id int32
	owner
	zonal, archived []frame.Window
	// hasRelayedData reports whether a zonal bucket has objects of the broker's relay.
	hasRelayedData bool
	// isSkipped reports whether the pass has not listed the broker, because it is idle.
	isSkipped bool
}

func (b brokerListing) isAdopted() bool { return b.incarnation == 0 }

// collects reports whether this daemon collects a broker's windows.
func (l listing) collects(broker int32) bool {
	return slices.ContainsFunc(l.brokers, func(b brokerListing) bool { return b.id == broker })
}

func (l listing) has(id frame.Window) bool {
	return slices.ContainsFunc(l.brokers, func(b brokerListing) bool {
		return b.id == id.Broker && (containsWindow(b.archived, id) || containsWindow(b.zonal, id))
	})
}

func containsWindow(sorted []frame.Window, id frame.Window) bool {
	_, found := slices.BinarySearchFunc(sorted, id, frame.Window.Compare)
	return found
}

// bucketErr returns the error of any bucket that could not be listed, or nil.
func (l listing) bucketErr() error {
	for b, err := range l.errs {
		return fmt.Errorf("zone %s: %w", b.Name, err)
	}
	return nil
}

// lister lists the windows that this daemon collects. It changes nothing in the buckets.
type lister struct {
	opts    Options
	policy  policy
	buckets buckets

	// adopted has the brokers that are not live, if this daemon collects them.
	adopted map[int32]*adoptedBroker
	// allTiers describes the last listing that included the archive.
	allTiers coverage
}

type adoptedBroker struct {
	since time.Time
	// isIdle reports whether the zonal buckets had nothing of the broker at the last listing. A retired broker keeps its directory
	// forever, so it is then listed only together with the archive.
	isIdle bool
}

// coverage describes how much of the backup a listing of all tiers has covered.
type coverage struct {
	at time.Time
	// err is set if the listing has failed, so that the next pass must repeat it.
	err error
	// hasAllBrokers is false if the daemon could not tell whether it must adopt any broker, or has left out the archive of a broker that
	// has only just gone down.
	hasAllBrokers bool
}

// list lists the zonal buckets. It also lists the archive if that is due.
func (l *lister) list(ctx context.Context, now time.Time, live []int32) listing {
	result, haltErr := l.listClaims(ctx)
	if haltErr != nil {
		return listing{haltErr: haltErr}
	}
	isDue := now.Sub(l.allTiers.at) >= l.policy.archiveListingInterval
	withArchive := !l.policy.hasArchive || isDue || l.allTiers.err != nil

	own := brokerListing{id: l.opts.BrokerID, owner: owner{since: l.opts.Clock.Started(), incarnation: l.opts.Incarnation}}
	l.listBroker(ctx, &result, own, withArchive)
	covered := coverage{at: now, hasAllBrokers: len(live) > 0}
	result.isLowestBroker = len(live) > 0 && slices.Min(live) == l.opts.BrokerID
	covered.err = l.adopt(ctx, now, live, result.isLowestBroker)
	for _, id := range slices.Sorted(maps.Keys(l.adopted)) {
		// A broker that has only just gone down may be restarting, and its archive would then take memory and requests for nothing.
		isPostponed := l.policy.hasArchive && now.Sub(l.adopted[id].since) < l.policy.minAge
		covered.hasAllBrokers = covered.hasAllBrokers && !isPostponed
		l.listAdopted(ctx, &result, id, withArchive && !isPostponed)
	}

	if withArchive {
		archive := l.buckets.tier(true)
		covered.err = cmp.Or(covered.err, archive.join(result.errs))
		l.allTiers = covered
		result.hasAllTiers = covered.err == nil && len(result.errs) == 0
	}
	return result
}

// listClaims begins a listing with the claims of this daemon's broker. It fails if the broker has or may have a newer daemon.
func (l *lister) listClaims(ctx context.Context) (listing, error) {
	ctx, cancel := context.WithTimeout(ctx, claimsTimeout)
	defer cancel()
	zonal := l.buckets.tier(false)
	claims := make([]map[uint32]int64, len(zonal))
	errs := zonal.forEach(func(b *bucket) (err error) {
		claims[slices.Index(zonal, b)], err = incarnation.Claims(ctx, b.Bucket, l.opts.ClusterID, l.opts.BrokerID)
		return err
	})
	if len(errs) >= l.opts.Quorum {
		return listing{}, fmt.Errorf("too few reachable buckets to rule out a newer daemon for this broker: %w", zonal.join(errs))
	}
	if err := checkNoNewerDaemon(claims, len(errs), l.opts.Incarnation, l.opts.Quorum); err != nil {
		return listing{}, err
	}

	result := listing{errs: errs, oldClaims: map[*bucket][]string{}}
	for i, b := range zonal {
		for number := range claims[i] {
			if number < l.opts.Incarnation {
				result.oldClaims[b] = append(result.oldClaims[b], incarnation.ClaimName(l.opts.ClusterID, l.opts.BrokerID, number))
			}
		}
	}
	return result, nil
}

// checkNoNewerDaemon returns nil only if no newer incarnation can have a claim in a quorum. It assumes that the unreachable buckets
// have the claim. A claim below quorum belongs to a daemon that has failed to start.
func checkNoNewerDaemon(claims []map[uint32]int64, unreachable int, own uint32, quorum int) error {
	bucketsWithClaim := map[uint32]int{}
	for _, inBucket := range claims {
		for number := range inBucket {
			bucketsWithClaim[number]++
		}
	}
	for number, count := range bucketsWithClaim {
		if number > own && count+unreachable >= quorum {
			return fmt.Errorf("%w: found incarnation %d, running %d", ErrNewerDaemon, number, own)
		}
	}
	return nil
}

// adopt sets l.adopted to the brokers that have a directory but are not live, if this daemon's broker is the live broker with the lowest
// ID. A wrong decision is harmless, because two daemons may collect the same broker. After an error, l.adopted is unchanged.
func (l *lister) adopt(ctx context.Context, now time.Time, live []int32, isLowestBroker bool) error {
	if !isLowestBroker {
		l.adopted = nil
		return nil
	}
	adopted := map[int32]*adoptedBroker{}
	err := catalog.Walk(ctx, l.opts.Store, catalog.Root(l.opts.ClusterID, nil), func(dir catalog.Dir) error {
		if dir.Level == catalog.ClusterLevel {
			return nil
		}
		if !slices.Contains(live, dir.Broker) {
			adopted[dir.Broker] = cmp.Or(l.adopted[dir.Broker], &adoptedBroker{since: now})
		}
		return fs.SkipDir
	})
	if err != nil {
		return fmt.Errorf("list the brokers: %w", err)
	}
	l.adopted = adopted
	return nil
}

// listAdopted adds an adopted broker to a listing.
func (l *lister) listAdopted(ctx context.Context, result *listing, id int32, withArchive bool) {
	adopted := l.adopted[id]
	broker := brokerListing{id: id, owner: owner{since: adopted.since}}
	if adopted.isIdle && !withArchive {
		broker.isSkipped = true
		result.brokers = append(result.brokers, broker)
		return
	}
	broker = l.listBroker(ctx, result, broker, withArchive)
	adopted.isIdle = len(broker.zonal) == 0 && !broker.hasRelayedData && len(result.errs) == 0
}

// listBroker adds a broker's windows to a listing, and returns them. Data moves from the zonal buckets to the archive, so it lists them
// in that order.
func (l *lister) listBroker(ctx context.Context, result *listing, broker brokerListing, withArchive bool) brokerListing {
	broker.zonal, broker.hasRelayedData = l.listTier(ctx, result, l.buckets.tier(false), broker.id)
	if withArchive {
		broker.archived, _ = l.listTier(ctx, result, l.buckets.tier(true), broker.id)
	}
	result.brokers = append(result.brokers, broker)
	return broker
}

// listTier returns the union of a broker's windows in some buckets. It skips the buckets that have failed, and records new failures.
func (l *lister) listTier(ctx context.Context, result *listing, tier buckets, broker int32) (union []frame.Window, hasRelayedData bool) {
	found := make([]bucketListing, len(tier))
	errs := tier.forEach(func(b *bucket) (err error) {
		if result.errs[b] == nil {
			found[slices.Index(tier, b)], err = l.listBucket(ctx, b, broker)
		}
		return err
	})
	maps.Copy(result.errs, errs)
	for _, inBucket := range found {
		union = append(union, inBucket.windows...)
		slices.SortFunc(union, frame.Window.Compare)
		union = slices.Compact(union)
		hasRelayedData = hasRelayedData || inBucket.hasRelayedData
	}
	return union, hasRelayedData
}

type bucketListing struct {
	windows        []frame.Window
	hasRelayedData bool
}

// listBucket lists a broker's windows in one bucket. Data moves from minutes to hours to days, so it lists them in that order.
func (l *lister) listBucket(ctx context.Context, b *bucket, broker int32) (bucketListing, error) {
	ctx, cancel := context.WithTimeout(ctx, windowsTimeout)
	defer cancel()
	roots := []catalog.Dir{catalog.Root(l.opts.ClusterID, &broker)}
	if b.isArchive {
		roots = append(roots, roots[0].Merged(frame.Hour), roots[0].Merged(frame.Day))
	}
	var found bucketListing
	for _, root := range roots {
		err := catalog.Walk(ctx, b.Bucket, root, func(dir catalog.Dir) error {
			found.hasRelayedData = found.hasRelayedData || dir.IsRelayed()
			if dir.IsRelayed() || dir.Period != root.Period {
				return fs.SkipDir
			}
			if dir.Level == catalog.WindowLevel {
				found.windows = append(found.windows, dir.Window())
			}
			return nil
		})
		if err != nil {
			return bucketListing{}, err
		}
	}
	return found, nil
}
