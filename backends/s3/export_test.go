package s3

import (
	"context"
	"io"
	"net"
	"net/http"

	"github.com/walbridge/walbridge/backends/internal/retry"
)

// SetDialer replaces the TCP dialer.
func (o *Options) SetDialer(dial func(context.Context) (net.Conn, error)) {
	o.dial = func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) }
}

// NewCredentialsFetcher returns a function that renews credentials as a Bucket does.
func NewCredentialsFetcher(ctx context.Context, o Options) (fetch func() error, err error) {
	cfg, err := loadConfig(ctx, o)
	c := credentialChain{options: o, config: cfg}
	return func() error {
		_, fetchErr := c.fetch(ctx)
		return fetchErr
	}, err
}

// Send sends one object request on the path that bypasses the SDK, and returns the body of the response.
func (b *Bucket) Send(ctx context.Context, method, name string, header http.Header, body []byte) ([]byte, error) {
	response, err := b.send(ctx, method, b.key(name), header, body)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	return io.ReadAll(response.Body)
}

// IsRetried reports whether a general purpose bucket retries a request after the error.
func IsRetried(err error) bool { return retryClass(err) != retry.Permanent }
