// Package socketauth identifies Unix socket clients by their peer credentials, and limits their connections.
//
// The socket's file mode decides who can connect. Of those users, only the broker's user, the daemon's user and root may
// change data. This package marks all others as read-only, and package rpc enforces that.
package socketauth

import (
	"errors"
	"net"
)

// Peer is the other end of a connection, and the connection's RemoteAddr.
type Peer struct {
	// Name identifies the peer, also in logs: "uid 1000".
	Name string
	// UID is the user of the client's process when it connected.
	UID uint32
	// GID is the primary group of that process.
	GID uint32
	PID int32
	// IsReadOnly is set unless the user is the broker's, the daemon's or root.
	IsReadOnly bool
}

// Network implements net.Addr.
func (Peer) Network() string { return "unix" }

func (p Peer) String() string { return p.Name }

// isPrivileged reports whether the user uid may change data. Root and the daemon's own user could bypass the check anyway.
func isPrivileged(uid, brokerUID, daemonUID uint32) bool {
	return uid == 0 || uid == brokerUID || uid == daemonUID
}

var errNoCredentials = errors.New("peer credentials are unavailable")

// identify returns the peer of c.
func identify(c net.Conn) (Peer, error) {
	if u, ok := c.(*net.UnixConn); ok {
		return unixPeer(u)
	}
	return Peer{}, errNoCredentials
}
