package fence

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/frame"
)

// checkTimeout bounds a check for notices.
const checkTimeout = 10 * time.Second

// Guard decides whether a daemon may acknowledge uploads of the backup. It is safe for concurrent use.
type Guard struct {
	Broker
	// now is the clock that timestamps the names of the daemon's objects.
	now func() time.Time
	// shared combines concurrent checks for notices.
	shared singleflight.Group

	mu   sync.Mutex
	view *view // nil until the markers have been listed
	// sealable is the set of the objects that a check has followed, and that a later restore would seal.
	sealable map[frame.ObjectID]bool
}

// view caches the markers that were read while all notices before nextNotice were in a quorum. The view is current until
// the notice with that number exists.
type view struct {
	nextNotice int64
	// lastRestore is the number of the broker's last restore marker, or 0.
	lastRestore int64
}

// NewGuard returns a Guard for the daemon's local broker. now must be the source of the times in the names of the daemon's
// objects, and must never go back.
func NewGuard(b Broker, now func() time.Time) *Guard {
	return &Guard{Broker: b, now: now, sealable: map[frame.ObjectID]bool{}}
}

// Prefetch lists the markers, so that the first upload does not wait for that. If it fails, the first check lists them.
func (g *Guard) Prefetch(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	_ = g.renewView(ctx, 1)
}

// Create opens an object for frames. If all buckets can seal, it then checks the fence, so that Confirm need not. If that
// check fails, the object is still usable, and Confirm checks each of its frames.
func (g *Guard) Create(ctx context.Context, name string) (backends.Writer, error) {
	// A bucket that opens late can change the capabilities, so only those from before Create apply to the object.
	canSeal := g.Zones.Caps().Seals
	w, err := g.Zones.Create(ctx, name)
	if err != nil || !canSeal {
		return w, err
	}
	_, id, nameErr := frame.ParseName(name)
	_, checkErr := g.currentView(ctx)
	if nameErr == nil && checkErr == nil {
		g.addSealable(id)
	}
	return w, nil
}

// addSealable adds an object to the set, and removes the objects that are no longer recent.
func (g *Guard) addSealable(id frame.ObjectID) {
	now := g.now()
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.sealable, func(other frame.ObjectID, _ bool) bool { return !isRecent(other, now) })
	g.sealable[id] = true
}

// sealedView returns the view that applies to a frame which is now stored in the object. It returns nil if the frame
// needs a check of its own.
func (g *Guard) sealedView(id frame.ObjectID) *view {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.sealable[id] && isRecent(id, g.now()) {
		return g.view
	}
	return nil
}

// Confirm must succeed after the entries are stored and before they are acknowledged. It returns an *Error if the
// broker epoch is fenced. It reads nothing if Create has checked the fence for the object. Otherwise the uploads in
// the same frame share one read per bucket.
func (g *Guard) Confirm(ctx context.Context, entries []*framev1.Entry, stored frame.Extent) error {
	if v := g.sealedView(stored.Object); v != nil {
		return g.checkEntries(ctx, v, entries)
	}
	// The key must identify the frame: a check that began before the frame was stored proves nothing about it.
	frameKey := fmt.Sprint(stored.Object.ULID, stored.Position)
	// The callers share the reads, which therefore continue if one caller cancels.
	done := g.shared.DoChan(frameKey, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), checkTimeout)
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
		v := g.view
		g.mu.Unlock()

		nextNotice := int64(1)
		if v != nil {
			isPosted, err := g.Zones.Marked(ctx, g.markerName(v.nextNotice, noticeKind))
			if err != nil {
				return nil, err
			}
			if !isPosted {
				return v, nil
			}
			nextNotice = v.nextNotice + 1
		}
		if err := g.renewView(ctx, nextNotice); err != nil {
			return nil, err
		}
	}
}

// renewView installs a view whose next notice is at least atLeast, unless a concurrent call has
// installed an equally recent view.
func (g *Guard) renewView(ctx context.Context, atLeast int64) error {
	next, err := g.nextNotice(ctx, atLeast)
	if err != nil {
		return err
	}
	restore, err := g.highestNumber(ctx, g.Zones, restoreKind)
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

// checkEntries returns an *Error if the view shows that the broker epoch of any entry is fenced.
func (g *Guard) checkEntries(ctx context.Context, v *view, entries []*framev1.Entry) error {
	for _, e := range entries {
		if v.lastRestore > 0 && e.GetBrokerEpoch() < v.lastRestore {
			owner := readOwner(ctx, g.Zones, g.markerName(v.lastRestore, restoreKind))
			return &Error{Broker: g.ID, Epoch: e.GetBrokerEpoch(), RestoredBy: owner}
		}
	}
	return nil
}
