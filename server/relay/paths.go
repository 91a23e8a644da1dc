package relay

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// protocolVersion is the highest supported version of the protocol between daemons.
const protocolVersion = 1

const (
	// maxRoutesBytes bounds a heartbeat response, and matches gRPC's default limit for the message to the agent.
	maxRoutesBytes = 4 << 20
	// maxCooldown is the agent's longest cooldown. An older link error cannot be the cause of a current fallback.
	maxCooldown = time.Minute
)

// linkSet uses heartbeats to track which leaders are reachable through their daemons.
type paths struct {
	relay *Relay
	// change is closed and replaced whenever the reachable leaders may have changed.
	mu     sync.Mutex
	change chan struct{}
	known  map[int32]*path
	// fetchConns maps fetcher connections to their leaders. A link failure closes them to trigger the fallback.
	fetches map[net.Conn]int32
}

// link is the state of the connection to one leader's daemon. It is guarded by linkSet.mu.
type path struct {
	leader int32
	cancel context.CancelFunc
	// err is nil while the link is usable. After a failure, it stays set at least until retryAt.
	why    error
	direct time.Time
	// lastErr is the most recent non-nil value of err.
	lastErr   error
	lastErrAt time.Time
	// routes is replaced, never modified, when the leader sends new routes.
	routes *walbridgev1.Routes
}

func (p *path) setError(err error) {
	if p.why = err; err != nil {
		p.lastErr, p.lastErrAt = err, time.Now()
	}
}

func newPaths(r *Relay) *paths {
	return &paths{relay: r, change: make(chan struct{}), known: map[int32]*path{}, fetches: map[net.Conn]int32{}}
}

// notify wakes all goroutines that wait for a change.
func (p *paths) changed() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.notify()
}

func (p *paths) notify() {
	close(p.change)
	p.change = make(chan struct{})
}

// leaders returns the routes of each reachable leader, and a channel that is closed when they may have changed.
func (p *paths) leaders() (map[int32]*walbridgev1.Routes, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	routes := map[int32]*walbridgev1.Routes{}
	if !p.relay.stopping.Load() {
		for id, path := range p.known {
			if path.why == nil {
				routes[id] = path.routes
			}
		}
	}
	return routes, p.change
}

// check returns the reason why fetches from the leader must be direct, or nil.
func (p *paths) why(leader int32) error {
	if err := p.relay.view.Load().relayable(leader); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if path := p.known[leader]; path != nil {
		return path.why
	}
	return errUnplugged
}

// fallback describes the agent's active cooldown for a leader, or returns "". The agent sees only a closed connection when
// the link between the daemons fails, so a recent link error is appended.
func (p *paths) fallback(leader int32) string {
	cause := p.relay.view.Load().fallback(leader)
	p.mu.Lock()
	defer p.mu.Unlock()
	if path := p.known[leader]; cause != "" && path != nil && time.Since(path.lastErrAt) < maxCooldown {
		return fmt.Sprintf("%s; peer error %v ago: %v", cause, time.Since(path.lastErrAt).Round(time.Second), path.lastErr)
	}
	return cause
}

// fallbackActive reports whether a failure, rather than the configuration, forces direct fetches from any leader.
func (p *paths) broken() bool {
	v := p.relay.view.Load()
	if v == nil {
		return true
	}
	for id := range v.brokers {
		if v.relayable(id) == nil && (p.why(id) != nil || v.fallback(id) != "") {
			return true
		}
	}
	return false
}

func (p *paths) register(registerer prometheus.Registerer) {
	if registerer == nil {
		return
	}
	registerer.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "walbridge_relay_fallback_active",
		Help: "1 if fetches are direct because of a failure: no agent, an unreachable peer daemon, or a cooldown.",
	}, func() float64 {
		if p.broken() {
			return 1
		}
		return 0
	}))
}

// run maintains a link to every relayable leader until ctx is done.
func (p *paths) run(ctx context.Context) {
	var watching sync.WaitGroup
	defer watching.Wait()
	for {
		p.mu.Lock()
		// Load under the lock, so that any later update closes the channel read below.
		v := p.relay.view.Load()
		for id, path := range p.known {
			if v.relayable(id) != nil {
				path.cancel()
				delete(p.known, id)
				p.notify()
			}
		}
		if v != nil {
			for id := range v.brokers {
				if p.known[id] == nil && v.relayable(id) == nil {
					watched, cancel := context.WithCancel(ctx)
					path := &path{leader: id, cancel: cancel, why: errUnplugged, routes: &walbridgev1.Routes{}}
					p.known[id] = path
					watching.Go(func() { p.watch(watched, path) })
				}
			}
		}
		change := p.change
		p.mu.Unlock()
		select {
		case <-change:
		case <-ctx.Done():
			return
		}
	}
}

// monitor sends heartbeats and reconnects after failures until ctx is done.
func (p *paths) watch(ctx context.Context, path *path) {
	for ctx.Err() == nil {
		err := p.beat(ctx, path)
		if ctx.Err() != nil {
			return
		}
		p.failed(path, err)
		select {
		case <-time.After(retryDelay):
		case <-ctx.Done():
		}
	}
}

