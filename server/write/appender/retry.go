package appender

import (
	"errors"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/internal/backoff"
	"github.com/walbridge/walbridge/pool"
	"github.com/walbridge/walbridge/server/format/frame"
)

const (
	// minAttemptTimeout is the time that an append gets in any case, if its callers have that much time left. An attempt
	// that is too short to succeed is worse than no retry.
	minAttemptTimeout = 100 * time.Millisecond

	// firstBackoff is the delay after one failed attempt. It doubles with each further attempt.
	firstBackoff = 5 * time.Millisecond
	// firstThrottledBackoff replaces firstBackoff if the bucket has throttled the attempt.
	firstThrottledBackoff = 100 * time.Millisecond
	maxBackoff            = 500 * time.Millisecond
)

// attemptTimeout returns the timeout of one attempt, given the time that the frame's callers have left. An attempt gets
// half of that time, so that another attempt is possible, and at most limit.
func attemptTimeout(left, limit time.Duration) time.Duration {
	timeout := max(left/2, minAttemptTimeout)
	return min(timeout, left, limit)
}

type timeoutError struct{ error }

func (e timeoutError) Unwrap() error { return e.error }

// IsTimeout reports whether err is that of an append that has failed after [Options.SlowAppend].
func IsTimeout(err error) bool { return errors.As(err, &timeoutError{}) }

// permanentErrors are not retried. A quorum bucket returns them only if they prevent a quorum.
var permanentErrors = []error{
	backends.ErrDenied, backends.ErrTooLarge, backends.ErrName, pool.ErrClosed,
}

// isRetryable reports whether another attempt to append the frame could succeed.
func isRetryable(err error, f *frame.Frame) bool {
	if errors.Is(err, backends.ErrChecksum) && backends.Checksum(f.Bytes) != f.CRC32C {
		return false // The frame was corrupted in memory, not in transit.
	}
	for _, permanent := range permanentErrors {
		if errors.Is(err, permanent) {
			return false
		}
	}
	return true
}

// retryDelay returns the delay after a number of failed attempts, the last of which failed with err.
func retryDelay(attempts int, err error) time.Duration {
	policy := backoff.Exponential{Initial: firstBackoff, Max: maxBackoff}
	if errors.Is(err, backends.ErrThrottled) {
		policy.Initial = firstThrottledBackoff
	}
	return policy.Jittered(attempts)
}
