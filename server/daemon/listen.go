package daemon

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/activation"
	"golang.org/x/sys/unix"

	"github.com/walbridge/walbridge/server/config"
)

// openListener returns the socket from systemd, or opens the configured one.
func openListener(c *config.Config) (net.Listener, error) {
	gid := -1
	if c.Socket.Group != "" {
		id, err := LookupGroupID(c.Socket.Group)
		if err != nil {
			return nil, fmt.Errorf("%w: socket.group: %w", ErrConfig, err)
		}
		gid = int(id)
	}
	passed, err := activation.Listeners()
	if err != nil {
		return nil, fmt.Errorf("socket activation: %w", err)
	}
	switch {
	case len(passed) == 1 && passed[0] != nil:
		if err := checkInheritedSocket(passed[0].Addr(), c.Socket, gid); err != nil {
			return nil, errors.Join(err, passed[0].Close())
		}
		return passed[0], nil
	case len(passed) > 0:
		for _, l := range passed {
			if l != nil {
				_ = l.Close()
			}
		}
		return nil, fmt.Errorf("socket activation: systemd passed %d sockets, want one listening socket", len(passed))
	}
	u, err := url.Parse(c.Listen)
	if err != nil {
		return nil, fmt.Errorf("listen: %w", err)
	}
	return listenUnix(u.Path, uint32(c.Socket.Mode), gid)
}

// checkInheritedSocket rejects a network socket, and a socket file that contradicts the configured group (-1: any) or
// mode. Changing the file instead would be too late: clients connect before the daemon starts.
func checkInheritedSocket(addr net.Addr, want config.Socket, gid int) error {
	if addr.Network() != "unix" {
		return fmt.Errorf("%w: systemd passed the %s socket %s: set ListenStream= in walbridge.socket to the path of a Unix socket",
			ErrConfig, addr.Network(), addr)
	}
	if !filepath.IsAbs(addr.String()) {
		return nil
	}
	var got unix.Stat_t
	switch err := unix.Stat(addr.String(), &got); {
	case err != nil:
		return fmt.Errorf("socket activation: %s: %w", addr, err)
	case gid >= 0 && int(got.Gid) != gid:
		return fmt.Errorf("%w: socket.group is %s, but systemd created %s with group %d: set SocketGroup=%[2]s in walbridge.socket",
			ErrConfig, want.Group, addr, got.Gid)
	case uint32(got.Mode)&0o777 != uint32(want.Mode):
		return fmt.Errorf("%w: socket.mode is %04o, but systemd created %s with mode %04o: set SocketMode=%04[2]o in walbridge.socket",
			ErrConfig, uint32(want.Mode), addr, got.Mode&0o777)
	}
	return nil
}

// listenUnix sets the socket's mode and group (-1: unchanged) between bind and listen, before clients can connect.
func listenUnix(path string, mode uint32, gid int) (_ net.Listener, err error) {
	if err := removeStaleSocket(path); err != nil {
		return nil, err
	}
	// Not all platforms have SOCK_CLOEXEC. ForkLock prevents a child process from inheriting the descriptor.
	syscall.ForkLock.RLock()
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err == nil {
		unix.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	f := os.NewFile(uintptr(fd), path)
	defer f.Close()
	if err := unix.Bind(fd, &unix.SockaddrUnix{Name: path}); err != nil {
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.Remove(path))
		}
	}()
	if err := os.Chmod(path, fs.FileMode(mode)); err != nil {
		return nil, fmt.Errorf("socket.mode: %w", err)
	}
	if gid >= 0 {
		if err := os.Lchown(path, -1, gid); err != nil {
			return nil, fmt.Errorf("socket.group: %w", err)
		}
	}
	if err := unix.Listen(fd, unix.SOMAXCONN); err != nil {
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	l, err := net.FileListener(f)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	if u, ok := l.(*net.UnixListener); ok {
		u.SetUnlinkOnClose(true)
	}
	return l, nil
}

// removeStaleSocket removes the socket of a killed daemon, but not that of a running one.
func removeStaleSocket(path string) error {
	info, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	if info.Mode().Type() != fs.ModeSocket {
		return fmt.Errorf("listen: %s exists and is not a socket", path)
	}
	conn, err := net.DialTimeout("unix", path, time.Second)
	if err == nil {
		_ = conn.Close()
		return fmt.Errorf("listen: another process serves %s", path)
	}
	return os.Remove(path)
}

// LookupBrokerUID resolves socket.broker_user. It returns root's ID if the default user does not exist, as in a container
// whose broker has the daemon's user.
func LookupBrokerUID(s config.Socket) (uint32, error) {
	uid, err := lookupUserID(s.BrokerUser)
	if err != nil && s.BrokerUser != config.Default().Socket.BrokerUser {
		return 0, fmt.Errorf("socket.broker_user: %w", err)
	}
	return uid, nil
}

func lookupUserID(name string) (uint32, error) {
	if id, err := strconv.ParseUint(name, 10, 32); err == nil {
		return uint32(id), nil
	}
	u, err := user.Lookup(name)
	if err != nil {
		return 0, err
	}
	id, err := strconv.ParseUint(u.Uid, 10, 32)
	return uint32(id), err
}

// LookupGroupID resolves a group name or number.
func LookupGroupID(name string) (uint32, error) {
	if id, err := strconv.ParseUint(name, 10, 32); err == nil {
		return uint32(id), nil
	}
	g, err := user.LookupGroup(name)
	if err != nil {
		return 0, err
	}
	id, err := strconv.ParseUint(g.Gid, 10, 32)
	return uint32(id), err
}
