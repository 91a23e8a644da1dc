package s3

import (
	"context"
	"net"
)

// SetDialer replaces the TCP dialer.
func (o *Options) SetDialer(dial func(context.Context) (net.Conn, error)) {
	o.dial = func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) }
}
