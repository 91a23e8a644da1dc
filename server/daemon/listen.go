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

// anyGroup stands for a group ID if the socket's group is not configured.
const anyGroup = -1

// openListener returns the gRPC socket that systemd has passed to the daemon, or else opens the configured socket.
func openListener(c *config.Config) (net.Listener, error) {
	gid := anyGroup
	if c.Socket.Group != "" {
		id, err := LookupGroupID(c.Socket.Group)
		if err != nil {
			return nil, fmt.Errorf("%w: socket.group: %w", ErrConfig, err)
		}
		gid = int(id)
	}
	inherited, err := activation.Listeners()
	if err != nil {
		return nil, fmt.Errorf("socket activation: %w", err)
	}
	if len(inherited) > 0 {
		return selectInherited(inherited, c.Socket, gid)
	}
	u, err := url.Parse(c.Listen)
	if err != nil {
		return nil, fmt.Errorf("listen: %w", err)
	}
	return listenUnix(u.Path, uint32(c.Socket.Mode), gid)
}

// selectInherited returns the only socket that systemd has passed. After an error, all the sockets are closed. An element of
// inherited is nil if its descriptor is not a listening socket.
func selectInherited(inherited []net.Listener, want config.Socket, gid int) (net.Listener, error) {
	if len(inherited) != 1 || inherited[0] == nil {
		for _, listener := range inherited {
			if listener != nil {
				_ = listener.Close()
			}
		}
		return nil, fmt.Errorf("socket activation: systemd passed %d sockets, want one listening socket", len(inherited))
	}
	listener := inherited[0]
	if err := checkInheritedSocket(listener.Addr(), want, gid); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	return listener, nil
}

// checkInheritedSocket rejects a network socket, and a socket file that contradicts the configured group or
// mode. Changing the file instead would be too late: clients connect before the daemon starts.
func checkInheritedSocket(addr net.Addr, want config.Socket, gid int) error {
	if addr.Network() != "unix" {
		return fmt.Errorf("%w: systemd passed the %s socket %s: set ListenStream= in walbridge.socket to the path of a Unix socket",
			ErrConfig, addr.Network(), addr)
	}
	if !filepath.IsAbs(addr.String()) {
		return nil // An abstract socket has no file.
	}
	var file unix.Stat_t
	if err := unix.Stat(addr.String(), &file); err != nil {
		return fmt.Errorf("socket activation: %s: %w", addr, err)
	}
	if gid != anyGroup && int(file.Gid) != gid {
		return fmt.Errorf("%w: socket.group is %s, but systemd created %s with group %d: set SocketGroup=%[2]s in walbridge.socket",
			ErrConfig, want.Group, addr, file.Gid)
	}
	mode := uint32(file.Mode) & uint32(fs.ModePerm)
	if mode != uint32(want.Mode) {
		return fmt.Errorf("%w: socket.mode is %04o, but systemd created %s with mode %04o: set SocketMode=%04[2]o in walbridge.socket",
			ErrConfig, uint32(want.Mode), addr, mode)
	}
	return nil
}

// listenUnix opens a Unix socket with the given mode and group. Unlike net.Listen followed by chmod, it sets both between
// bind and listen, before any client can connect. Closing the listener removes the socket's file.
func listenUnix(path string, mode uint32, gid int) (net.Listener, error) {
	if err := removeStaleSocket(path); err != nil {
		return nil, err
	}
	fd, err := newUnixSocket()
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	socket := os.NewFile(uintptr(fd), path)
	defer socket.Close() // The listener has its own copy of the descriptor.

	if err := unix.Bind(fd, &unix.SockaddrUnix{Name: path}); err != nil {
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	if err := setAccess(path, mode, gid); err != nil {
		return nil, errors.Join(err, os.Remove(path))
	}
	listener, err := startListening(fd, socket)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("listen on %s: %w", path, err), os.Remove(path))
	}
	return listener, nil
}

// newUnixSocket returns the descriptor of a socket that child processes do not inherit.
func newUnixSocket() (int, error) {
	// Not all platforms have SOCK_CLOEXEC. ForkLock prevents a fork between the two calls.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return 0, err
	}
	unix.CloseOnExec(fd)
	return fd, nil
}

func setAccess(path string, mode uint32, gid int) error {
	if err := os.Chmod(path, fs.FileMode(mode)); err != nil {
		return fmt.Errorf("socket.mode: %w", err)
	}
	if gid == anyGroup {
		return nil
	}
	const sameOwner = -1
	if err := os.Lchown(path, sameOwner, gid); err != nil {
		return fmt.Errorf("socket.group: %w", err)
	}
	return nil
}

// startListening accepts connections on a bound socket, whose descriptor is fd.
func startListening(fd int, socket *os.File) (net.Listener, error) {
	if err := unix.Listen(fd, unix.SOMAXCONN); err != nil {
		return nil, err
	}
	listener, err := net.FileListener(socket)
	if err != nil {
		return nil, err
	}
	if unixListener, ok := listener.(*net.UnixListener); ok {
		unixListener.SetUnlinkOnClose(true)
	}
	return listener, nil
}

// removeStaleSocket removes the socket of a killed daemon, and fails if the socket belongs to a running process.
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
	isDefault := s.BrokerUser == config.Default().Socket.BrokerUser
	if err != nil && !isDefault {
		return 0, fmt.Errorf("socket.broker_user: %w", err)
	}
	return uid, nil
}

// lookupUserID resolves a user name or number. After an error, the ID is 0.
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
