package gcs

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"cloud.google.com/go/storage"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/internal/objstore"
)

// wrapError adds the operation, the object and the sentinel to err.
func (b *Bucket) wrapError(ctx context.Context, op, name string, err error) error {
	return fmt.Errorf("gcs: %s gs://%s/%s: %w", op, b.opts.Bucket, b.fullName(name), objstore.QuoteError(classify(ctx, err)))
}

// classify adds the sentinel of package backends to err, if there is one.
//
// ABORTED has no sentinel: it can mean a takeover by another writer, but has many other causes. Callers continue with a
// new object, which is always safe.
func classify(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		// The SDK often runs with another context, so its error does not tell a timeout from a cancellation.
		return fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	sentinel := sentinelOf(err)
	if sentinel != nil {
		return fmt.Errorf("%w: %w", sentinel, err)
	}
	return err
}

// sentinelOf returns the error of package backends that corresponds to an error of the SDK, or nil.
func sentinelOf(err error) error {
	switch status.Code(err) {
	case codes.NotFound:
		if isBucketMissing(err) {
			return nil
		}
		return backends.ErrNotFound
	case codes.OutOfRange:
		return backends.ErrRange
	case codes.ResourceExhausted:
		return backends.ErrThrottled
	case codes.PermissionDenied, codes.Unauthenticated:
		return backends.ErrDenied
	case codes.DeadlineExceeded:
		return context.DeadlineExceeded // The service's clock may be ahead of the local clock.
	case codes.DataLoss:
		return backends.ErrChecksum
	}
	if strings.Contains(err.Error(), "storage: bad CRC on") { // The SDK has no error value for it.
		return backends.ErrChecksum
	}
	return nil
}

// isBucketMissing reports whether an error with the status NOT_FOUND concerns the bucket. Only the message tells that.
func isBucketMissing(err error) bool {
	return strings.Contains(err.Error(), "specified bucket does not exist")
}

// isObjectMissing reports whether the bucket exists, but the object does not.
func isObjectMissing(err error) bool {
	return errors.Is(err, storage.ErrObjectNotExist) && !isBucketMissing(err)
}

// isAlreadyExists reports whether an object was not created because its name is in use.
func isAlreadyExists(err error) bool {
	code := status.Code(err)
	return code == codes.FailedPrecondition || code == codes.AlreadyExists
}

// isSealed reports whether a writer has failed because another client has taken over or finalized its object. That is no
// failure of the bucket.
func isSealed(err error) bool { return status.Code(err) == codes.FailedPrecondition }
