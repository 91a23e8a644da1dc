package s3

import (
	"context"
	"sync"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/walbridge/walbridge/internal/sleep"
)

// warmInterval is how often each kept connection is used, so that the servers do not close it as idle.
const warmInterval = idleTimeout / 3

// keepWarm keeps connections open until ctx is done. It sends concurrent requests, because each of them then needs its
// own connection. It ignores errors: if the bucket fails, the callers' requests report the failure.
func (b *Bucket) keepWarm(ctx context.Context) {
	for ctx.Err() == nil {
		var group sync.WaitGroup
		for range b.options.WarmConnections {
			group.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, warmInterval)
				defer cancel()
				_, _ = b.client.HeadBucket(ctx, &s3.HeadBucketInput{Bucket: &b.options.Bucket})
			})
		}
		group.Wait()
		_ = sleep.For(ctx, warmInterval)
	}
}
