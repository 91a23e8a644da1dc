// Package connlimit bounds the connections of an unauthenticated TCP listener.
//
// Rejecting new connections at a limit would let a flood lock out all clients. The listener instead closes the oldest
// connection of the address that has the most.
package connlimit

import (
	"net"
	"slices"
	"sync"
)

type listener struct {
	net.Listener
	limit int

	mu sync.Mutex
	// open holds the accepted connections that are not closed yet, the oldest first.
	open []*conn
}

// conn is a connection that removes itself from its listener when it is closed.
type conn struct {
	net.Conn
	listener *listener
	// host is the client's address without the port.
	host string
}

// Listen returns a listener that keeps at most limit connections of l open.
func Listen(l net.Listener, limit int) net.Listener {
	return &listener{Listener: l, limit: limit}
}

func (l *listener) Accept() (net.Conn, error) {
	accepted, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	host, _, _ := net.SplitHostPort(accepted.RemoteAddr().String())
	c := &conn{Conn: accepted, listener: l, host: host}
	if evicted := l.add(c); evicted != nil {
		_ = evicted.Close()
	}
	return c, nil
}

// add tracks a new connection. If that exceeds the limit, it returns the connection to close, and otherwise nil.
func (l *listener) add(c *conn) (evicted *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open = append(l.open, c)
	if len(l.open) <= l.limit {
		return nil
	}
	perHost := map[string]int{}
	for _, each := range l.open {
		perHost[each.host]++
	}
	// MaxFunc returns the first of several maxima, which is the oldest connection of the busiest host.
	return slices.MaxFunc(l.open, func(a, b *conn) int { return perHost[a.host] - perHost[b.host] })
}

func (l *listener) remove(c *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open = slices.DeleteFunc(l.open, func(other *conn) bool { return other == c })
}

func (c *conn) Close() error {
	c.listener.remove(c)
	return c.Conn.Close()
}
