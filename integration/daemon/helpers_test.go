//go:build integration

// Package daemon_test tests the walbridge binary as a service: configuration, systemd integration, access control,
// the gRPC API, diagnostics and monitoring.
package daemon_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/internal/sleep"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

const (
	clusterID = "cluster"
	brokerID  = 1
)

// newDaemon configures a daemon with three file buckets and the additional YAML, but does not start it.
func newDaemon(t *testing.T, yaml string, env ...string) *daemon.Daemon {
	t.Helper()
	d, err := daemon.New(t.Context(), daemon.Config{
		Dir: socketdir.New(t), ClusterID: clusterID, BrokerID: brokerID, YAML: yaml, Env: env,
	})
	require.NoError(t, err)
	t.Cleanup(d.Close)
	return d
}

func startDaemon(t *testing.T, yaml string, env ...string) *daemon.Daemon {
	t.Helper()
	d := newDaemon(t, yaml, env...)
	require.NoError(t, d.Start(t.Context()))
	return d
}

func stopDaemon(t *testing.T, d *daemon.Daemon) {
	t.Helper()
	require.NoError(t, d.Stop(fixture.Deadline(t, time.Minute)))
}

// editConfig replaces text in the daemon's configuration file.
func editConfig(t *testing.T, d *daemon.Daemon, old, replacement string) {
	t.Helper()
	config := fixture.ReadFile(t, d.ConfigFile())
	require.Contains(t, config, old)
	writeFile(t, d.ConfigFile(), strings.ReplaceAll(config, old, replacement))
}

// reload sends SIGHUP and waits for the log messages.
func reload(t *testing.T, d *daemon.Daemon, want ...string) {
	t.Helper()
	require.NoError(t, syscall.Kill(d.PID(), syscall.SIGHUP))
	awaitLog(t, d, want...)
}

func awaitLog(t *testing.T, d *daemon.Daemon, want ...string) {
	t.Helper()
	fixture.Eventually(t, "the daemon logs the message", func(context.Context) error {
		require.NoError(t, d.ExitErr())
		return checkContains(fixture.ReadFile(t, d.LogFile()), want...)
	})
}

// command is the argument list of a walbridge invocation.
type command []string

func statusCommand(target string) command {
	return command{"status", "--target", target, "--timeout", "30s"}
}

func doctorCommand(d *daemon.Daemon) command {
	return command{"doctor", "--verbose", "--config", d.ConfigFile()}
}

func serveCommand(d *daemon.Daemon) command { return command{"serve", "--config", d.ConfigFile()} }

func (c command) with(args ...string) command { return slices.Concat(c, args) }

func (c command) run(t *testing.T) (exitCode int, output string) {
	t.Helper()
	cmd := fixture.Walbridge(t, c...)
	out, err := cmd.CombinedOutput()
	require.NotNil(t, cmd.ProcessState, "%v", err)
	return cmd.ProcessState.ExitCode(), string(out)
}

// expect runs the command once, checks its exit code and output, and returns the output.
func (c command) expect(t *testing.T, exitCode int, want ...string) string {
	t.Helper()
	code, output := c.run(t)
	require.Equal(t, exitCode, code, "exit code of %v:\n%s", c, output)
	require.NoError(t, checkContains(output, want...), c)
	return output
}

// await polls the command until it has the exit code and output, and returns the output.
func (c command) await(t *testing.T, exitCode int, want ...string) string {
	t.Helper()
	return fixture.AwaitOutput(t, c, exitCode, want...)
}

func checkContains(text string, want ...string) error {
	for _, w := range want {
		if !strings.Contains(text, w) {
			return fmt.Errorf("%q not found in:\n%s", w, text)
		}
	}
	return nil
}

func newUpload(size int) daemon.UploadRequest {
	return daemon.NewUpload(make([]byte, size))
}

func mustUpload(t *testing.T, d *daemon.Daemon, r daemon.UploadRequest) *walbridgev1.CopyLogSegmentDataResponse {
	t.Helper()
	response, err := r.Do(t.Context(), d.Client())
	require.NoError(t, err)
	return response
}

// startUploads uploads continuously until the test ends, ignoring errors. It returns once the writer pools are warm.
func startUploads(t *testing.T, d *daemon.Daemon) {
	t.Helper()
	var uploaded atomic.Int64
	var group sync.WaitGroup
	t.Cleanup(group.Wait)
	group.Go(func() {
		for sleep.For(t.Context(), time.Millisecond) == nil {
			if _, err := newUpload(1000).Do(t.Context(), d.Client()); err == nil {
				uploaded.Add(1)
			}
		}
	})
	require.Eventually(t, func() bool { return uploaded.Load() >= 50 }, time.Minute, 10*time.Millisecond)
}

// loseBucket renames a bucket's directory. RemoveAll would race with the daemon, which creates subdirectories.
func loseBucket(t *testing.T, d *daemon.Daemon, zone string) {
	t.Helper()
	require.NoError(t, os.Rename(d.ZoneDir(zone), d.ZoneDir(zone)+".lost"))
}

func daemonBinary(t *testing.T) string {
	t.Helper()
	path, err := artifact.Daemon()
	require.NoError(t, err)
	return path
}

func freeAddress(t *testing.T) string {
	t.Helper()
	address, err := process.FreeAddress()
	require.NoError(t, err)
	return address
}

// writeFile writes a file and returns its path.
func writeFile[T string | []byte](t *testing.T, path string, content T) string {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func unixTransport(socket string) *http.Transport {
	return &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}
}

func httpStatus(t *testing.T, client *http.Client, url string) int {
	t.Helper()
	response, err := client.Get(url)
	require.NoError(t, err)
	require.NoError(t, response.Body.Close())
	return response.StatusCode
}
