// Package sleep provides a time.Sleep that a context can end.
package sleep

import (
	"context"
	"time"
)

// For waits until d has passed or ctx is done, and returns ctx.Err(). It does not wait if d is zero or negative.
func For(ctx context.Context, d time.Duration) error {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}
