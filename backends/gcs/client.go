package gcs

import (
	"context"
	"time"

	"cloud.google.com/go/storage"
	"github.com/googleapis/gax-go/v2"
	"google.golang.org/api/option"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	// streamsPerConn is half of a connection's stream limit. Streams are assigned to the connections round-robin,
	// regardless of their lifetime, so one connection could otherwise reach its limit while others are free.
	streamsPerConn = 50

	// By default the SDK retries indefinitely, with exponential backoff from one second. If a few
	// attempts within milliseconds fail, it is an outage, and callers should use another zone.
	maxAttempts  = 4
	firstBackoff = 2 * time.Millisecond
)

// newClient returns a client with enough connections for the streams. Its own metrics, which go to Cloud Monitoring,
// are off: the daemon has metrics for every zone.
func newClient(
	ctx context.Context, common []option.ClientOption, streams int, more ...option.ClientOption,
) (*storage.Client, error) {
	opts := append([]option.ClientOption{
		option.WithGRPCConnectionPool((streams + streamsPerConn - 1) / streamsPerConn),
		storage.WithDisabledClientMetrics(),
	}, more...)
	c, err := storage.NewGRPCClient(ctx, append(opts, common...)...)
	if err != nil {
		return nil, err
	}
	c.SetRetry(
		storage.WithBackoff(gax.Backoff{Initial: firstBackoff, Multiplier: 2}),
		storage.WithMaxAttempts(maxAttempts),
		storage.WithErrorFunc(retryable),
	)
	return c, nil
}

// retryable leaves throttling to the caller, which can slow down.
func retryable(err error) bool {
	return storage.ShouldRetry(err) && status.Code(err) != codes.ResourceExhausted
}
