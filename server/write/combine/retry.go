package combine

import (
	"errors"
	"slices"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/pool"
	"github.com/walbridge/walbridge/server/format/frame"
)

// minAttemptTimeout is the minimum time for an append, if that much is left: an attempt that is too short to succeed is
// worse than no retry.
const minAttemptTimeout = 100 * time.Millisecond

// attemptTimeout returns the timeout of an append if the frame's callers have this much time left: half of it, so that
// another attempt is possible, and at most limit.
func attemptTimeout(left, limit time.Duration) time.Duration {
	return min(limit, max(left/2, min(left, minAttemptTimeout)))
}

// permanentErrors are not retried. A quorum bucket returns them only if they prevent a quorum.
var permanentErrors = []error{
	backends.ErrDenied, backends.ErrTooLarge, backends.ErrName, pool.ErrClosed,
}

// isRetryable reports whether to try again after err.
func isRetryable(err error, f *frame.Frame) bool {
	if errors.Is(err, backends.ErrChecksum) && backends.Checksum(f.Bytes) != f.CRC32C {
		return false // The frame was corrupted in memory, not in transit.
	}
	return !slices.ContainsFunc(permanentErrors, func(is error) bool { return errors.Is(err, is) })
}

// backoff returns the delay after the given number of failed attempts; jitter is in [0, 1). Throttling increases it.
func backoff(attempts int, err error, jitter float64) time.Duration {
	first, maxDelay := 5*time.Millisecond, 500*time.Millisecond
	if errors.Is(err, backends.ErrThrottled) {
		first = 100 * time.Millisecond
	}
	d := maxDelay
	if attempts < 8 {
		d = min(first<<(attempts-1), maxDelay)
	}
	return d/2 + time.Duration(jitter*float64(d/2))
}
