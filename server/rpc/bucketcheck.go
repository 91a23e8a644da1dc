package rpc

import (
	"context"
	"sync"
	"time"
)

const (
	// checkTimeout is how long a bucket may take to respond to a check.
	checkTimeout = 2 * time.Second
	// checkPause is the least time between two checks. Every user of the socket may request the status, and must not be able
	// to flood the buckets.
	checkPause = 250 * time.Millisecond
)

// bucketCheck shares one call of [Bucket.Check] among the status requests that are waiting for it.
type bucketCheck struct {
	mu        sync.Mutex
	failures  map[string]error
	startedAt time.Time
}

// run returns the errors of the buckets, by zone, from a check that has started after this call. The caller must not modify them.
func (c *bucketCheck) run(ctx context.Context, bucket Bucket) map[string]error {
	calledAt := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.startedAt.After(calledAt) {
		return c.failures
	}
	time.Sleep(time.Until(c.startedAt.Add(checkPause)))
	c.startedAt = time.Now()
	// Other callers get the same result, so this caller must not be able to cancel the check.
	checkCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), checkTimeout)
	defer cancel()
	c.failures = bucket.Check(checkCtx)
	return c.failures
}
