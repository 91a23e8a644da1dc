package socketauth

import (
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Options configure a Listener. All are required.
type Options struct {
	BrokerUID uint32
	// Max is the maximum number of connections. One user gets at most half of them, and so do all read-only users together.
	Max        int
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Listener closes unidentified and excess connections in Accept. It is safe for concurrent use.
type Listener struct {
	net.Listener
	opts     Options
	self     uint32
	broker   atomic.Uint32
	rejected *prometheus.CounterVec

	mu      sync.Mutex
	total   int
	perPeer map[string]int
	lastLog time.Time
	skipped int
}

// Listen wraps l with the rules of opts.
func Listen(l net.Listener, opts Options) *Listener {
	p := &Listener{Listener: l, opts: opts, self: uint32(os.Getuid()), perPeer: map[string]int{}}
	p.SetBrokerUID(opts.BrokerUID)
	p.rejected = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "walbridge_server_connections_rejected_total",
		Help: "Connections rejected as unidentified or over the limit.",
	}, []string{"reason"})
	opts.Registerer.MustRegister(p.rejected)
	return p
}

// SetBrokerUID changes the broker's user. Open connections are not affected.
func (l *Listener) SetBrokerUID(uid uint32) { l.broker.Store(uid) }

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		p, reason := l.admit(c)
		if reason == "" {
			return &conn{Conn: c, peer: p, release: sync.OnceFunc(func() { l.release(quotaOf(p)) })}, nil
		}
		l.reject(p, reason)
		_ = c.Close()
	}
}

// admit counts the connection, or returns why it is rejected.
func (l *Listener) admit(c net.Conn) (p Peer, reason string) {
	p, err := identify(c)
	if err != nil {
		return p, "unknown"
	}
	p.IsReadOnly = !isPrivileged(p.UID, l.broker.Load(), l.self)
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.total >= l.opts.Max:
		return p, "too_many"
	case l.perPeer[quotaOf(p)] >= l.opts.Max/2:
		return p, "too_many_of_peer"
	}
	l.total++
	l.perPeer[quotaOf(p)]++
	return p, ""
}

// quotaOf returns the name of the connection limit that a peer counts towards.
func quotaOf(p Peer) string {
	if p.IsReadOnly {
		return "read-only"
	}
	return p.Name
}

func (l *Listener) release(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total--
	if l.perPeer[name]--; l.perPeer[name] == 0 {
		delete(l.perPeer, name)
	}
}

// reject counts a rejection and logs at most one line a second: flooding the socket must not flood the log.
func (l *Listener) reject(p Peer, reason string) {
	l.rejected.WithLabelValues(reason).Inc()
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.lastLog) < time.Second {
		l.skipped++
		return
	}
	l.opts.Logger.Warn("connection rejected", "peer", p.Name, "gid", p.GID, "pid", p.PID, "reason", reason,
		"not_logged", l.skipped)
	l.lastLog, l.skipped = time.Now(), 0
}

// conn releases its slot when it is closed.
type conn struct {
	net.Conn
	peer    Peer
	release func()
}

func (c *conn) RemoteAddr() net.Addr { return c.peer }

func (c *conn) Close() error {
	c.release()
	return c.Conn.Close()
}
