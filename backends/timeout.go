package backends

import (
	"context"
	"time"
)

// WithHiddenTimeout returns a context that is canceled after d, with the cause context.DeadlineExceeded, but adds no
// deadline. A backend abandons its first attempt after half of a deadline in order to retry. A caller that hedges its
// requests uses this function to give that attempt all of the time.
func WithHiddenTimeout(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	timer := time.AfterFunc(d, func() { cancel(context.DeadlineExceeded) })
	return ctx, func() {
		timer.Stop()
		cancel(nil)
	}
}
