// Package socketauth identifies Unix socket clients by their peer credentials, and limits their connections.
package socketauth

import (
	"errors"
	"net"
)

// Peer is the other end of a connection, and the connection's RemoteAddr.
type Peer struct {
	// Name identifies the peer, also in logs: "uid 1000".
	Name string
	// UID, GID and PID are those of the process.
	UID, GID uint32
	PID      int32
	// IsReadOnly is set unless the user is the broker's, the daemon's or root.
	IsReadOnly bool
}

// Network implements net.Addr.
func (Peer) Network() string { return "unix" }

func (p Peer) String() string { return p.Name }

// isPrivileged reports whether a user may change anything. Root and the daemon's own user (self) could bypass the check.
func isPrivileged(uid, broker, self uint32) bool { return uid == 0 || uid == broker || uid == self }

var errNoCredentials = errors.New("peer credentials are unavailable")

// identify returns the peer of c.
func identify(c net.Conn) (Peer, error) {
	if u, ok := c.(*net.UnixConn); ok {
		return unixPeer(u)
	}
	return Peer{}, errNoCredentials
}
