package fence

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/walbridge/walbridge/server/frame"
)

// timeout bounds a fence check.
const timeout = 10 * time.Second

// checkTTL is how long Admit relies on the previous check.
const checkTTL = time.Second

// Guard decides whether a daemon may acknowledge RF=1 uploads. It is safe for concurrent use.
type Guard struct {
	Broker
	shared singleflight.Group

	mu    sync.Mutex
	epoch int64 // last admitted broker epoch, or -1
	// lastCheck is when the epoch was last seen unfenced. It is wall time, because the monotonic clock may stop during
	// a suspend.
	lastCheck time.Time
}

// NewGuard returns a Guard for the daemon's local broker.
func NewGuard(b Broker) *Guard { return &Guard{Broker: b, epoch: -1} }

// Admit must succeed before an upload is stored. It returns an *Error if the broker epoch is fenced. It reads the
// buckets only for a new epoch or after checkTTL, which usually stops a resumed host from writing. Only Confirm is
// authoritative.
func (g *Guard) Admit(ctx context.Context, epoch int64) error {
	g.mu.Lock()
	admitted, elapsed := g.epoch == epoch, time.Now().Round(0).Sub(g.lastCheck)
	g.mu.Unlock()
	switch {
	case admitted && elapsed >= 0 && elapsed < checkTTL:
		return nil
	case admitted:
		return g.doShared(ctx, fmt.Sprint("again ", epoch), func(ctx context.Context) error {
			return g.check(ctx, epoch)
		})
	}
	return g.doShared(ctx, fmt.Sprint("start ", epoch), func(ctx context.Context) error { return g.register(ctx, epoch) })
}

func (g *Guard) register(ctx context.Context, epoch int64) error {
	now := time.Now().Round(0)
	if err := g.Zones.Mark(ctx, g.markerName(epoch, ""), []byte("start\n")); err != nil {
		return err
	}
	m, err := g.listMarkers(ctx)
	if err != nil {
		return err
	}
	if last := m.lastRestore(); epoch < last {
		return g.fencedError(ctx, epoch, g.markerName(last, restoreSuffix))
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.epoch, g.lastCheck = epoch, now
	return nil
}

// Confirm must succeed after an upload is stored and before it is acknowledged. It returns an *Error if the broker
// epoch is fenced. Uploads in the same frame share one read per bucket.
func (g *Guard) Confirm(ctx context.Context, epoch int64, stored frame.Extent) error {
	key := fmt.Sprint(epoch, stored.Object.ULID, stored.Position)
	return g.doShared(ctx, key, func(ctx context.Context) error { return g.check(ctx, epoch) })
}

func (g *Guard) check(ctx context.Context, epoch int64) error {
	now, marker := time.Now().Round(0), g.markerName(epoch, fencedSuffix)
	marked, err := g.Zones.Marked(ctx, marker)
	switch {
	case err != nil:
		return err
	case marked:
		return g.fencedError(ctx, epoch, marker)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lastCheck = now
	return nil
}

// doShared runs f once for all concurrent callers with the same key.
func (g *Guard) doShared(ctx context.Context, key string, f func(context.Context) error) error {
	done := g.shared.DoChan(key, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
		defer cancel()
		return nil, f(ctx)
	})
	select {
	case result := <-done:
		return result.Err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// IsCurrent reports whether the local broker is known not to be fenced. It returns false on a listing error, and after
// a restore until the restored broker's first upload.
func (g *Guard) IsCurrent(ctx context.Context) bool {
	m, err := g.listMarkers(ctx)
	g.mu.Lock()
	defer g.mu.Unlock()
	return err == nil && max(g.epoch, 0) >= m.lastRestore()
}
