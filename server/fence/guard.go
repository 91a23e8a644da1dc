package fence

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/walbridge/walbridge/server/frame"
)

// timeout bounds how long the zones may take.
const timeout = 10 * time.Second

// fresh is how long after a look at the zones a copy is stored without another one first.
const fresh = time.Second

// Guard decides which copies of single replicas a daemon may acknowledge. All methods are safe for concurrent use.
type Guard struct {
	Broker
	shared singleflight.Group

	mu    sync.Mutex
	epoch int64 // of the last start that was admitted, -1 if none was
	// looked is when the zones said last that the start is not over, by the wall clock: the other one may stop with the host.
	looked time.Time
}

// NewGuard returns the guard of a daemon beside the broker.
func NewGuard(b Broker) *Guard { return &Guard{Broker: b, epoch: -1} }

// Admit must succeed before a copy from this start of the broker is stored. It fails with an *Error if the start is over. It
// asks the zones if the start is new, and after a pause: a host that was frozen should not add to what a restored broker
// stores. Only Confirm can exclude that.
func (g *Guard) Admit(ctx context.Context, epoch int64) error {
	g.mu.Lock()
	admitted, pause := g.epoch == epoch, time.Now().Round(0).Sub(g.looked)
	g.mu.Unlock()
	switch {
	case admitted && pause >= 0 && pause < fresh:
		return nil
	case admitted:
		return g.share(ctx, fmt.Sprint("again ", epoch), func(ctx context.Context) error { return g.look(ctx, epoch) })
	}
	return g.share(ctx, fmt.Sprint("start ", epoch), func(ctx context.Context) error { return g.begin(ctx, epoch) })
}

func (g *Guard) begin(ctx context.Context, epoch int64) error {
	now := time.Now().Round(0)
	if err := g.Zones.Mark(ctx, g.name(epoch, ""), []byte("start\n")); err != nil {
		return err
	}
	m, err := g.marks(ctx)
	if err != nil {
		return err
	}
	if last := m.last(); epoch < last {
		return g.over(ctx, epoch, g.name(last, restored))
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.epoch, g.looked = epoch, now
	return nil
}

// Confirm must succeed after a copy was stored, and before it is acknowledged. It fails with an *Error if the start is over.
// The copies of a frame share one read in each zone.
func (g *Guard) Confirm(ctx context.Context, epoch int64, stored frame.Extent) error {
	key := fmt.Sprint(epoch, stored.Object.ULID, stored.Position)
	return g.share(ctx, key, func(ctx context.Context) error { return g.look(ctx, epoch) })
}

func (g *Guard) look(ctx context.Context, epoch int64) error {
	now, mark := time.Now().Round(0), g.name(epoch, over)
	marked, err := g.Zones.Marked(ctx, mark)
	switch {
	case err != nil:
		return err
	case marked:
		return g.over(ctx, epoch, mark)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.looked = now
	return nil
}

// share calls f once for all that wait for the same.
func (g *Guard) share(ctx context.Context, key string, f func(context.Context) error) error {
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

// IsCurrent reports whether the broker beside this daemon is known to be the one that was restored last, or was never restored. It
// is not known after a restore until the broker has stored something.
func (g *Guard) IsCurrent(ctx context.Context) bool {
	m, err := g.marks(ctx)
	g.mu.Lock()
	defer g.mu.Unlock()
	return err == nil && max(g.epoch, 0) >= m.last()
}
