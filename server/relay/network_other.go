//go:build !linux

package relay

import "net"

// setUserTimeout is a no-op: TCP_USER_TIMEOUT is specific to Linux.
func setUserTimeout(net.Conn) {}
