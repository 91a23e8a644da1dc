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

	"github.com/stretchr/testify/require"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// A connection that stays open while the relay is disabled and re-enabled is closed when the new link fails.
func TestFetcherOutlivesLink(t *testing.T) {
	r := &Relay{opts: Options{Logger: slog.New(slog.DiscardHandler)}}
	r.links = newLinkSet(r)
	r.links.byLeader[1] = &link{leader: 1}
	fetcher, broker := net.Pipe()
	defer broker.Close()
	if _, _, err := r.links.attach(1, func() { _ = fetcher.Close() }); err != nil {
		t.Fatal(err)
	}
	another := &link{leader: 1}
	r.links.byLeader[1] = another
	r.links.fail(&link{leader: 2}, errors.New("another leader"))
	_ = broker.SetReadDeadline(time.Now().Add(time.Millisecond))
	if _, err := broker.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("another link's failure closed the connection: %v", err)
	}
	_ = broker.SetReadDeadline(time.Time{})
	r.links.fail(another, errors.New("timeout"))
	if _, err := broker.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("%v, want io.EOF", err)
	}
	r.links.fail(another, net.ErrClosed)
	require.EqualError(t, another.err, "timeout", "the closed connection must not mask the cause")
}

// Back-to-back metadata updates, as after a daemon stall, must not lose the last one. This test cannot use synctest,
// because run has to block on a mutex.
func TestLatestMetadataWins(t *testing.T) {
	r := &Relay{port: "1", opts: Options{BrokerID: 2, Network: TCP{}, Logger: slog.New(slog.DiscardHandler)}}
	r.links = newLinkSet(r)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.links.run(ctx)
	}()
	defer func() { <-done }()
	defer cancel()
	setEnabled := func(enabled bool) {
		brokers := []*walbridgev1.BrokerEndpoint{
			{BrokerId: 1, Host: "127.0.0.1", Rack: "a"}, {BrokerId: 2, Host: "127.0.0.1", Rack: "b"},
		}
		md := newClusterMetadata(&walbridgev1.SessionRequest{
			BrokerId: 2, Enabled: enabled, Brokers: brokers, SecurityProtocol: "PLAINTEXT",
		}, nil)
		r.metadata.Store(md)
	}
	for range 10 {
		r.links.mu.Lock()
		setEnabled(false)
		r.links.notifyLocked()
		time.Sleep(time.Millisecond) // Enough for run to wake and to wait for the lock.
		setEnabled(true)
		r.links.notifyLocked()
		r.links.mu.Unlock()
		require.Eventually(t, func() bool {
			r.links.mu.Lock()
			defer r.links.mu.Unlock()
			return r.links.byLeader[1] != nil
		}, time.Minute, time.Millisecond, "no link to the leader after the relay was enabled")
	}
}
