// Package await polls until a condition holds.
package await

import (
	"context"
	"fmt"
	"time"
)

// Until calls check, with a backoff of up to 100 ms, until it returns nil. On timeout it returns check's last error.
func Until(ctx context.Context, timeout time.Duration, condition string, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	backoff := time.Millisecond
	var last error
	for {
		err := check(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil { // Do not replace a useful error with the timeout.
			last = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait until %s: %w; last error: %w", condition, context.Cause(ctx), last)
		case <-time.After(backoff):
			backoff = min(2*backoff, 100*time.Millisecond)
		}
	}
}
