package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"

	awsretry "github.com/aws/aws-sdk-go-v2/aws/retry"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/internal/objstore"
	"github.com/walbridge/walbridge/backends/internal/retry"
)

// errTruncated is returned for a body that is shorter than its Content-Length.
var errTruncated = errors.New("the response was truncated")

// errForeignResponse is returned for a response that reports success, but lacks a part that S3 always sends.
var errForeignResponse = errors.New("check the endpoint and any HTTP proxy: the response is not from an S3 server")

var errPage = fmt.Errorf("%w: it is a web page", errForeignResponse)

// isPage reports whether a Content-Type is that of a web page. Web servers send ETags and ranges too, but no object that
// Walbridge writes has this type.
func isPage(contentType string) bool { return strings.HasPrefix(contentType, "text/html") }

var errNoETag = fmt.Errorf("%w: it has no ETag", errForeignResponse)

// invalidCredentialCodes are the S3 error codes that declare a request's credentials invalid.
var invalidCredentialCodes = []string{
	"ExpiredToken",
	"InvalidToken",
	"TokenRefreshRequired",
	"RequestExpired",
	"InvalidAccessKeyId",    // The keys were rotated.
	"SignatureDoesNotMatch", // An S3-compatible server can rotate only the secret.
}

// classByCode classifies the S3 error codes that are more specific than their status, and that the SDK does not list.
var classByCode = map[string]retry.Class{
	"IncompleteBody":     retry.Transient,
	"InternalError":      retry.Transient,
	"ServiceUnavailable": retry.Throttled,
	// This code stands for the status 400 without a body, which is also the response to a HEAD with an expired token.
	"BadRequest": retry.StaleCredentials,
}

// classByStatus classifies the responses whose error code is not known. Other statuses are permanent failures.
var classByStatus = map[int]retry.Class{
	http.StatusRequestTimeout:      retry.Transient,
	http.StatusConflict:            retry.Transient, // another conditional write of the key is in progress
	http.StatusTooManyRequests:     retry.Throttled,
	http.StatusInternalServerError: retry.Transient,
	http.StatusBadGateway:          retry.Transient,
	http.StatusServiceUnavailable:  retry.Throttled,
	http.StatusGatewayTimeout:      retry.Transient,
	http.StatusUnauthorized:        retry.StaleCredentials,
}

func declaresInvalidCredentials(err error) bool {
	return slices.Contains(invalidCredentialCodes, errorCode(err))
}

// retryClass decides whether and how to retry after err. It retries at least the errors that the SDK would retry.
func retryClass(err error) retry.Class {
	if declaresInvalidCredentials(err) {
		return retry.StaleCredentials
	}
	code := errorCode(err)
	if class, isKnown := classByCode[code]; isKnown {
		return class
	}
	if isThrottlingCode(code) {
		return retry.Throttled
	}
	if _, isRetryable := awsretry.DefaultRetryableErrorCodes[code]; isRetryable {
		return retry.Transient
	}
	if class, isKnown := classByStatus[httpStatus(err)]; isKnown {
		return class
	}
	if httpStatus(err) < http.StatusBadRequest && isConnectionFailure(err) {
		return retry.Transient
	}
	return retry.Permanent
}

func isThrottlingCode(code string) bool {
	_, isListed := awsretry.DefaultThrottleErrorCodes[code]
	return isListed
}

// isConnectionFailure reports whether err means that no complete response has arrived.
func isConnectionFailure(err error) bool {
	_, isSendError := errors.AsType[*smithyhttp.RequestSendError](err)
	_, isGarbled := errors.AsType[*smithy.DeserializationError](err)
	_, isNetworkError := errors.AsType[net.Error](err)
	isTruncated := errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, errTruncated)
	return isSendError || isGarbled || isNetworkError || isTruncated || errors.Is(err, context.DeadlineExceeded)
}

// sentinelByCode maps S3 error codes to the sentinels of package backends. It takes precedence over sentinelByStatus.
var sentinelByCode = map[string]error{
	"NoSuchKey":                   backends.ErrNotFound, // The status 404 alone can mean the bucket, or come from a proxy.
	"BadDigest":                   backends.ErrChecksum,
	"InvalidDigest":               backends.ErrChecksum,
	"XAmzContentChecksumMismatch": backends.ErrChecksum,
	"AccessDenied":                backends.ErrDenied,
	"ExpiredToken":                backends.ErrDenied,
	"InvalidToken":                backends.ErrDenied,
	"TokenRefreshRequired":        backends.ErrDenied,
}

var sentinelByStatus = map[int]error{
	http.StatusUnauthorized:                 backends.ErrDenied,
	http.StatusForbidden:                    backends.ErrDenied,
	http.StatusPreconditionFailed:           backends.ErrExists,
	http.StatusRequestedRangeNotSatisfiable: backends.ErrRange,
	http.StatusTooManyRequests:              backends.ErrThrottled,
	http.StatusServiceUnavailable:           backends.ErrThrottled,
}

// withSentinel wraps an SDK error with the matching sentinel of package backends, if there is one. If the request went to
// the wrong region, the message also names the bucket's region.
func withSentinel(err error) error {
	sentinel := sentinelFor(err)
	if region := redirectRegion(err); region != "" {
		err = fmt.Errorf("the bucket is in region %s: %w", region, err)
	}
	if sentinel == nil || errors.Is(err, sentinel) {
		return err
	}
	return fmt.Errorf("%w: %w", sentinel, err)
}

func sentinelFor(err error) error {
	apiErr, isAPIError := errors.AsType[smithy.APIError](err)
	if isAPIError && strings.Contains(apiErr.ErrorMessage(), "x-amz-checksum-") {
		// Our checksum header is always well-formed, so a complaint about it means that the checksum does not match.
		return backends.ErrChecksum
	}
	code := errorCode(err)
	if isThrottlingCode(code) {
		return backends.ErrThrottled
	}
	if sentinel, isKnown := sentinelByCode[code]; isKnown {
		return sentinel
	}
	return sentinelByStatus[httpStatus(err)]
}

// httpStatus returns the status of the response that caused err, or 0 if there was no response.
func httpStatus(err error) int {
	if response, ok := errors.AsType[*awshttp.ResponseError](err); ok {
		return response.HTTPStatusCode()
	}
	return 0
}

// errorCode returns the S3 error code of the response that caused err, or "".
func errorCode(err error) string {
	if apiErr, ok := errors.AsType[smithy.APIError](err); ok {
		return apiErr.ErrorCode()
	}
	return ""
}

// redirectRegion returns the bucket's region if the request went to another region, or else "".
func redirectRegion(err error) string {
	response, ok := errors.AsType[*awshttp.ResponseError](err)
	if !ok || response.Response == nil {
		return ""
	}
	switch response.HTTPStatusCode() {
	case http.StatusMovedPermanently, http.StatusTemporaryRedirect, http.StatusBadRequest:
		return response.Response.Header.Get("X-Amz-Bucket-Region")
	}
	return ""
}

// wrapError adds the operation and the object to err. The name is "" for the bucket itself.
func (b *Bucket) wrapError(op, name string, err error) error {
	location := "s3://" + b.options.Bucket
	if key := b.key(name); key != "" {
		location += "/" + key
	}
	return fmt.Errorf("s3: %s %s: %w", op, location, objstore.QuoteError(err))
}
