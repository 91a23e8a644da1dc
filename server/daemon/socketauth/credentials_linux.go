package socketauth

import (
	"fmt"
	"net"

	"golang.org/x/sys/unix"
)

// unixPeer returns the peer's credentials at connection time (SO_PEERCRED, see unix(7)).
func unixPeer(c *net.UnixConn) (Peer, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return Peer{}, err
	}
	var cred *unix.Ucred
	var credErr error
	err = raw.Control(func(fd uintptr) {
		cred, credErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	})
	if err != nil {
		return Peer{}, err
	}
	if credErr != nil {
		return Peer{}, fmt.Errorf("%w: %w", errNoCredentials, credErr)
	}
	return Peer{Name: fmt.Sprintf("uid %d", cred.Uid), UID: cred.Uid, GID: cred.Gid, PID: cred.Pid}, nil
}
