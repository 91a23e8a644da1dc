// Package socketauth authorizes Unix socket clients by their peer credentials, and limits connections per client.
package socketauth

import (
	"errors"
	"net"
	"slices"
)

// Peer is the other end of a connection.
type Peer struct {
	// Name identifies the peer, also in logs: "uid 1000".
	Name string
	// UID, GID and PID are those of the process.
	UID, GID uint32
	PID      int32
}

// Allow lists the users and groups that may connect to a unix socket. The zero value allows all.
type Allow struct {
	UIDs, GIDs []uint32
}

// permits reports whether p may connect. Root and the daemon's own user (self) are always allowed,
// because they could bypass the check.
func (a Allow) permits(p Peer, self uint32) bool {
	if len(a.UIDs)+len(a.GIDs) == 0 || p.UID == 0 || p.UID == self {
		return true
	}
	return slices.Contains(a.UIDs, p.UID) || slices.Contains(a.GIDs, p.GID)
}

var errNoCredentials = errors.New("peer credentials are unavailable")

// identify returns the peer of c.
func identify(c net.Conn) (Peer, error) {
	if u, ok := c.(*net.UnixConn); ok {
		return unixPeer(u)
	}
	return Peer{}, errNoCredentials
}
