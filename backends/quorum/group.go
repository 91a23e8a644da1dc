package quorum

import (
	"context"
	"sync"
)

// group is like sync.WaitGroup, but Wait can have a deadline. The zero value is ready.
type group struct {
	mu   sync.Mutex
	n    int
	idle chan struct{} // closed when n drops to 0
}

// run runs f in a goroutine.
func (g *group) run(f func()) {
	g.mu.Lock()
	if g.n == 0 {
		g.idle = make(chan struct{})
	}
	g.n++
	g.mu.Unlock()
	go func() {
		defer g.done()
		f()
	}()
}

func (g *group) done() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.n--
	if g.n == 0 {
		close(g.idle)
	}
}

// wait waits until no goroutine runs or ctx is done, and returns how many still run.
func (g *group) wait(ctx context.Context) int {
	g.mu.Lock()
	n := g.n
	idle := g.idle
	g.mu.Unlock()
	if n == 0 {
		return 0
	}
	select {
	case <-idle:
		return 0
	case <-ctx.Done():
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.n
}
