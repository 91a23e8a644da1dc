package daemoncases

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/hostile"
)

// watchdog: while lanes hang systemd and Kubernetes get no sign of life, although the process lives, and gets them again when they go
// on. What they hang in is the log: nobody reads the pipe that standard error is, and a zone is lost that they would
// tell of.
func watchdog(ctx context.Context, r *rig) error {
	log := r.path("stderr")
	if err := syscall.Mkfifo(log, 0o600); err != nil {
		return err
	}
	reader, err := os.OpenFile(log, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer reader.Close()
	systemd, err := listenForNotifications(r.path("notify"))
	if err != nil {
		return err
	}
	defer systemd.Close()
	address, err := process.FreeAddress()
	if err != nil {
		return err
	}
	settings := "timeouts: {write: 500ms, copy: 1s}\ncombine: {max_frames_per_object: 1}\npool: {min_depth: 20}\nmetrics_listen: "
	if err := r.configure(r.configuration(settings + address)); err != nil {
		return err
	}
	p, err := process.Start(process.Spec{
		Name: "walbridge", Path: "/bin/sh", Log: r.log(),
		Args: []string{"-c", `exec "$0" "$@" 2>"$STDERR"`, r.binary, "serve", "--config", r.path("w.yaml")},
		Env:  append(systemd.env(watchdogPeriod), "STDERR="+log),
	})
	if err != nil {
		return err
	}
	r.running = append(r.running, p)
	if err := systemd.await("READY=1", timeout); err != nil {
		return err
	}
	if err := fill(log); err != nil {
		return err
	}
	for range 3 { // Idle lanes do not hang.
		if err := systemd.await("WATCHDOG=1", timeout); err != nil {
			return err
		}
	}
	if _, err := get(ctx, http.DefaultClient, "http://"+address+"/livez", http.StatusOK); err != nil {
		return err
	}
	stop := copyOnAndOn(ctx, r.target())
	defer stop()
	// At once: RemoveAll would race with the daemon, which makes directories.
	if err := os.Rename(r.path("zone-c"), r.path("lost")); err != nil {
		return err
	}
	for began := time.Now(); systemd.await("WATCHDOG=1", 5*watchdogPeriod) == nil; {
		if time.Since(began) > timeout {
			return errors.New("a daemon whose lanes hang gives signs of life")
		}
	}
	if err := p.ExitErr(); err != nil {
		return err
	}
	if _, err := get(ctx, http.DefaultClient, "http://"+address+"/livez", http.StatusServiceUnavailable); err != nil {
		return err
	}
	said := make(chan string, 1)
	go func() {
		b, _ := io.ReadAll(reader)
		said <- string(b)
	}()
	if err := systemd.await("WATCHDOG=1", timeout); err != nil {
		return fmt.Errorf("the lanes go on: %w", err)
	}
	if err := p.Stop(ctx); err != nil {
		return err
	}
	return contains(strings.Trim(<-said, "\x00"), "zone is down", "lane stuck; withholding systemd watchdog pings")
}

// fill fills a pipe.
func fill(path string) error {
	fd, err := syscall.Open(path, syscall.O_WRONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer syscall.Close(fd)
	for n := 4096; n > 0; {
		switch _, err := syscall.Write(fd, make([]byte, n)); {
		case errors.Is(err, syscall.EAGAIN):
			n /= 2
		case err != nil && !errors.Is(err, syscall.EINTR):
			return err
		}
	}
	return nil
}

// copyOnAndOn sends copies until stop is called, and ignores their errors. It returns after the first 50, so that the pool is
// full of writers.
func copyOnAndOn(ctx context.Context, target string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	warm := make(chan struct{})
	var all sync.WaitGroup
	all.Go(func() {
		conn, err := grpc.NewClient(target, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return
		}
		defer conn.Close()
		for copies := 0; ctx.Err() == nil; {
			if _, err := hostile.HonestCopy(ctx, conn, "cluster", 1, make([]byte, 1000)); err == nil {
				if copies++; copies == 50 {
					close(warm)
				}
			}
		}
	})
	select {
	case <-warm:
	case <-ctx.Done():
	}
	return func() {
		cancel()
		all.Wait()
	}
}
