package fence

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/singleflight"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// timeout bounds a check for notices.
const timeout = 10 * time.Second

// checkTTL is how long Admit relies on the previous check.
const checkTTL = time.Second

// Guard decides whether a daemon may acknowledge RF=1 uploads. It is safe for concurrent use.
type Guard struct {
	Broker
	owner  incarnation.Owner
	shared singleflight.Group

	mu   sync.Mutex
	view *view // nil until the first upload
	// lastCheck is when the view was last seen to be current. It is wall time, because the monotonic clock may stop
	// during a suspend.
	lastCheck time.Time
	// brokerEpoch is the highest one that this daemon has made a claim for.
	brokerEpoch int64
}

// view caches markers that were read while all notices before nextNotice were in a quorum. It is current until that
// notice exists.
type view struct {
	nextNotice, lastRestore int64
	histories               sync.Map // from Partition to History
}

// NewGuard returns a Guard for the daemon's local broker. Its claims name owner.
func NewGuard(b Broker, owner incarnation.Owner) *Guard { return &Guard{Broker: b, owner: owner} }

// Admit must succeed before restorable entries are stored. Its errors are those of Confirm. It checks for notices only
// after checkTTL, which usually stops a resumed host from writing. Only Confirm is authoritative.
func (g *Guard) Admit(ctx context.Context, entries []*framev1.Entry) error {
	g.mu.Lock()
	v, elapsed := g.view, time.Now().Round(0).Sub(g.lastCheck)
	g.mu.Unlock()
	if elapsed >= 0 && elapsed < checkTTL {
		return g.checkEntries(ctx, v, entries)
	}
	return g.check(ctx, "admit", entries)
}

// Confirm must succeed after the entries are stored and before they are acknowledged. It returns an *Error if the
// broker epoch is fenced, and wraps wal.ErrStaleLeader if a leader epoch is. Uploads in the same frame share one read per
// bucket.
func (g *Guard) Confirm(ctx context.Context, entries []*framev1.Entry, stored frame.Extent) error {
	return g.check(ctx, fmt.Sprint(stored.Object.ULID, stored.Position), entries)
}

// check checks the entries against the current view, which concurrent callers with the same key share.
func (g *Guard) check(ctx context.Context, key string, entries []*framev1.Entry) error {
	done := g.shared.DoChan(key, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
		defer cancel()
		return g.currentView(ctx)
	})
	select {
	case result := <-done:
		if result.Err != nil {
			return result.Err
		}
		return g.checkEntries(ctx, result.Val.(*view), entries)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// currentView returns a view whose next notice was not in a quorum when the call began.
func (g *Guard) currentView(ctx context.Context) (*view, error) {
	for {
		g.mu.Lock()
		v, now, next := g.view, time.Now().Round(0), int64(1)
		g.mu.Unlock()
		if v != nil {
			posted, err := g.Zones.Marked(ctx, g.markerName(v.nextNotice, noticeKind))
			if err != nil {
				return nil, err
			}
			if !posted {
				g.mu.Lock()
				g.lastCheck = now
				g.mu.Unlock()
				return v, nil
			}
			next = v.nextNotice + 1
		}
		if err := g.renewView(ctx, next); err != nil {
			return nil, err
		}
	}
}

// renewView installs an empty view whose next notice is at least atLeast, unless a concurrent call has.
func (g *Guard) renewView(ctx context.Context, atLeast int64) error {
	next, err := g.nextNotice(ctx, atLeast)
	if err != nil {
		return err
	}
	restore, err := g.last(ctx, g.Zones, restoreKind)
	if err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.view == nil || g.view.nextNotice < next {
		g.view = &view{nextNotice: next, lastRestore: restore}
	}
	return nil
}

func (g *Guard) checkEntries(ctx context.Context, v *view, entries []*framev1.Entry) error {
	var group errgroup.Group
	group.SetLimit(Concurrency)
	for _, e := range entries {
		if _, ok := v.histories.Load(partitionOf(e)); !ok {
			group.Go(func() error {
				h, err := g.History(ctx, partitionOf(e))
				if err == nil {
					h.Claims = h.Claims[max(len(h.Claims)-1, 0):] // Only the last one can fence an upload.
					v.histories.Store(partitionOf(e), h)
				}
				return err
			})
		}
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for _, e := range entries {
		if err := g.checkEntry(ctx, v, e); err != nil {
			return err
		}
	}
	return nil
}

func (g *Guard) checkEntry(ctx context.Context, v *view, e *framev1.Entry) error {
	epoch := e.GetBrokerEpoch()
	if v.lastRestore > 0 && epoch < v.lastRestore {
		return g.fencedError(ctx, epoch, g.markerName(v.lastRestore, restoreKind))
	}
	cached, _ := v.histories.Load(partitionOf(e))
	h := cached.(History)
	err := h.Check(Claim{LeaderEpoch: e.GetLeaderEpoch(), BrokerEpoch: epoch})
	if err == nil {
		return nil
	}
	if err := g.checkHost(ctx, partitionOf(e), h, epoch); err != nil {
		return err
	}
	return fmt.Errorf("%s-%d in leader epoch %d: %w", e.GetTopic(), e.GetPartition(), e.GetLeaderEpoch(), err)
}

func partitionOf(e *framev1.Entry) Partition {
	return Partition{TopicID: [16]byte(e.GetTopicId()), ID: e.GetPartition()}
}
