package daemon

import (
	"context"
	"slices"
	"sync"
)

// components are background goroutines. They stop in reverse order, because each may depend on earlier ones.
type components []*component

type component struct {
	cancel context.CancelFunc
	done   sync.WaitGroup
}

func (all *components) start(run func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	p := &component{cancel: cancel}
	p.done.Go(func() { run(ctx) })
	*all = append(*all, p)
}

func (all *components) stop() {
	for _, p := range slices.Backward(*all) {
		p.cancel()
		p.done.Wait()
	}
}
