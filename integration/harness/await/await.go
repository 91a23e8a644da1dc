// Package await waits for what comes about by itself.
package await

import (
	"context"
	"fmt"
	"time"
)

// Until calls check until it returns nil, and fails with its last error if that takes longer than the limit.
func Until(ctx context.Context, limit time.Duration, what string, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	pause := time.Millisecond
	var last error
	for {
		err := check(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil { // That the time is over says nothing new.
			last = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("waited until %s: %w; last: %w", what, context.Cause(ctx), last)
		case <-time.After(pause):
			pause = min(2*pause, 100*time.Millisecond)
		}
	}
}

// Sleep waits for d, and returns ctx's error if that ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