// peerRejectedError reports that the leader's daemon is reachable but currently rejects fetches.
type refusedError struct{ why string }

func (e *refusedError) Error() string { return "refused: " + e.why }

// sendHeartbeats connects to the leader's daemon and exchanges heartbeats until one fails.
func (p *paths) beat(ctx context.Context, path *path) error {
	dial, cancel := context.WithTimeout(ctx, p.relay.opts.Silence)
	c, err := p.relay.dial(dial, path.leader, true)
	cancel()
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	for beats := (rhythm{pulse: &p.relay.pulse}); ; {
		_ = c.SetDeadline(time.Now().Add(p.relay.opts.Silence))
		if err := c.Send(wire.Beat, &relayv1.Heartbeat{Fallback: p.relay.view.Load().fallback(path.leader)}); err != nil {
			return err
		}
		var w relayv1.Ack
		if err := c.ExpectUpTo(wire.Welcome, maxRoutesBytes, &w); err != nil {
			return err
		}
		if w.GetRoutes() != nil {
			p.mu.Lock()
			path.routes = w.GetRoutes()
			p.notify()
			p.mu.Unlock()
		}
		if w.GetError() != "" {
			p.set(path, &refusedError{w.GetError()})
		} else {
			p.set(path, nil)
		}
		select {
		case <-time.After(beats.next(time.Now())):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// update records the result of a heartbeat. Successes before retryAt are ignored.
func (p *paths) set(path *path, why error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if why == nil && time.Now().Before(path.direct) {
		return
	}
	before := path.why
	path.setError(why)
	if (before == nil) != (why == nil) {
		p.log(path)
		p.notify()
	}
}

// fail marks the link as down for at least retryDelay and closes its fetcher connections.
func (p *paths) failed(path *path, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := path.why
	path.setError(err)
	if refused := (*refusedError)(nil); errors.As(err, &refused) || errors.Is(before, errUnplugged) {
		return // It has not worked yet.
	}
	for c, leader := range p.fetches {
		if leader == path.leader {
			_ = c.Close()
		}
	}
	if before == nil {
		path.direct = time.Now().Add(retryDelay)
		p.log(path)
		p.notify()
	}
}

func (p *paths) log(path *path) {
	if path.why == nil {
		p.relay.opts.Logger.Info("fetches from the leader may go through the store", "leader", path.leader)
		return
	}
	p.relay.opts.Logger.Warn("fetches from the leader are direct", "leader", path.leader, "err", path.why)
}

// attach registers a fetcher's connections with a usable link. Calling release with an error fails the link.
func (p *paths) use(leader int32, conns ...net.Conn) (release func(err error), err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	path := p.known[leader]
	switch {
	case path == nil:
		return nil, errUnplugged
	case path.why != nil:
		return nil, path.why
	}
	for _, c := range conns {
		p.fetches[c] = leader
	}
	return func(err error) {
		p.mu.Lock()
		for _, c := range conns {
			delete(p.fetches, c)
		}
		p.mu.Unlock()
		if err != nil {
			p.failed(path, err)
		}
	}, nil
}

// dialPeer connects to the leader's daemon and completes the handshake.
func (r *Relay) dial(ctx context.Context, leader int32, beats bool) (*wire.Conn, error) {
	v := r.view.Load()
	if err := v.relayable(leader); err != nil {
		return nil, err
	}
	address := net.JoinHostPort(v.brokers[leader].GetHost(), r.port)
	c, err := (&net.Dialer{LocalAddr: r.source}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("daemon of broker %d: %w", leader, err)
	}
	hello := &relayv1.Handshake{
		Version: protocolVersion, ClusterId: r.opts.ClusterID, Follower: r.opts.BrokerID, Leader: leader, Heartbeats: beats,
		SecurityProtocol: v.protocol,
	}
	for _, z := range r.opts.Zones {
		hello.Zones = append(hello.Zones, z.Name)
	}
	host := v.brokers[leader].GetHost()
	secured, err := r.secure(ctx, c, host)
	if err == nil {
		err = certified(secured, host, r.opts.Subjects)
	}
	if err != nil {
		_ = c.Close()
		return nil, fmt.Errorf("daemon of broker %d at %s: %w", leader, address, err)
	}
	w := wire.New(secured)
	deadline, _ := ctx.Deadline()
	_ = c.SetDeadline(deadline)
	var welcome relayv1.Ack
	if err = w.Send(wire.Hello, hello); err == nil {
		err = w.Expect(wire.Welcome, &welcome)
	}
	if err == nil && welcome.GetError() != "" {
		err = &refusedError{welcome.GetError()}
	} else if v := welcome.GetVersion(); err == nil && v != protocolVersion {
		err = fmt.Errorf("it speaks version %d of the relay's protocol, this daemon %d", v, protocolVersion)
	}
	if err != nil {
		_ = c.Close()
		return nil, fmt.Errorf("daemon of broker %d at %s: %w", leader, address, err)
	}
	_ = c.SetDeadline(time.Time{})
	return w, nil
}
