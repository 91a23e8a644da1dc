package file

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// detach runs call, which cannot be canceled, on its own goroutine and in one of the slots. It returns the result of
// call or, if ctx is done first, ctx's error. The call then continues in the background and keeps its slot. If it
// succeeds later, drop is called to release its value.
func detach[T any](ctx context.Context, slots *semaphore.Weighted, call func() (T, error), drop func(T)) (T, error) {
	type result struct {
		value T
		err   error
	}
	var none T
	if err := slots.Acquire(ctx, 1); err != nil {
		return none, err
	}
	results := make(chan result) // unbuffered: a send succeeds only if the value is received
	go func() {
		defer slots.Release(1)
		v, err := call()
		select {
		case results <- result{v, err}:
		case <-ctx.Done():
			if err == nil {
				drop(v)
			}
		}
	}()
	select {
	case r := <-results:
		return r.value, r.err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

// detachErr is detach for a call that returns only an error.
func detachErr(ctx context.Context, slots *semaphore.Weighted, call func() error) error {
	_, err := detach(ctx, slots, func() (struct{}, error) { return struct{}{}, call() }, func(struct{}) {})
	return err
}
