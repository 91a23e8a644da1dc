package socketauth

import (
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// Options configure a Listener. All are required.
type Options struct {
	// BrokerUID is the user that may change data, in addition to root and the daemon's own user.
	BrokerUID uint32
	// Max is the maximum number of connections. One user gets at most half of them, and so do all read-only users together.
	Max    int
	Logger *slog.Logger
}

// rejection is the reason for closing a new connection. Its values appear in the log.
type rejection string

const (
	admitted        rejection = ""
	unknownPeer     rejection = "unknown"
	tooMany         rejection = "too_many"
	tooManyForQuota rejection = "too_many_of_peer"
)

// logInterval is the minimum time between two log lines about rejections, so that a flood of connections does not flood the
// log.
const logInterval = time.Second

// Listener closes unidentified and excess connections in Accept. It is safe for concurrent use.
type Listener struct {
	net.Listener
	opts      Options
	daemonUID uint32
	brokerUID atomic.Uint32

	mu sync.Mutex
	// total counts all open connections.
	total int
	// perQuota counts the open connections by the result of quotaOf.
	perQuota map[string]int
	// loggedAt is when a rejection was last logged.
	loggedAt time.Time
	// notLogged counts the rejections since loggedAt.
	notLogged int
}

// Listen wraps inner with the rules of opts.
func Listen(inner net.Listener, opts Options) *Listener {
	l := &Listener{Listener: inner, opts: opts, daemonUID: uint32(os.Getuid()), perQuota: map[string]int{}}
	l.SetBrokerUID(opts.BrokerUID)
	return l
}

// SetBrokerUID changes the broker's user. Open connections are not affected.
func (l *Listener) SetBrokerUID(uid uint32) { l.brokerUID.Store(uid) }

// Accept implements net.Listener. The RemoteAddr of the connection is a [Peer].
func (l *Listener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		peer, reason := l.admit(c)
		if reason == admitted {
			release := sync.OnceFunc(func() { l.release(peer) })
			return &conn{Conn: c, peer: peer, release: release}, nil
		}
		l.logRejection(peer, reason)
		_ = c.Close()
	}
}

// admit identifies the connection's peer. It counts the connection, unless it returns a reason to reject it.
func (l *Listener) admit(c net.Conn) (Peer, rejection) {
	peer, err := identify(c)
	if err != nil {
		return peer, unknownPeer
	}
	peer.IsReadOnly = !isPrivileged(peer.UID, l.brokerUID.Load(), l.daemonUID)
	quota := quotaOf(peer)

	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.total >= l.opts.Max:
		return peer, tooMany
	case l.perQuota[quota] >= l.opts.Max/2:
		return peer, tooManyForQuota
	}
	l.total++
	l.perQuota[quota]++
	return peer, admitted
}

// quotaOf returns the name of the connection limit that a peer counts towards.
func quotaOf(peer Peer) string {
	if peer.IsReadOnly {
		return "read-only"
	}
	return peer.Name
}

// release undoes admit for a connection that was closed.
func (l *Listener) release(peer Peer) {
	quota := quotaOf(peer)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total--
	l.perQuota[quota]--
	if l.perQuota[quota] == 0 {
		delete(l.perQuota, quota)
	}
}

func (l *Listener) logRejection(peer Peer, reason rejection) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.loggedAt) < logInterval {
		l.notLogged++
		return
	}
	l.opts.Logger.Warn("connection rejected", "peer", peer.Name, "gid", peer.GID, "pid", peer.PID, "reason", string(reason),
		"not_logged", l.notLogged)
	l.loggedAt = time.Now()
	l.notLogged = 0
}

// conn is an admitted connection. It stops counting towards the limits when it is closed.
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
