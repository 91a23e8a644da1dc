package s3

import (
	"context"
	"fmt"

	"github.com/walbridge/walbridge/backends/internal/retry"
)

// do runs op with retries, and maps its error to a sentinel. op's input must not change until do returns.
func (b *Bucket) do(ctx context.Context, op func(context.Context) error) error {
	var rejection error // the response that caused a credential refresh
	var sent bool       // whether the last attempt got credentials
	err := retry.Do(ctx, func(ctx context.Context) (retry.Class, error) {
		// Retrieve the credentials here, because the SDK drops the error chain of a credentials provider.
		credentials, err := b.credentials.Retrieve(ctx)
		if sent = err == nil; sent {
			err = op(ctx)
		}
		if err == nil {
			return 0, nil
		}
		class := retryClass(err, b.express)
		if b.clock.correctSkew(err) {
			class = retry.Transient
		}
		if class == retry.StaleCredentials {
			rejection = classify(err)
			b.credentials.evict(credentials)
		}
		return class, classify(err)
	})
	if rejection != nil && !sent && ctx.Err() != nil {
		return fmt.Errorf("%w; the previous credentials were rejected: %w", err, rejection)
	}
	return err
}
