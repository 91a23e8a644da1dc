//go:build integration

package daemon_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/file"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
)

const watchdogTimeout = 900 * time.Millisecond

// notifySocket is systemd's end of sd_notify(3).
type notifySocket struct{ conn net.PacketConn }

func newNotifySocket(t *testing.T) notifySocket {
	t.Helper()
	conn, err := net.ListenPacket("unixgram", filepath.Join(socketdir.New(t), "notify"))
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return notifySocket{conn}
}

func (n notifySocket) env() []string {
	return []string{
		"NOTIFY_SOCKET=" + n.conn.LocalAddr().String(), fmt.Sprint("WATCHDOG_USEC=", watchdogTimeout.Microseconds()),
	}
}

// receive discards messages until one has the prefix, and reports whether it arrived within the timeout.
func (n notifySocket) receive(t *testing.T, prefix string, timeout time.Duration) bool {
	t.Helper()
	require.NoError(t, n.conn.SetReadDeadline(time.Now().Add(timeout)))
	buffer := make([]byte, 4096)
	for {
		length, _, err := n.conn.ReadFrom(buffer)
		if err != nil {
			require.ErrorIs(t, err, os.ErrDeadlineExceeded)
			return false
		}
		if strings.HasPrefix(string(buffer[:length]), prefix) {
			return true
		}
	}
}

func (n notifySocket) expect(t *testing.T, prefixes ...string) {
	t.Helper()
	for _, prefix := range prefixes {
		require.True(t, n.receive(t, prefix, time.Minute), "no %q notification", prefix)
	}
}

// discard drains the socket in the background, because a full queue blocks the sender.
func (n notifySocket) discard(t *testing.T) {
	require.NoError(t, n.conn.SetReadDeadline(time.Time{}))
	go func() { _, _ = io.Copy(io.Discard, n.conn.(io.Reader)) }()
}

func TestNotifySocket(t *testing.T) {
	t.Parallel()
	systemd := newNotifySocket(t)
	d := startDaemon(t, "", systemd.env()...)
	systemd.expect(t, "READY=1", "WATCHDOG=1", "WATCHDOG=1")
	reload(t, d)
	systemd.expect(t, "RELOADING=1\nMONOTONIC_USEC=", "READY=1")
	stopDaemon(t, d)
	systemd.expect(t, "STOPPING=1")
}

// The daemon notifies systemd before its buckets are reachable, so that it never delays the broker's start.
func TestStartWithoutQuorum(t *testing.T) {
	t.Parallel()
	systemd := newNotifySocket(t)
	d := newDaemon(t, "", systemd.env()...)
	loseBucket(t, d, "zone-a")
	loseBucket(t, d, "zone-b")
	require.NoError(t, d.Launch())
	systemd.expect(t, "READY=1")
	systemd.discard(t)
	awaitLog(t, d, "waiting for a quorum of buckets")
	statusCommand(d.Target()).expect(t, 1, "waiting for", "a quorum of buckets", "no such file or directory")
	doctorCommand(d).expect(t, 1, "problem  zone zone-a", "problem  zone zone-b", "no such file or directory")

	require.NoError(t, file.Init(d.ZoneDir("zone-b")))
	awaitLog(t, d, "msg=serving")
}

// The broker starts after the daemon is ready, so that must not depend on its agent.
func TestStartWithoutIdentity(t *testing.T) {
	t.Parallel()
	systemd := newNotifySocket(t)
	d := newDaemon(t, "", systemd.env()...)
	editConfig(t, d, "cluster_id: \"cluster\"\nbroker_id: 1\n", "")
	require.NoError(t, d.Launch())
	systemd.expect(t, "READY=1", "WATCHDOG=1", "WATCHDOG=1")
	systemd.discard(t)
	statusCommand(d.Target()).expect(t, 1, "no agent is connected", "-javaagent")
	doctorCommand(d).expect(t, 1, "problem  status: no agent is connected", "zone-a: works")
	stopDaemon(t, d)
}

