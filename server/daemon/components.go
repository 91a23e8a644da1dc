package daemon

import (
	"context"
	"slices"
	"sync"
)

// components is a group of background goroutines. They stop in the reverse order of their start, because each may depend
// on those that started earlier. The zero value is an empty group. It is not safe for concurrent use.
type components struct {
	started []*component
}

// component is one background goroutine.
type component struct {
	cancel context.CancelFunc
	done   sync.WaitGroup
}

// start calls run in a new goroutine. run must return soon after its context is canceled.
func (g *components) start(run func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	c := &component{cancel: cancel}
	c.done.Go(func() { run(ctx) })
	g.started = append(g.started, c)
}

// stop cancels the goroutines one at a time, and waits for each.
func (g *components) stop() {
	for _, c := range slices.Backward(g.started) {
		c.cancel()
		c.done.Wait()
	}
}
