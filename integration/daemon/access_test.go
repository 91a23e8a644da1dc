//go:build integration

package daemon_test

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
)

// nobody is the uid and gid of an unprivileged user.
const nobody = 65534

func TestSocketLifecycle(t *testing.T) {
	t.Parallel()
	group := os.Getgid()
	if os.Getuid() == 0 {
		group = nobody
	}
	d := startDaemon(t, fmt.Sprintf("socket: {mode: \"0620\", group: %d}\n", group))
	require.Equal(t, fmt.Sprint("620 ", group), fixture.Run(t, "stat", "--printf=%a %g", d.Socket()))
	serveCommand(d).expect(t, 1, "another process serves")
	stopDaemon(t, d)
	require.NoFileExists(t, d.Socket())
}

func TestPeerCredentials(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("requires root to connect as another user")
	}
	// The repository may not be readable by other users.
	binary := filepath.Join(socketdir.New(t), "walbridge")
	fixture.Run(t, "install", "--mode=755", daemonBinary(t), binary)
	d := startDaemon(t, fmt.Sprintf("socket: {mode: \"0660\", group: %d, allow_users: [4711]}\n", nobody))
	statusAsNobody := func(exitCode int) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), binary, statusCommand(d.Target())...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		out, err := cmd.CombinedOutput()
		require.Equal(t, exitCode, cmd.ProcessState.ExitCode(), "%v: %s", err, out)
	}
	statusAsNobody(1)
	awaitLog(t, d, "connection rejected", fmt.Sprintf(`peer="uid %d"`, nobody), "reason=not_allowed")

	editConfig(t, d, "allow_users: [4711]", fmt.Sprintf("allow_groups: [%d]", nobody))
	reload(t, d, "socket.allow_groups socket.allow_users")
	statusAsNobody(0)
}

func TestProfilesAreOnlyOnAdminSocket(t *testing.T) {
	t.Parallel()
	address := freeAddress(t)
	d := startDaemon(t, "metrics_listen: "+address)
	admin := &http.Client{Transport: unixTransport(d.AdminSocket())}
	require.Equal(t, "600", fixture.Run(t, "stat", "--printf=%a", d.AdminSocket()))
	require.Equal(t, http.StatusOK, httpStatus(t, admin, "http://admin/debug/pprof/goroutine?debug=1"))
	require.Equal(t, http.StatusOK, httpStatus(t, admin, "http://admin/metrics"))
	require.Equal(t, http.StatusOK, httpStatus(t, http.DefaultClient, "http://"+address+"/metrics"))
	require.Equal(t, http.StatusNotFound, httpStatus(t, http.DefaultClient, "http://"+address+"/debug/pprof/"))
}

// The daemon authorizes its clients by their peer credentials, which a TCP socket does not have.
func TestInheritedTCPSocketIsRejected(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	socket, err := l.(*net.TCPListener).File()
	require.NoError(t, err)
	defer socket.Close()
	cmd := exec.CommandContext(fixture.Deadline(t, time.Minute), "sh", "-c", `LISTEN_PID=$$ LISTEN_FDS=1 exec "$@"`, "sh", daemonBinary(t))
	cmd.Args, cmd.ExtraFiles = append(cmd.Args, serveCommand(newDaemon(t, ""))...), []*os.File{socket}
	out, _ := cmd.CombinedOutput()
	require.Equal(t, 2, cmd.ProcessState.ExitCode(), "%s", out)
	require.Contains(t, string(out), "set ListenStream= in walbridge.socket to the path of a Unix socket")
}