// While a frame writer is stuck, watchdog pings stop and the liveness probe fails. To block the writers, the test
// fills the pipe behind stderr and then removes a bucket, which they log.
func TestWatchdog(t *testing.T) {
	t.Parallel()
	fifo := filepath.Join(t.TempDir(), "stderr")
	require.NoError(t, syscall.Mkfifo(fifo, 0o600))
	stderr, err := os.OpenFile(fifo, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	require.NoError(t, err)
	defer stderr.Close()
	systemd, address := newNotifySocket(t), freeAddress(t)
	liveness := "http://" + address + "/livez"
	const yaml = "timeouts: {write: 500ms, copy: 1s}\ncombine: {max_frames_per_object: 1}\npool: {min_depth: 20}\nmetrics_listen: "
	d := newDaemon(t, yaml+address, systemd.env()...)
	require.NoError(t, d.Launch("sh", "-c", `exec "$@" 2>"$0"`, fifo))
	systemd.expect(t, "READY=1", "WATCHDOG=1", "WATCHDOG=1", "WATCHDOG=1") // Idle writers are not stuck.
	require.Equal(t, http.StatusOK, httpStatus(t, http.DefaultClient, liveness))

	startUploads(t, d)
	fillPipe(t, fifo)
	loseBucket(t, d, "zone-c")
	for start := time.Now(); systemd.receive(t, "WATCHDOG=1", 5*watchdogTimeout); {
		require.Less(t, time.Since(start), time.Minute, "watchdog pings continue although the writers are stuck")
	}
	require.NoError(t, d.ExitErr())
	require.Equal(t, http.StatusServiceUnavailable, httpStatus(t, http.DefaultClient, liveness))

	log := make(chan string, 1)
	go func() {
		content, _ := io.ReadAll(stderr)
		log <- strings.ReplaceAll(string(content), "\x00", "")
	}()
	systemd.expect(t, "WATCHDOG=1")
	systemd.discard(t)
	stopDaemon(t, d)
	require.NoError(t, checkContains(<-log, "bucket is down", "writer stuck; withholding systemd watchdog pings"))
}

func fillPipe(t *testing.T, path string) {
	t.Helper()
	fd, err := syscall.Open(path, syscall.O_WRONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	require.NoError(t, err)
	for err == nil || errors.Is(err, syscall.EINTR) {
		_, err = syscall.Write(fd, []byte{0})
	}
	require.ErrorIs(t, err, syscall.EAGAIN)
	require.NoError(t, syscall.Close(fd))
}

// systemd's watchdog sends SIGABRT. By default Go then exits with code 2, which the unit treats as a configuration
// error and does not restart.
func TestWatchdogAbortAllowsRestart(t *testing.T) {
	t.Parallel()
	d := startDaemon(t, "")
	require.NoError(t, syscall.Kill(d.PID(), syscall.SIGABRT))
	require.Eventually(t, func() bool { return d.ExitErr() != nil }, time.Minute, 10*time.Millisecond)
	require.ErrorContains(t, d.ExitErr(), "signal: aborted")
}

func TestUnitFiles(t *testing.T) {
	t.Parallel()
	fixture.RequireTools(t, "systemd-analyze")
	dir := t.TempDir()
	copyUnit := func(name string) string {
		unit := fixture.ReadFile(t, fixture.RepoPath(t, "deploy/systemd/"+name))
		path := writeFile(t, filepath.Join(dir, name), strings.ReplaceAll(unit, "/usr/bin/walbridge", daemonBinary(t)))
		require.NoError(t, os.Chmod(path, 0o644))
		return path
	}
	service, socket := copyUnit("walbridge.service"), copyUnit("walbridge.socket")
	// Without --recursive-errors=no, it also warns about the host's own units.
	require.Empty(t, fixture.Run(t, "systemd-analyze", "verify", "--man=no", "--recursive-errors=no", service, socket))
	// The threshold is in tenths: the exposure score must not exceed 2.0.
	fixture.Run(t, "systemd-analyze", "security", "--offline=true", "--threshold=20", "--no-pager", service)
}
