package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/walbridge/walbridge/server/daemon"
)

// daemonArg runs this program as a daemon with discarding buckets. The next argument is daemonSettings as JSON.
const daemonArg = "daemon"

// daemonSettings configures that daemon. Create and Append are bucket latencies; Lags enables lag reports.
type daemonSettings struct {
	Cluster                string
	Create, Append, Linger time.Duration
	Lags                   bool
}

// child is a process that prints one line when it is ready, and exits when its stdin is closed.
type child struct {
	cmd   *exec.Cmd
	stdin io.Closer
	// ready is the first line of output, and stdout scans the rest.
	ready  string
	stdout *bufio.Scanner
}

func startChild(ctx context.Context, path string, args ...string) (*child, error) {
	c := &child{cmd: exec.CommandContext(ctx, path, args...)}
	c.cmd.Stderr = os.Stderr
	stdin, err := c.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := c.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := c.cmd.Start(); err != nil {
		return nil, err
	}
	c.stdin, c.stdout = stdin, bufio.NewScanner(stdout)
	if !c.stdout.Scan() {
		return nil, errors.Join(fmt.Errorf("%s %s did not start", path, args[0]), c.stop())
	}
	c.ready = c.stdout.Text()
	return c, nil
}

func (c *child) stop() error { return errors.Join(c.stdin.Close(), c.cmd.Wait()) }

// daemonProcess is a daemon that shares neither memory nor the Go scheduler with its client.
type daemonProcess struct {
	*endpoint
	process *child
}

func startDaemon(ctx context.Context, settings daemonSettings) (*daemonProcess, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	arg, err := json.Marshal(settings)
	if err != nil {
		return nil, err
	}
	process, err := startChild(ctx, self, daemonArg, string(arg))
	if err != nil {
		return nil, err
	}
	s, err := dialEndpoint(process.ready)
	if err != nil {
		return nil, errors.Join(err, process.stop())
	}
	return &daemonProcess{endpoint: s, process: process}, nil
}

func (d *daemonProcess) stop() error { return errors.Join(d.conn.Close(), d.process.stop()) }

// daemonMain prints its socket path when it is ready, and serves until stdin is closed.
func daemonMain(arg string) error {
	var settings daemonSettings
	if err := json.Unmarshal([]byte(arg), &settings); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "walbridge-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "sock")
	l, err := net.Listen("unix", path)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	zones := newDiscardBuckets(settings.Create, settings.Append)
	if settings.Lags {
		printLags(zones, os.Stdout)
	}
	return daemon.Run(ctx, l, daemonOptions(settings.Cluster, zones, settings.Linger, func() { fmt.Println(path) }))
}
