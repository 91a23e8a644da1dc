// Package retry is the retry loop of the S3 and Azure backends. It replaces the SDKs' retryers, which cannot split the
// caller's deadline between attempts.
package retry

import (
	"context"
	"fmt"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/internal/backoff"
	"github.com/walbridge/walbridge/internal/sleep"
)

// MaxDuration limits an operation, including all its attempts.
const MaxDuration = time.Minute

// maxRefreshes is how often an operation is retried with new credentials. Once is not enough if a background renewal
// was in flight during a revocation: the renewed credentials are then revoked too.
const maxRefreshes = 2

// backoffs has the backoff of each class that is retried after a delay.
var backoffs = map[Class]backoff.Exponential{
	Transient: {Initial: 10 * time.Millisecond, Max: time.Second},
	Throttled: {Initial: 50 * time.Millisecond, Max: time.Second},
}

// Class is the kind of failure of one attempt.
type Class int

const (
	// Permanent failures are not retried.
	Permanent Class = iota
	// Transient failures are retried with exponential backoff.
	Transient
	// Throttled failures are retried with a longer initial backoff.
	Throttled
	// StaleCredentials is retried immediately, up to maxRefreshes times. The attempt must arrange for new credentials.
	StaleCredentials
)

// Do calls attempt until it succeeds or fails permanently, or until ctx leaves no time for another attempt. It returns
// the last attempt's error, joined with ctx's error if ctx is done.
//
// The first attempt gets half of the time, so that a hung request can be retried. Later attempts get all the rest,
// because more requests do not help a slow service. The service may still execute an attempt that timed out.
// See also [backends.WithoutRetries].
func Do(ctx context.Context, attempt func(context.Context) (Class, error)) error {
	ctx, cancel := context.WithTimeout(ctx, MaxDuration)
	defer cancel()
	deadline, _ := ctx.Deadline()
	allowsRetries := backends.AllowsRetries(ctx)
	attemptCtx := ctx
	if allowsRetries {
		firstCtx, cancelFirst := context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancelFirst()
		attemptCtx = firstCtx
	}

	failures := 0
	refreshes := 0
	for {
		class, err := attempt(attemptCtx)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%w; last attempt: %w", ctx.Err(), err)
		}
		attemptCtx = ctx

		if class == StaleCredentials && refreshes < maxRefreshes {
			refreshes++
			continue
		}
		if class == Permanent {
			return backends.MarkPermanent(err)
		}
		policy, isRetryable := backoffs[class]
		if !isRetryable || !allowsRetries {
			return err
		}

		if class == Throttled {
			backends.NotifyThrottled(ctx)
		}
		failures++
		delay := policy.Jittered(failures)
		if time.Until(deadline) < delay {
			return fmt.Errorf("deadline too close to retry: %w", err)
		}
		_ = sleep.For(ctx, delay)
	}
}
