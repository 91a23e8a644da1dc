package relay

import (
	"errors"
	"log/slog"
	"net"
	"sync"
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
	isAborted := false
	_, _, err := r.links.attach(1, func() { isAborted = true })
	require.NoError(t, err)
	another := &link{leader: 1}
	r.links.byLeader[1] = another
	r.links.fail(&link{leader: 2}, errors.New("another leader"))
	require.False(t, isAborted, "another link's failure closed the connection")
	r.links.fail(another, errors.New("timeout"))
	require.True(t, isAborted)
	r.links.fail(another, net.ErrClosed)
	require.EqualError(t, another.err, "timeout", "the closed connection must not mask the cause")
}

// Back-to-back metadata updates, as after a daemon stall, must not lose the last one. This test cannot use synctest,
// because run has to block on a mutex.
func TestLatestMetadataWins(t *testing.T) {
	r := &Relay{port: "1", opts: Options{BrokerID: 2, Network: TCP{}, Logger: slog.New(slog.DiscardHandler)}}
	r.links = newLinkSet(r)
	var running sync.WaitGroup
	running.Go(func() { r.links.run(t.Context()) })
	t.Cleanup(running.Wait)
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
