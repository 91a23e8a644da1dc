package s3

import (
	"context"
	"errors"
	"io"
	"net/http"
	"testing"
	"time"

	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/internal/retry"
)

// responseError returns the SDK's error for a response; code is "" if the response has no body.
func responseError(status int, code string) error {
	err := errors.New("no body")
	if code != "" {
		err = &smithy.GenericAPIError{Code: code, Message: "injected"}
	}
	return &awshttp.ResponseError{ResponseError: &smithyhttp.ResponseError{
		Response: &smithyhttp.Response{Response: &http.Response{StatusCode: status, Header: http.Header{}}}, Err: err,
	}}
}

func TestCheckPage(t *testing.T) {
	require.NoError(t, checkPage(&s3.ListObjectsV2Output{IsTruncated: new(false), NextContinuationToken: new("")}))
	require.NoError(t, checkPage(&s3.ListObjectsV2Output{IsTruncated: new(true), NextContinuationToken: new("a")}))
	require.Error(t, checkPage(&s3.ListObjectsV2Output{IsTruncated: new(true)}))
}

func TestErrorClassification(t *testing.T) {
	for _, tc := range []struct {
		name     string
		err      error
		plain    retry.Class
		express  retry.Class
		sentinel error
	}{
		{"slow down", responseError(503, "SlowDown"), retry.Throttled, retry.Throttled, backends.ErrThrottled},
		{"503 of a HEAD", responseError(503, ""), retry.Throttled, retry.Throttled, backends.ErrThrottled},
		{"429", responseError(429, ""), retry.Throttled, retry.Throttled, backends.ErrThrottled},
		{"internal error", responseError(500, "InternalError"), retry.Transient, retry.Transient, nil},
		{"bad gateway", responseError(502, ""), retry.Transient, retry.Transient, nil},
		{"gateway timeout", responseError(504, ""), retry.Transient, retry.Transient, nil},
		{"slow body", responseError(400, "RequestTimeout"), retry.Transient, retry.Transient, nil},
		{"cut body", responseError(400, "IncompleteBody"), retry.Transient, retry.Transient, nil},
		{"conditional conflict", responseError(409, "ConditionalRequestConflict"), retry.Transient, retry.Transient, nil},
		{"aborted", responseError(409, "OperationAborted"), retry.Transient, retry.Transient, nil},
		{"409 of a HEAD", responseError(409, "Conflict"), retry.Transient, retry.Transient, nil},
		{"400 of a HEAD", responseError(400, "BadRequest"), retry.StaleCredentials, retry.StaleCredentials, nil},
		{"exists", responseError(412, "PreconditionFailed"), retry.Permanent, retry.Permanent, backends.ErrExists},
		{"no key", responseError(404, "NoSuchKey"), retry.Permanent, retry.Permanent, backends.ErrNotFound},
		{"404 without a code", responseError(404, ""), retry.Permanent, retry.Permanent, nil},
		{"no bucket", responseError(404, "NoSuchBucket"), retry.Permanent, retry.Permanent, nil},
		{"range", responseError(416, "InvalidRange"), retry.Permanent, retry.Permanent, backends.ErrRange},
		{"digest", responseError(400, "BadDigest"), retry.Permanent, retry.Permanent, backends.ErrChecksum},
		{"denied", responseError(403, "AccessDenied"), retry.Permanent, retry.StaleCredentials, backends.ErrDenied},
		{"403 of a HEAD", responseError(403, ""), retry.Permanent, retry.StaleCredentials, backends.ErrDenied},
		{"expired", responseError(400, "ExpiredToken"), retry.StaleCredentials, retry.StaleCredentials, backends.ErrDenied},
		{"rotated", responseError(403, "InvalidAccessKeyId"), retry.StaleCredentials, retry.StaleCredentials, backends.ErrDenied},
		{"skewed", responseError(403, "RequestTimeTooSkewed"), retry.Permanent, retry.StaleCredentials, backends.ErrDenied},
		{"not implemented", responseError(501, "NotImplemented"), retry.Permanent, retry.Permanent, nil},
		{"moved", responseError(301, "PermanentRedirect"), retry.Permanent, retry.Permanent, nil},
		{"connection", &smithyhttp.RequestSendError{Err: errors.New("refused")}, retry.Transient, retry.Transient, nil},
		{"garbled", &smithy.DeserializationError{Err: errors.New("EOF")}, retry.Transient, retry.Transient, nil},
		{"cut off", io.ErrUnexpectedEOF, retry.Transient, retry.Transient, nil},
		{"attempt's deadline", context.DeadlineExceeded, retry.Transient, retry.Transient, nil},
		{"a mistake of ours", errors.New("bad parameter"), retry.Permanent, retry.Permanent, nil},
		{"out of range", backends.ErrRange, retry.Permanent, retry.Permanent, backends.ErrRange},
	} {
		require.Equal(t, tc.plain, retryClass(tc.err), tc.name)
		require.Equal(t, tc.express, (&Bucket{usesSessions: true}).retryClass(tc.err), "%s, with a directory bucket", tc.name)
		err := withSentinel(tc.err)
		require.ErrorIs(t, err, tc.err, tc.name)
		require.ErrorIs(t, withSentinel(err), tc.err, tc.name)
		for _, sentinel := range []error{
			backends.ErrExists, backends.ErrNotFound, backends.ErrRange, backends.ErrChecksum, backends.ErrThrottled,
			backends.ErrDenied, backends.ErrName,
		} {
			require.Equal(t, errors.Is(sentinel, tc.sentinel), errors.Is(err, sentinel), "%s: %v", tc.name, sentinel)
		}
	}
}

