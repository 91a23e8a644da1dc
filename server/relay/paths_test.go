package relay

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"testing"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// A connection that stays open while the relay is disabled and re-enabled is closed when the new link fails.
func TestFetchersOutliveAPath(t *testing.T) {
	r := &Relay{opts: Options{Logger: slog.New(slog.DiscardHandler)}}
	r.paths = newPaths(r)
	r.paths.known[1] = &path{leader: 1}
	fetcher, broker := net.Pipe()
	defer broker.Close()
	if _, err := r.paths.use(1, fetcher); err != nil {
		t.Fatal(err)
	}
	another := &path{leader: 1}
	r.paths.known[1] = another
	r.paths.failed(&path{leader: 2}, errors.New("another leader"))
	_ = broker.SetReadDeadline(time.Now().Add(time.Millisecond))
	if _, err := broker.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the fetcher's connection ended: %v", err)
	}
	_ = broker.SetReadDeadline(time.Time{})
	r.paths.failed(another, errors.New("it hangs"))
	if _, err := broker.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("%v, want io.EOF", err)
	}
}

// Back-to-back metadata updates, as after a daemon stall, must not lose the last one. This test cannot use synctest,
// because run has to block on a mutex.
func TestTheLastViewCounts(t *testing.T) {
	r := &Relay{port: "1", opts: Options{BrokerID: 2, Silence: time.Second, Logger: slog.New(slog.DiscardHandler)}}
	r.paths = newPaths(r)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.paths.run(ctx)
	}()
	defer func() { <-done }()
	defer cancel()
	say := func(enabled bool) {
		v := newView(&walbridgev1.SessionRequest{BrokerId: 2, Enabled: enabled, Brokers: []*walbridgev1.BrokerEndpoint{
			{BrokerId: 1, Host: "127.0.0.1", Rack: "a"}, {BrokerId: 2, Host: "127.0.0.1", Rack: "b"},
		}}, false)
		r.view.Store(v)
	}
	for range 10 {
		r.paths.mu.Lock()
		say(false)
		r.paths.notify()
		time.Sleep(time.Millisecond) // Enough for run to wake and to wait for the lock.
		say(true)
		r.paths.notify()
		r.paths.mu.Unlock()
		for deadline := time.Now().Add(5 * time.Second); ; time.Sleep(time.Millisecond) {
			r.paths.mu.Lock()
			_, known := r.paths.known[1]
			r.paths.mu.Unlock()
			if known {
				break
			}
			if time.Now().After(deadline) {
				t.Fatal("the leader is not watched although the agent wants it")
			}
		}
	}
}
