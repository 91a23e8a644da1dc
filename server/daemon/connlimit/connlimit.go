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
	max int

	mu   sync.Mutex
	open []*conn // oldest first
}

type conn struct {
	net.Conn
	listener *listener
	host     string
}

// Listen returns a listener that keeps at most limit connections of l open.
func Listen(l net.Listener, limit int) net.Listener { return &listener{Listener: l, max: limit} }

func (l *listener) Accept() (net.Conn, error) {
	inner, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: inner, listener: l}
	c.host, _, _ = net.SplitHostPort(inner.RemoteAddr().String())
	if evicted := l.add(c); evicted != nil {
		_ = evicted.Close()
	}
	return c, nil
}

// add tracks c, and returns the connection to close, if any.
func (l *listener) add(c *conn) (evicted *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open = append(l.open, c); len(l.open) <= l.max {
		return nil
	}
	counts := map[string]int{}
	for _, each := range l.open {
		counts[each.host]++
	}
	// MaxFunc returns the first of several maxima.
	return slices.MaxFunc(l.open, func(a, b *conn) int { return counts[a.host] - counts[b.host] })
}

func (c *conn) Close() error {
	c.listener.mu.Lock()
	c.listener.open = slices.DeleteFunc(c.listener.open, func(other *conn) bool { return other == c })
	c.listener.mu.Unlock()
	return c.Conn.Close()
}
