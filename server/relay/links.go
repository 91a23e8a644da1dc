package relay

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// protocolVersion is the highest supported version of the protocol between daemons.
const protocolVersion = 1

// maxCooldown is the agent's longest cooldown. An older link error cannot be the cause of a current fallback.
const maxCooldown = time.Minute

// linkSet uses heartbeats to track which leaders are reachable through their daemons.
type linkSet struct {
	relay *Relay
	// change is closed and replaced whenever the reachable leaders may have changed.
	mu       sync.Mutex
	change   chan struct{}
	byLeader map[int32]*link
	// fetchers maps the functions that disconnect fetchers to their leaders. A link failure calls them to trigger the
	// fallback.
	fetchers map[*context.CancelFunc]int32
}

// link is the state of the connection to one leader's daemon. It is guarded by linkSet.mu.
type link struct {
	leader int32
	// host is the leader's advertised host.
	host   string
	cancel context.CancelFunc
	// address is the IP address and port of the heartbeat connection. Fetchers reuse it instead of waiting for DNS.
	address string
	// err is nil while the link is usable. After a failure, it stays set at least until retryAt.
	err     error
	retryAt time.Time
	// lastErr is the most recent non-nil value of err.
	lastErr   error
	lastErrAt time.Time
	// routes is replaced, never modified, when the leader sends new routes.
	routes *walbridgev1.Routes
}

func (l *link) setError(err error) {
	if l.err = err; err != nil {
		l.lastErr, l.lastErrAt = err, time.Now()
	}
}

func newLinkSet(r *Relay) *linkSet {
	return &linkSet{
		relay: r, change: make(chan struct{}), byLeader: map[int32]*link{},
		fetchers: map[*context.CancelFunc]int32{},
	}
}

// notify wakes all goroutines that wait for a change.
func (s *linkSet) notify() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.notifyLocked()
}

func (s *linkSet) notifyLocked() {
	close(s.change)
	s.change = make(chan struct{})
}

// leaders returns the routes of each reachable leader, and a channel that is closed when they may have changed.
func (s *linkSet) leaders() (map[int32]*walbridgev1.Routes, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	routes := map[int32]*walbridgev1.Routes{}
	if !s.relay.stopping.Load() {
		for id, l := range s.byLeader {
			if l.err == nil {
				routes[id] = l.routes
			}
		}
	}
	return routes, s.change
}

// check returns the reason why fetches from the leader must be direct, or nil.
func (s *linkSet) check(leader int32) error {
	if err := s.relay.metadata.Load().checkLeader(leader); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.byLeader[leader]; l != nil {
		return l.err
	}
	return errNotConnected
}

// fallback describes the agent's active cooldown for a leader, or returns "". The agent sees only a closed connection
// when the link between the daemons fails, so a recent link error is appended.
func (s *linkSet) fallback(leader int32) string {
	cause := s.relay.metadata.Load().fallback(leader)
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.byLeader[leader]; cause != "" && l != nil && time.Since(l.lastErrAt) < maxCooldown {
		return fmt.Sprintf("%s; peer error %v ago: %v", cause, time.Since(l.lastErrAt).Round(time.Second), l.lastErr)
	}
	return cause
}

// run maintains a link to every relayable leader until ctx is done.
func (s *linkSet) run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		s.mu.Lock()
		// Load under the lock, so that any later update closes the channel read below.
		md := s.relay.metadata.Load()
		for id, l := range s.byLeader {
			if md.checkLeader(id) != nil || md.host(id) != l.host {
				l.cancel()
				delete(s.byLeader, id)
				s.notifyLocked()
			}
		}
		if md != nil {
			for id := range md.brokers {
				if s.byLeader[id] == nil && md.checkLeader(id) == nil {
					linkCtx, cancel := context.WithCancel(ctx)
					l := &link{
						leader: id, host: md.host(id), cancel: cancel, err: errNotConnected, routes: &walbridgev1.Routes{},
					}
					s.byLeader[id] = l
					wg.Go(func() { s.monitor(linkCtx, l) })
				}
			}
		}
		change := s.change
		s.mu.Unlock()
		select {
		case <-change:
		case <-ctx.Done():
			return
		}
	}
}

