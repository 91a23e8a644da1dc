package s3

import (
	"context"
	"net"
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
