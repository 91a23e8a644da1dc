package azure

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/internal/objstore"
	"github.com/walbridge/walbridge/backends/internal/retry"
)

// do runs op with retries, and maps its error to a sentinel.
func do(ctx context.Context, op func(context.Context) error) error {
	return retry.Do(ctx, func(ctx context.Context) (retry.Class, error) {
		err := op(ctx)
		return retryClass(err), classify(err)
	})
}

// retriableStatuses has the HTTP statuses after which a request is retried.
var retriableStatuses = map[int]retry.Class{
	http.StatusRequestTimeout:      retry.Transient,
	http.StatusTooManyRequests:     retry.Throttled,
	http.StatusInternalServerError: retry.Transient,
	http.StatusBadGateway:          retry.Transient,
	http.StatusServiceUnavailable:  retry.Throttled,
	http.StatusGatewayTimeout:      retry.Transient,
}

// nonRetriable is implemented by the errors that the SDK and its credential types mark as permanent.
type nonRetriable interface {
	error
	NonRetriable()
}

// retryClass returns whether and how a request that failed with err is retried.
func retryClass(err error) retry.Class {
	if s := status(err); s != 0 {
		return retriableStatuses[s] // retry.Permanent if the status is not in the map
	}
	_, isPermanent := errors.AsType[nonRetriable](err)
	if isPermanent || errors.Is(err, backends.ErrRange) {
		return retry.Permanent
	}
	return retry.Transient // The response is missing or truncated.
}

// errNoContainer is not ErrNotFound, which is about objects.
var errNoContainer = errors.New("the account has no such container")

// The sentinels of package backends for Azure's errors, by error code and by HTTP status. The code takes precedence.
var (
	sentinelCodes = map[bloberror.Code]error{
		bloberror.BlobAlreadyExists:      backends.ErrExists,
		bloberror.ConditionNotMet:        backends.ErrExists, // Only Create has such a condition.
		bloberror.MD5Mismatch:            backends.ErrChecksum,
		bloberror.CRC64Mismatch:          backends.ErrChecksum,
		bloberror.BlockCountExceedsLimit: backends.ErrTooMany,
		bloberror.ContainerNotFound:      errNoContainer,
	}
	sentinelStatuses = map[int]error{
		http.StatusUnauthorized:                 backends.ErrDenied,
		http.StatusForbidden:                    backends.ErrDenied,
		http.StatusNotFound:                     backends.ErrNotFound,
		http.StatusRequestEntityTooLarge:        backends.ErrTooLarge,
		http.StatusRequestedRangeNotSatisfiable: backends.ErrRange,
		http.StatusTooManyRequests:              backends.ErrThrottled,
		http.StatusServiceUnavailable:           backends.ErrThrottled,
	}
)

// classify adds the sentinel to an error of the SDK.
func classify(err error) error {
	r, ok := errors.AsType[*azcore.ResponseError](err)
	if !ok {
		return err
	}
	err = responseError{r}
	sentinel, ok := sentinelCodes[bloberror.Code(r.ErrorCode)]
	if !ok {
		sentinel = sentinelStatuses[r.StatusCode]
	}
	if sentinel == nil {
		return err
	}
	return fmt.Errorf("%w: %w", sentinel, err)
}

// responseError formats the SDK's error on one line; the original includes the entire response.
type responseError struct{ *azcore.ResponseError }

func (r responseError) Error() string {
	text := fmt.Sprintf("status %d %s", r.StatusCode, r.ErrorCode)
	if r.RawResponse != nil {
		text += ", request " + r.RawResponse.Header.Get("X-Ms-Request-Id")
	}
	return text
}

func (r responseError) Unwrap() error { return r.ResponseError }

// status returns the response's status, or 0 if there was no response.
func status(err error) int {
	if r, ok := errors.AsType[*azcore.ResponseError](err); ok {
		return r.StatusCode
	}
	return 0
}

// wrapError adds the operation and the object to err; name is "" for the container itself.
func (b *Bucket) wrapError(op, name string, err error) error {
	where := "azblob://" + b.options.Account + "/" + b.options.Container
	if blob := b.blob(name); blob != "" {
		where += "/" + blob
	}
	return fmt.Errorf("azure: %s %s: %w", op, where, objstore.QuoteError(err))
}
