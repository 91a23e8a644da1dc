package s3

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/walbridge/walbridge/backends"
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
		{"404 of a HEAD", responseError(404, ""), retry.Permanent, retry.Permanent, backends.ErrNotFound},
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
		if got := retryClass(tc.err, false); got != tc.plain {
			t.Errorf("%s: verdict %d, want %d", tc.name, got, tc.plain)
		}
		if got := retryClass(tc.err, true); got != tc.express {
			t.Errorf("%s, with a directory bucket: verdict %d, want %d", tc.name, got, tc.express)
		}
		err := classify(tc.err)
		if !errors.Is(err, tc.err) || !errors.Is(classify(err), tc.err) {
			t.Errorf("%s: the original error is not wrapped: %v", tc.name, err)
		}
		for _, sentinel := range []error{
			backends.ErrExists, backends.ErrNotFound, backends.ErrRange, backends.ErrChecksum, backends.ErrThrottled,
			backends.ErrDenied, backends.ErrName,
		} {
			if errors.Is(err, sentinel) != (errors.Is(sentinel, tc.sentinel)) {
				t.Errorf("%s: %v, want sentinel %v only", tc.name, err, tc.sentinel)
			}
		}
	}
}

func TestRedirectRegion(t *testing.T) {
	err := responseError(301, "PermanentRedirect")
	r, _ := errors.AsType[*awshttp.ResponseError](err)
	r.Response.Header.Set("X-Amz-Bucket-Region", "eu-west-1")
	if got := redirectRegion(err); got != "eu-west-1" {
		t.Errorf("got %q", got)
	}
}

// withBucket runs a test of do in virtual time, with credentials that are always available.
func withBucket(t *testing.T, test func(t *testing.T, b *Bucket)) {
	synctest.Test(t, func(t *testing.T) {
		s := &source{lifetime: time.Hour}
		b := &Bucket{clock: newClock(), credentials: newRefresher("session", s.fetch, slog.New(slog.DiscardHandler))}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go b.credentials.run(ctx)
		if _, err := b.credentials.Retrieve(ctx); err != nil {
			t.Fatal(err)
		}
		test(t, b)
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
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()
				start, n := time.Now(), 0
				err := b.do(ctx, func(ctx context.Context) error { n++; return tc.op(ctx) })
				if err == nil || time.Since(start) > 2*time.Second {
					t.Errorf("%v after %v", err, time.Since(start))
				}
				if n < tc.atLeast || n > tc.atMost {
					t.Errorf("%d attempts, want %d to %d", n, tc.atLeast, tc.atMost)
				}
			})
		})
	}
}

func TestDoWithoutDeadline(t *testing.T) {
	withBucket(t, func(t *testing.T, b *Bucket) {
		start := time.Now()
		err := b.do(t.Context(), func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
		if err == nil || time.Since(start) > retry.MaxDuration {
			t.Errorf("%v after %v", err, time.Since(start))
		}
	})
}

func TestDoFinal(t *testing.T) {
	withBucket(t, func(t *testing.T, b *Bucket) {
		n := 0
		err := b.do(t.Context(), func(context.Context) error { n++; return responseError(403, "AccessDenied") })
		if !errors.Is(err, backends.ErrDenied) || n != 1 {
			t.Errorf("%d attempts, %v", n, err)
		}
	})
}

// Rejected credentials are renewed once per operation, which is retried with the new ones.
func TestDoRenews(t *testing.T) {
	withBucket(t, func(t *testing.T, b *Bucket) {
		var keys []string
		op := func(context.Context) error {
			c, err := b.credentials.Retrieve(t.Context())
			keys = append(keys, c.AccessKeyID)
			if err != nil || c.AccessKeyID == "key1" {
				return responseError(400, "ExpiredToken")
			}
			return nil
		}
		if err := b.do(t.Context(), op); err != nil || len(keys) != 2 {
			t.Errorf("attempts with %q, %v", keys, err)
		}
		keys = nil
		err := b.do(t.Context(), func(context.Context) error {
			keys = append(keys, "")
			return responseError(400, "ExpiredToken")
		})
		if !errors.Is(err, backends.ErrDenied) || len(keys) != 3 {
			t.Errorf("%d attempts, %v", len(keys), err)
		}
	})
}

// The error shows both the caller's cancellation and the failure before it.
func TestDoCanceled(t *testing.T) {
	withBucket(t, func(t *testing.T, b *Bucket) {
		ctx, cancel := context.WithCancel(t.Context())
		err := b.do(ctx, func(context.Context) error { cancel(); return responseError(500, "InternalError") })
		if !errors.Is(err, context.Canceled) || code(err) != "InternalError" {
			t.Errorf("got %v", err)
		}
	})
}

var _ aws.CredentialsProvider = (*refresher)(nil)
