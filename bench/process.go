package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/daemon"
)

// servers run in a child process, so that they share neither memory nor the Go scheduler with their clients.
// `bench NAME ARG` prints the server's address when it is ready, and serves until stdin is closed.
var servers = map[string]func(t *trial, arg string) (address string){
	"daemon": serveDaemon, "gcs-server": serveGCS, "listing-server": serveListings,
}

// serve is the main function of a child process.
func serve(name, arg string) error {
	_, err := runTrial(context.Background(), func(t *trial) error {
		fmt.Println(servers[name](t, arg))
		_, _ = io.Copy(io.Discard, os.Stdin)
		return nil
	})
	return err
}

// child is one of the servers.
type child struct {
	pid     int
	address string
	// stdout scans the output after the address.
	stdout *bufio.Scanner
}

func startChild(t *trial, name, arg string) child {
	self, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.CommandContext(t.ctx, self, name, arg)
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	require.NoError(t, err)
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.cleanup(func() error { return errors.Join(stdin.Close(), cmd.Wait()) })
	lines := bufio.NewScanner(stdout)
	require.True(t, lines.Scan(), "%s did not start", name)
	return child{pid: cmd.Process.Pid, address: lines.Text(), stdout: lines}
}

// daemonSettings configures a daemon with discarding buckets. Create and Append are bucket latencies; Lags enables lag
// reports.
type daemonSettings struct {
	Cluster                string
	Create, Append, Linger time.Duration
	Lags                   bool
}

func startDaemonProcess(t *trial, settings daemonSettings) child {
	arg, err := json.Marshal(settings)
	require.NoError(t, err)
	return startChild(t, "daemon", string(arg))
}

func serveDaemon(t *trial, arg string) (socket string) {
	daemon.TuneGC()
	var settings daemonSettings
	require.NoError(t, json.Unmarshal([]byte(arg), &settings))
	zones := newDiscardBuckets(settings.Create, settings.Append)
	if settings.Lags {
		printLags(zones, os.Stdout)
	}
	return startDaemon(t, settings.Cluster, zones, settings.Linger)
}
