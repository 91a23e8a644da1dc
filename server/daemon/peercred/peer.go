// Package peercred decides who may connect to the daemon, and how often. The kernel identifies the process at the other end
// of a unix socket, and no peer can take all connections.
package peercred

import (
	"errors"
	"fmt"
	"net"
	"slices"
)

// Peer is the other end of a connection.
type Peer struct {
	// Name identifies the peer, also in logs: "uid 1000", or a host's address.
	Name string
	// UID, GID and PID are those of the process on a unix socket, if Local is set.
	UID, GID uint32
	PID      int32
	Local    bool
}

// Allow lists who may connect to a unix socket. The zero value admits everyone that the socket's file mode admits.
type Allow struct {
	UIDs, GIDs []uint32
}

// permits reports whether p may connect. Root and the daemon's own user (self) always may: they could bypass this
// anyway.
func (a Allow) permits(p Peer, self uint32) bool {
	if !p.Local || len(a.UIDs)+len(a.GIDs) == 0 || p.UID == 0 || p.UID == self {
		return true
	}
	return slices.Contains(a.UIDs, p.UID) || slices.Contains(a.GIDs, p.GID)
}

var errUnknown = errors.New("the kernel does not identify the process")

// of returns the peer of c.
func of(c net.Conn) (Peer, error) {
	if u, ok := c.(*net.UnixConn); ok {
		return local(u)
	}
	host, _, err := net.SplitHostPort(c.RemoteAddr().String())
	if err != nil {
		return Peer{}, fmt.Errorf("peer %v: %w", c.RemoteAddr(), err)
	}
	return Peer{Name: host}, nil
}
