// Package daemonclient connects the CLI to a daemon's gRPC service.
package daemonclient

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"strings"
	"syscall"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/server/config"
)

// ErrNotRunning means that no process listens on the daemon's socket.
var ErrNotRunning = errors.New("the daemon is not running")

// Target is the daemon's socket, as unix:///path.
type Target string

// Dial returns a client that connects on its first RPC. It fails only if the target is invalid.
func (t Target) Dial() (*grpc.ClientConn, error) {
	path := t.path()
	if !strings.HasPrefix(string(t), "unix:") || strings.Trim(path, "/") == "" {
		return nil, fmt.Errorf("--target %q: must be unix:///path", t)
	}
	if len(path) > config.MaxSocketPath {
		return nil, fmt.Errorf("--target %q: must be shorter: a socket's path has at most %d bytes, this one has %d",
			t, config.MaxSocketPath, len(path))
	}
	conn, err := grpc.NewClient(string(t), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, fmt.Errorf("--target %q: %w", t, err)
	}
	return conn, nil
}

// path returns the socket's path. Like gRPC, it accepts both unix:path and unix:///path.
func (t Target) path() string {
	withoutScheme := strings.TrimPrefix(string(t), "unix:")
	return strings.TrimPrefix(withoutScheme, "//")
}

// Explain converts the error of an RPC into a message for the operator. If the daemon is unavailable, Explain connects
// to the socket to find the cause, because gRPC's error does not wrap that of the connection.
func (t Target) Explain(err error) error {
	if status.Code(err) == codes.Unavailable {
		path := t.path()
		conn, dialErr := net.Dial("unix", path)
		switch {
		case dialErr == nil:
			_ = conn.Close()
		case errors.Is(dialErr, fs.ErrNotExist):
			return fmt.Errorf("%w: no socket at %s", ErrNotRunning, path)
		case errors.Is(dialErr, syscall.ECONNREFUSED):
			return fmt.Errorf("%w: connection refused at %s", ErrNotRunning, path)
		case errors.Is(dialErr, fs.ErrPermission):
			return fmt.Errorf("cannot connect to %s: permission denied; run as root, or as a member of the socket's group. "+
				"By default, that is the group of the user who has started the daemon", path)
		}
	}
	if status.Code(err) == codes.DeadlineExceeded {
		return fmt.Errorf("the daemon at %s does not respond; read its log, and restart it", t)
	}
	return fmt.Errorf("daemon at %s: %w", t, err)
}