// monitor sends heartbeats and reconnects after failures until ctx is done.
func (s *linkSet) monitor(ctx context.Context, l *link) {
	for ctx.Err() == nil {
		err := s.sendHeartbeats(ctx, l)
		if ctx.Err() != nil {
			return
		}
		s.fail(l, err)
		select {
		case <-time.After(retryDelay):
		case <-ctx.Done():
		}
	}
}

// peerRejectedError reports that the leader's daemon is reachable but currently rejects fetches.
type peerRejectedError struct{ reason string }

func (e *peerRejectedError) Error() string { return "rejected by peer: " + e.reason }

// rejectionIn returns the error in an Ack, with the peer's reason.
func rejectionIn(ack *relayv1.Ack) error {
	return health.Parse(ack.GetReason(), health.PeerRejected).Wrap(&peerRejectedError{ack.GetError()})
}

// sendHeartbeats connects to the leader's daemon and exchanges heartbeats until one fails.
func (s *linkSet) sendHeartbeats(ctx context.Context, l *link) error {
	c, err := s.relay.dialPeer(ctx, l.leader, net.JoinHostPort(l.host, s.relay.port), true)
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	s.mu.Lock()
	l.address = c.RemoteAddr().String()
	s.mu.Unlock()
	for timer := (heartbeatTimer{activity: &s.relay.activity}); ; {
		_ = c.SetDeadline(time.Now().Add(heartbeatTimeout))
		heartbeat := &relayv1.Heartbeat{Fallback: wire.Truncate(s.relay.metadata.Load().fallback(l.leader))}
		if err := c.Send(wire.KindHeartbeat, heartbeat); err != nil {
			return err
		}
		var ack relayv1.Ack
		if err := c.Expect(wire.KindAck, &ack); err != nil {
			return err
		}
		if ack.GetRoutes() != nil {
			s.mu.Lock()
			l.routes = ack.GetRoutes()
			s.notifyLocked()
			s.mu.Unlock()
		}
		if ack.GetError() != "" {
			s.update(l, rejectionIn(&ack))
		} else {
			s.update(l, nil)
		}
		select {
		case <-time.After(timer.next(time.Now())):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// update records the result of a heartbeat. Successes before retryAt are ignored.
func (s *linkSet) update(l *link, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && time.Now().Before(l.retryAt) {
		return
	}
	before := l.err
	l.setError(err)
	if (before == nil) != (err == nil) {
		s.log(l)
		s.notifyLocked()
	}
}

// fail marks the link as down for at least retryDelay and closes its fetcher connections.
func (s *linkSet) fail(l *link, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := l.err
	if before == nil || !time.Now().Before(l.retryAt) { // Keep the root cause: closing the connections raises more errors.
		l.setError(err)
	}
	if rejected := (*peerRejectedError)(nil); errors.As(err, &rejected) || errors.Is(before, errNotConnected) {
		return // The link was not established.
	}
	for abort, leader := range s.fetchers {
		if leader == l.leader {
			(*abort)()
		}
	}
	if before == nil {
		l.retryAt = time.Now().Add(retryDelay)
		s.log(l)
		s.notifyLocked()
	}
}

func (s *linkSet) log(l *link) {
	if l.err == nil {
		s.relay.opts.Logger.Info("relay: peer link is up", "leader", l.leader)
		return
	}
	s.relay.opts.Logger.Warn("relay: peer link is down; falling back to direct fetches",
		"leader", l.leader, "err", l.err)
}

// attach registers a fetcher with a usable link, and returns the address of the leader's daemon. A link failure calls
// abort. Calling release with an error fails the link.
func (s *linkSet) attach(leader int32, abort context.CancelFunc) (address string, release func(error), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.byLeader[leader]
	switch {
	case l == nil:
		return "", nil, errNotConnected
	case l.err != nil:
		return "", nil, l.err
	}
	s.fetchers[&abort] = leader
	return l.address, func(err error) {
		s.mu.Lock()
		delete(s.fetchers, &abort)
		s.mu.Unlock()
		if err != nil {
			s.fail(l, err)
		}
	}, nil
}
