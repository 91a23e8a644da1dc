//go:build !linux

package peercred

import "net"

// local fails: without the kernel's credentials nobody is admitted.
func local(*net.UnixConn) (Peer, error) { return Peer{}, errUnknown }
