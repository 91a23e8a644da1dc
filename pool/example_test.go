package pool_test

import (
	"context"
	"fmt"
	"sync"

	"github.com/walbridge/walbridge/pool"
)

func Example() {
	opened := 0
	writers := pool.New(pool.Options[string]{
		LoadConcurrency: 1,
		Load: func(context.Context) (string, error) {
			opened++
			return fmt.Sprint("writer ", opened), nil
		},
	})
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { writers.Run(ctx) })

	fmt.Println(writers.Get(ctx))
	fmt.Println(writers.Get(ctx))

	stop() // Run discards the unused writers before it returns.
	running.Wait()
	// Output:
	// writer 1 <nil>
	// writer 2 <nil>
}