func TestRedirectRegion(t *testing.T) {
	err := responseError(301, "PermanentRedirect")
	r, _ := errors.AsType[*awshttp.ResponseError](err)
	r.Response.Header.Set("X-Amz-Bucket-Region", "eu-west-1")
	require.Equal(t, "eu-west-1", redirectRegion(err))
}

// withBucket runs a test of do in virtual time, with credentials that are always available.
func withBucket(t *testing.T, test func(t *testing.T, b *Bucket)) {
	withRefresher(t, &source{lifetime: time.Hour}, func(t *testing.T, k *refresher) {
		mustRetrieve(t, k)
		test(t, &Bucket{clock: newClock(), credentials: k})
	})
}

// For every kind of failure, an operation is retried, returns when its ctx is done, and backs off further if the store
// throttles.
func TestDoUntilTheDeadline(t *testing.T) {
	for name, tc := range map[string]struct {
		op              func(context.Context) error
		atLeast, atMost int
	}{
		"fails":     {func(context.Context) error { return responseError(500, "InternalError") }, 6, 14},
		"throttles": {func(context.Context) error { return responseError(503, "SlowDown") }, 4, 9},
		"hangs":     {func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, 2, 2},
	} {
		t.Run(name, func(t *testing.T) {
			withBucket(t, func(t *testing.T, b *Bucket) {
				ctx, start, n := backendtest.Within(t, 2*time.Second), time.Now(), 0
				require.Error(t, b.doWithRetries(ctx, func(ctx context.Context) error { n++; return tc.op(ctx) }))
				require.LessOrEqual(t, time.Since(start), 2*time.Second)
				require.GreaterOrEqual(t, n, tc.atLeast)
				require.LessOrEqual(t, n, tc.atMost)
			})
		})
	}
}

func TestDoWithoutDeadline(t *testing.T) {
	withBucket(t, func(t *testing.T, b *Bucket) {
		start := time.Now()
		require.Error(t, b.doWithRetries(t.Context(), func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }))
		require.LessOrEqual(t, time.Since(start), retry.MaxDuration)
	})
}

func TestDoFinal(t *testing.T) {
	withBucket(t, func(t *testing.T, b *Bucket) {
		n := 0
		err := b.doWithRetries(t.Context(), func(context.Context) error { n++; return responseError(403, "AccessDenied") })
		require.ErrorIs(t, err, backends.ErrDenied)
		require.Equal(t, 1, n)
	})
}

// Rejected credentials are renewed once per operation, which is retried with the new ones.
func TestDoRenews(t *testing.T) {
	withBucket(t, func(t *testing.T, b *Bucket) {
		n := 0
		require.NoError(t, b.doWithRetries(t.Context(), func(context.Context) error {
			if n++; mustRetrieve(t, b.credentials).AccessKeyID == "key1" {
				return responseError(400, "ExpiredToken")
			}
			return nil
		}))
		require.Equal(t, 2, n)
		n = 0
		err := b.doWithRetries(t.Context(), func(context.Context) error { n++; return responseError(400, "ExpiredToken") })
		require.ErrorIs(t, err, backends.ErrDenied)
		require.Equal(t, 3, n)
	})
}

// The error shows both the caller's cancellation and the failure before it.
func TestDoCanceled(t *testing.T) {
	withBucket(t, func(t *testing.T, b *Bucket) {
		ctx, cancel := context.WithCancel(t.Context())
		err := b.doWithRetries(ctx, func(context.Context) error { cancel(); return responseError(500, "InternalError") })
		require.ErrorIs(t, err, context.Canceled)
		require.Equal(t, "InternalError", errorCode(err))
	})
}
