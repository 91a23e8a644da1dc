package replay

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/walbridge/walbridge/internal/sleep"
)

const (
	// quotaTimeout is how long one request waits for the quota. At a rate of one partition a second, that suffices after a topic of 3,600.
	quotaTimeout = time.Hour
	// minThrottle applies if a response states no time to wait.
	minThrottle = 100 * time.Millisecond
)

// withinQuota repeats a request that creates or deletes partitions while controller_mutation_rate rejects it. send returns the response's
// throttle time in milliseconds. A broker reads nothing from the connection for that long, so no other request may be in flight.
func (c *Cluster) withinQuota(ctx context.Context, send func(context.Context) (throttleMs int32, _ error)) error {
	deadline := time.Now().Add(quotaTimeout)
	for {
		sendCtx, cancel := context.WithTimeout(ctx, progressTimeout)
		throttleMs, err := send(sendCtx)
		cancel()
		if !errors.Is(err, kerr.ThrottlingQuotaExceeded) {
			return err
		}
		delay := max(time.Duration(throttleMs)*time.Millisecond, minThrottle)
		if time.Until(deadline) < delay {
			return fmt.Errorf("%w; raise this client's controller_mutation_rate, and run this command again", err)
		}
		c.announce("waiting for the cluster's quota on new and deleted partitions, controller_mutation_rate")
		if err := sleep.For(ctx, delay); err != nil {
			return err
		}
	}
}
