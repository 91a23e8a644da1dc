package relaytest

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"syscall"

	"google.golang.org/grpc/test/bufconn"
)

const socketBuffer = 64 << 10

// MemNetwork is an in-memory relay.Network with zero latency that works under synctest. Hosts must be IP addresses.
// The zero value is ready for concurrent use.
type MemNetwork struct {
	ports     atomic.Int32
	listeners sync.Map // *memListener by address
}

func (n *MemNetwork) nextPort() int { return 10_000 + int(n.ports.Add(1)) }

// Listen implements relay.Network. It replaces any previous listener on the address.
func (n *MemNetwork) Listen(address string) (net.Listener, error) {
	addr, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return nil, err
	}
	if addr.Port == 0 {
		addr.Port = n.nextPort()
	}
	l := &memListener{Listener: bufconn.Listen(socketBuffer), addr: addr, source: make(chan net.Addr, 1)}
	n.listeners.Store(addr.String(), l)
	return l, nil
}

// Dial implements relay.Network.
func (n *MemNetwork) Dial(ctx context.Context, source net.Addr, address string) (net.Conn, error) {
	found, ok := n.listeners.Load(address)
	if !ok {
		return nil, syscall.ECONNREFUSED
	}
	l := found.(*memListener)
	l.source <- source
	c, err := l.DialContext(ctx)
	if err != nil {
		<-l.source
		return nil, syscall.ECONNREFUSED
	}
	return &memConn{Conn: c, local: source, remote: l.addr, hung: new(atomic.Bool)}, nil
}

// SetHung makes the server that listens on address appear hung: connections stay open, but its writes are discarded.
func (n *MemNetwork) SetHung(address string, hung bool) {
	l, _ := n.listeners.Load(address)
	l.(*memListener).hung.Store(hung)
}

type memListener struct {
	*bufconn.Listener
	addr   net.Addr
	source chan net.Addr // of the dial in progress; its capacity of 1 serializes dials
	hung   atomic.Bool
}

func (l *memListener) Addr() net.Addr { return l.addr }

func (l *memListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, net.ErrClosed
	}
	return &memConn{Conn: c, local: l.addr, remote: <-l.source, hung: &l.hung}, nil
}

type memConn struct {
	net.Conn
	local, remote net.Addr
	hung          *atomic.Bool
}

func (c *memConn) LocalAddr() net.Addr  { return c.local }
func (c *memConn) RemoteAddr() net.Addr { return c.remote }

func (c *memConn) Write(p []byte) (int, error) {
	if c.hung.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}
