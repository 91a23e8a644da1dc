// Package connlimit bounds the unauthenticated connections of a TCP listener.
//
// Rejecting new connections at a limit would let a flood lock out all clients. The listener instead evicts the oldest
// unauthenticated connection of the address that has the most. Authenticated connections are never evicted.
package connlimit

import (
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
)

// ErrReadLimit is returned by Conn.Read after Options.MaxBytes.
var ErrReadLimit = errors.New("too many bytes before authentication")

// Options configures a Listener.
type Options struct {
	// Max is the number of unauthenticated connections. It must be positive.
	Max int
	// MaxBytes is how much may be read from each of them. Default: no limit.
	MaxBytes int
}

// Listener is a net.Listener whose connections are of type *Conn. It is safe for concurrent use.
type Listener struct {
	net.Listener
	opts Options
	// handlers has an element for each unauthenticated connection that its handler has not closed, even if evicted.
	handlers chan struct{}

	mu      sync.Mutex
	pending []*Conn // unauthenticated, oldest first
	sources map[string]*source
}

// source counts the connections from one IP address.
type source struct {
	ip                      string
	open, pending, admitted int
}

// Listen wraps l, whose connections must report remote addresses as *net.TCPAddr.
func Listen(l net.Listener, opts Options) *Listener {
	return &Listener{Listener: l, opts: opts, handlers: make(chan struct{}, 2*opts.Max), sources: map[string]*source{}}
}

// Accept implements net.Listener. It blocks while the handlers of Max evicted connections are still running.
func (l *Listener) Accept() (net.Conn, error) {
	l.handlers <- struct{}{}
	inner, err := l.Listener.Accept()
	if err != nil {
		<-l.handlers
		return nil, err
	}
	c := &Conn{Conn: inner, listener: l}
	if evicted := l.add(c); evicted != nil {
		_ = evicted.Conn.Close()
		if evicted.OnEvict != nil {
			evicted.OnEvict()
		}
	}
	return c, nil
}

// add tracks c, and returns the connection to evict, if any.
func (l *Listener) add(c *Conn) (evicted *Conn) {
	ip := c.RemoteAddr().(*net.TCPAddr).IP.String()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sources[ip] == nil {
		l.sources[ip] = &source{ip: ip}
	}
	c.source = l.sources[ip]
	c.source.open++
	c.source.pending++
	if l.pending = append(l.pending, c); len(l.pending) <= l.opts.Max {
		return nil
	}
	// MaxFunc returns the first of several maxima.
	evicted = slices.MaxFunc(l.pending, func(a, b *Conn) int { return l.excess(a.source) - l.excess(b.source) })
	l.removePending(evicted)
	return evicted
}

// excess ranks sources for eviction. An address with an authenticated connection has an allowance, so that a flood with
// one connection from each of many addresses does not evict a peer that opens several at once.
func (l *Listener) excess(s *source) int {
	if s.admitted > 0 {
		return s.pending - l.opts.Max/4
	}
	return s.pending
}

// removePending requires mu.
func (l *Listener) removePending(c *Conn) {
	if i := slices.Index(l.pending, c); i >= 0 {
		l.pending = slices.Delete(l.pending, i, i+1)
		c.source.pending--
	}
}

// Conn is an accepted connection. Its handler must close it, even after an eviction.
type Conn struct {
	net.Conn
	// OnEvict, if set, is called by the Accept that evicts the connection. Set it before the next call of Accept.
	OnEvict func()

	listener *Listener
	source   *source
	read     int
	admitted atomic.Bool
	closed   bool // guarded by listener.mu
}

// Admit marks the connection as authenticated, which lifts all limits.
func (c *Conn) Admit() {
	l := c.listener
	l.mu.Lock()
	defer l.mu.Unlock()
	if !c.closed && !c.admitted.Swap(true) {
		l.removePending(c)
		c.source.admitted++
		<-l.handlers
	}
}

// Read implements net.Conn. It must not be called concurrently before Admit.
func (c *Conn) Read(p []byte) (int, error) {
	limit := c.listener.opts.MaxBytes
	if limit == 0 || c.admitted.Load() {
		return c.Conn.Read(p)
	}
	if c.read == limit {
		return 0, ErrReadLimit
	}
	n, err := c.Conn.Read(p[:min(len(p), limit-c.read)])
	c.read += n
	return n, err
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.release()
	return c.Conn.Close()
}

func (c *Conn) release() {
	l := c.listener
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.closed {
		return
	}
	if c.closed = true; c.admitted.Load() {
		c.source.admitted--
	} else {
		l.removePending(c)
		<-l.handlers
	}
	if c.source.open--; c.source.open == 0 {
		delete(l.sources, c.source.ip)
	}
}
