package relay

import (
	"net"

	"golang.org/x/sys/unix"
)

// setUserTimeout makes TCP detect a dead peer host within requestTimeout instead of about 15 minutes. Until then, every
// write would linger for that host's fetchers.
func setUserTimeout(c net.Conn) {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(requestTimeout.Milliseconds()))
		})
	}
}
