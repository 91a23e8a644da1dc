package gcs

import (
	"context"
	"time"

	"cloud.google.com/go/storage"
	"github.com/googleapis/gax-go/v2"
	"google.golang.org/api/option"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"
)

const (
	// streamsPerConnection is half of a connection's stream limit. The SDK assigns streams to connections round-robin,
	// regardless of their lifetime. Without this margin, one connection could reach its limit while others are free.
	streamsPerConnection = 50

	// maxAttempts limits the SDK's retries, which are unlimited by default. If a few attempts within milliseconds fail,
	// the zone has an outage, and the caller should use another zone.
	maxAttempts = 4
	// firstBackoff replaces the SDK's default of one second, which exceeds most of the callers' deadlines.
	firstBackoff = 2 * time.Millisecond
)

// keepaliveParams replace a connection that has died silently, as when a NAT gateway loses its state. A deadline ends only the
// call, and the kernel would keep the connection for a quarter of an hour. On Linux, Timeout also limits how long sent bytes may
// stay unacknowledged. The values are those that the SDK recommends for its experimental.WithGRPCKeepalive.
var keepaliveParams = keepalive.ClientParameters{Time: 30 * time.Second, Timeout: 20 * time.Second}

// newClient returns a client with enough connections for maxStreams concurrent streams. The SDK's own metrics, which go
// to Cloud Monitoring, are disabled, because the daemon has metrics for every zone.
func newClient(ctx context.Context, maxStreams int, options []option.ClientOption) (*storage.Client, error) {
	connections := (maxStreams + streamsPerConnection - 1) / streamsPerConnection
	defaults := []option.ClientOption{
		option.WithGRPCConnectionPool(connections),
		option.WithGRPCDialOption(grpc.WithKeepaliveParams(keepaliveParams)),
		storage.WithDisabledClientMetrics(),
	}
	client, err := storage.NewGRPCClient(ctx, append(defaults, options...)...)
	if err != nil {
		return nil, err
	}
	client.SetRetry(
		storage.WithBackoff(gax.Backoff{Initial: firstBackoff, Multiplier: 2}),
		storage.WithMaxAttempts(maxAttempts),
		storage.WithErrorFunc(isRetryable),
	)
	return client, nil
}

// isRetryable reports whether the SDK should retry after err. It leaves throttling to the caller, which can slow down.
func isRetryable(err error) bool {
	switch status.Code(err) {
	case codes.ResourceExhausted:
		return false
	case codes.Aborted:
		// The service aborts idle streams. It also aborts a stream after a takeover, but then rejects its write handle.
		return true
	}
	return storage.ShouldRetry(err)
}
