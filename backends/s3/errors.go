package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/internal/retry"
)

// errShort is returned for a body that is shorter than its Content-Length.
var errShort = errors.New("the response was truncated")

// codes are the S3 error codes that are more specific than their status. HEAD responses have no body, so no code.
var codes = map[string]retry.Class{
	"RequestTimeout":        retry.Transient, // 400: the body arrived too slowly
	"IncompleteBody":        retry.Transient, // 400
	"InternalError":         retry.Transient,
	"SlowDown":              retry.Throttled,
	"ServiceUnavailable":    retry.Throttled,
	"ThrottlingException":   retry.Throttled,
	"RequestLimitExceeded":  retry.Throttled,
	"ExpiredToken":          retry.StaleCredentials, // 400
	"InvalidToken":          retry.StaleCredentials,
	"TokenRefreshRequired":  retry.StaleCredentials,
	"InvalidAccessKeyId":    retry.StaleCredentials, // 403: the keys were rotated
	"SignatureDoesNotMatch": retry.StaleCredentials, // 403: S3-compatible servers can rotate only the secret
	"RequestExpired":        retry.StaleCredentials,
	"BadRequest":            retry.StaleCredentials, // 400 of a HEAD, also for an expired token
}

var statuses = map[int]retry.Class{
	http.StatusRequestTimeout:      retry.Transient,
	http.StatusConflict:            retry.Transient, // another conditional write of the key is in progress
	http.StatusTooManyRequests:     retry.Throttled,
	http.StatusInternalServerError: retry.Transient,
	http.StatusBadGateway:          retry.Transient,
	http.StatusServiceUnavailable:  retry.Throttled,
	http.StatusGatewayTimeout:      retry.Transient,
	http.StatusUnauthorized:        retry.StaleCredentials,
}

// retryClass decides whether to try again. A directory bucket may reject a request because of its session, so it is worth
// renewing. Elsewhere, a missing permission must not evict credentials that other requests use.
func retryClass(err error, express bool) retry.Class {
	if v, ok := codes[code(err)]; ok {
		return v
	}
	s := status(err)
	if express && s == http.StatusForbidden {
		return retry.StaleCredentials
	}
	if s >= http.StatusBadRequest {
		return statuses[s] // retry.Permanent if the status is not in the map
	}
	_, sending := errors.AsType[*smithyhttp.RequestSendError](err)
	_, garbled := errors.AsType[*smithy.DeserializationError](err)
	_, network := errors.AsType[net.Error](err)
	lost := errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, errShort) || errors.Is(err, context.DeadlineExceeded)
	if sending || garbled || network || lost {
		return retry.Transient
	}
	return retry.Permanent
}

// The sentinels of package backends for S3's errors, by code, otherwise by status.
var sentinelCodes = map[string]error{
	"NoSuchBucket":                nil, // 404, but not a missing object
	"BadDigest":                   backends.ErrChecksum,
	"InvalidDigest":               backends.ErrChecksum,
	"XAmzContentChecksumMismatch": backends.ErrChecksum,
	"AccessDenied":                backends.ErrDenied,
	"ExpiredToken":                backends.ErrDenied,
	"InvalidToken":                backends.ErrDenied,
	"TokenRefreshRequired":        backends.ErrDenied,
	"SlowDown":                    backends.ErrThrottled,
}

var sentinelStatuses = map[int]error{
	http.StatusUnauthorized:                 backends.ErrDenied,
	http.StatusForbidden:                    backends.ErrDenied,
	http.StatusNotFound:                     backends.ErrNotFound,
	http.StatusPreconditionFailed:           backends.ErrExists,
	http.StatusRequestedRangeNotSatisfiable: backends.ErrRange,
	http.StatusTooManyRequests:              backends.ErrThrottled,
	http.StatusServiceUnavailable:           backends.ErrThrottled,
}

// classify adds the sentinel to an SDK error, and the bucket's region if we use the wrong one.
func classify(err error) error {
	if err == nil {
		return nil
	}
	sentinel, ok := sentinelCodes[code(err)]
	if !ok {
		sentinel = sentinelStatuses[status(err)]
	}
	api, ok := errors.AsType[smithy.APIError](err)
	if ok && strings.Contains(api.ErrorMessage(), "x-amz-checksum-") {
		sentinel = backends.ErrChecksum // the checksum is well-formed, so it does not match
	}
	if region := redirectRegion(err); region != "" {
		err = fmt.Errorf("the bucket is in region %s: %w", region, err)
	}
	if sentinel == nil || errors.Is(err, sentinel) {
		return err
	}
	return fmt.Errorf("%w: %w", sentinel, err)
}

// status returns the response's status, or 0 if there was no response.
func status(err error) int {
	if r, ok := errors.AsType[*awshttp.ResponseError](err); ok {
		return r.HTTPStatusCode()
	}
	return 0
}

// code returns the S3 error code of a response.
func code(err error) string {
	if api, ok := errors.AsType[smithy.APIError](err); ok {
		return api.ErrorCode()
	}
	return ""
}

// redirectRegion returns the bucket's region if the request went to another one.
func redirectRegion(err error) string {
	r, ok := errors.AsType[*awshttp.ResponseError](err)
	if !ok || r.Response == nil {
		return ""
	}
	switch r.HTTPStatusCode() {
	case http.StatusMovedPermanently, http.StatusTemporaryRedirect, http.StatusBadRequest:
		return r.Response.Header.Get("X-Amz-Bucket-Region")
	}
	return ""
}

// wrapError adds the operation and the object to err; name is "" for the bucket itself.
func (b *Bucket) wrapError(op, name string, err error) error {
	where := "s3://" + b.options.Bucket
	if key := b.key(name); key != "" {
		where += "/" + key
	}
	return fmt.Errorf("s3: %s %s: %w", op, where, err)
}
