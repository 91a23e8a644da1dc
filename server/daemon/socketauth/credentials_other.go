//go:build !linux

package socketauth

import "net"

// unixPeer is only implemented on Linux, so all Unix socket clients are rejected.
func unixPeer(*net.UnixConn) (Peer, error) { return Peer{}, errNoCredentials }
