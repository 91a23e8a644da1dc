package s3

import (
	"context"
	"fmt"
	"net/http"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/walbridge/walbridge/backends/internal/retry"
)

// maxQuickRetries is how often an operation repeats a request at once after an ambiguous rejection. That is a rejection
// that can be transient, but can also mean that the credentials have expired, such as the status 400 without a body.
const maxQuickRetries = 2

// doWithRetries calls request until it succeeds or fails permanently, and adds a sentinel of package backends to the
// error. The input of request must not change until doWithRetries returns.
func (b *Bucket) doWithRetries(ctx context.Context, request func(context.Context) error) error {
	op := operation{bucket: b, request: request}
	err := retry.Do(ctx, op.attempt)
	if err != nil && op.rejection != nil && op.isWaitingForCredentials && ctx.Err() != nil {
		return fmt.Errorf("%w; the previous credentials were rejected: %w", err, op.rejection)
	}
	return err
}

// operation is the state of doWithRetries across its attempts.
//
// If the store declares the credentials invalid, the operation evicts them, and all requests wait for new credentials.
// After an ambiguous rejection, the credentials are renewed in the background and stay in use. Only an operation that has
// used up its quick retries waits for that renewal.
type operation struct {
	bucket  *Bucket
	request func(context.Context) error

	quickRetries int
	// renewal, if not nil, is closed when the renewal that the next attempt needs has ended.
	renewal <-chan struct{}
	// rejection is the last error that was attributed to the credentials.
	rejection error
	// isWaitingForCredentials is set if the last attempt ended before it could send its request.
	isWaitingForCredentials bool
}

// attempt sends the request, with any quick retries, and classifies its failure for retry.Do.
func (op *operation) attempt(ctx context.Context) (retry.Class, error) {
	b := op.bucket
	for {
		// Retrieve the credentials here, because the SDK drops the error chain of a credentials provider.
		credentials, err := op.awaitCredentials(ctx)
		op.isWaitingForCredentials = err != nil
		if err != nil {
			return b.retryClass(err), withSentinel(err)
		}
		err = op.request(ctx)
		if err == nil {
			return 0, nil
		}

		class := b.retryClass(err)
		if b.clock.correctSkew(err) {
			class = retry.Transient
		}
		if class != retry.StaleCredentials {
			return class, withSentinel(err)
		}

		op.rejection = withSentinel(err)
		if declaresInvalidCredentials(err) {
			b.credentials.evict(credentials)
			return class, op.rejection
		}
		renewal := b.credentials.requestRenewal(credentials)
		if op.quickRetries == maxQuickRetries {
			op.renewal = renewal
			return class, op.rejection
		}
		op.quickRetries++
	}
}

func (op *operation) awaitCredentials(ctx context.Context) (aws.Credentials, error) {
	if op.renewal != nil {
		if err := op.bucket.credentials.awaitFetch(ctx, op.renewal); err != nil {
			return aws.Credentials{}, err
		}
		op.renewal = nil
	}
	return op.bucket.credentials.Retrieve(ctx)
}

// retryClass is like the function of this name, but also attributes the status 403 to the session, if the Bucket has one.
// Without a session, that status means a missing permission, which new credentials would not fix.
func (b *Bucket) retryClass(err error) retry.Class {
	class := retryClass(err)
	if class == retry.Permanent && b.usesSessions && httpStatus(err) == http.StatusForbidden {
		return retry.StaleCredentials
	}
	return class
}
