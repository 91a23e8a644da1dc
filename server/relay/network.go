package relay

import (
	"context"
	"net"
)

// Network opens the relay's sockets. Its listeners and connections must report addresses as *net.TCPAddr.
type Network interface {
	Listen(address string) (net.Listener, error)
	// Dial connects from source, or from any local address if source is nil.
	Dial(ctx context.Context, source net.Addr, address string) (net.Conn, error)
}

// TCP is the operating system's Network.
type TCP struct{}

// Listen implements Network.
func (TCP) Listen(address string) (net.Listener, error) { return net.Listen("tcp", address) }

// Dial implements Network.
func (TCP) Dial(ctx context.Context, source net.Addr, address string) (net.Conn, error) {
	return (&net.Dialer{LocalAddr: source}).DialContext(ctx, "tcp", address)
}
