// Package relay lets followers replicate through the store. The follower's broker fetches through its own daemon, that
// one from the leader's daemon, which fetches from the leader's broker. On the way the leader's daemon puts the record
// batches of a response into the store and sends pointers in their place; the follower's daemon reads the batches there,
// and its broker gets exactly the bytes that the leader sent. Kafka's replication protocol is not touched.
//
//	follower.go  the follower's side of a fetcher's connection, and the port that the broker connects to
//	leader.go    the leader's side, which decides for each response how it travels
//	router.go    the leader's routing table, built from the agent's traffic reports
//	full.go      whether a follower falls behind, pure
//	paths.go     which leaders can be reached: beats
//	pulse.go     how often they beat
//	guide.go     what the agent and the daemon tell each other
//	view.go      what the agent says of the cluster, pure
//	tls.go       certificates between daemons, and to brokers
//	totals.go    figures by broker, topics.go those by topic; status.go shows them
//	savings.go   what that saves
//
// Whatever fails, the connection ends, and the agent lets the broker fetch directly.
package relay

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"

	"github.com/walbridge/walbridge/backends"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/relay/breakeven"
	"github.com/walbridge/walbridge/server/relay/price"
)

const (
	// defaultSilence lets direct fetches resume within half a second after a daemon hangs.
	defaultSilence = 250 * time.Millisecond
	// retryDelay is how long a failed link to a peer stays down. The agent owns the longer, exponential cooldown.
	retryDelay = time.Second
	// requestTimeout is a little more than Kafka waits for an answer.
	requestTimeout = 40 * time.Second
	// idleTimeout is more than the ten minutes after which Kafka closes a connection that is not used.
	idleTimeout = 15 * time.Minute
)

// Options say how a Relay works. All are required, but for those that name a default.
type Options struct {
	ClusterID string
	BrokerID  int32
	// Listen is where other brokers' daemons connect. Outgoing connections go to the same port, and come from the same
	// address if it is a specific one.
	Listen string
	// Zones are the stores, in the order in which they are preferred.
	Zones   []backends.Zone
	Objects batchstore.Objects
	// Policy says what the store may cost.
	Policy breakeven.Policy
	// Late is how long the store may take to write a frame, and to read a range, before records travel as they are.
	Late time.Duration
	// Silence is how long another daemon may take to answer before fetches from its broker are direct. Default 250 ms.
	Silence time.Duration
	// TLS returns the daemon's certificate and, as ClientCAs, who signs those of the other daemons and of the brokers. It is
	// asked for each connection. Default: daemons and brokers talk without TLS.
	TLS func() *tls.Config
	// Subjects match those of the other daemons' certificates. Default: any.
	Subjects *regexp.Regexp
	// Prices are those of the zones' stores. What the relay saves is not known if some are missing.
	Prices price.Prices
	// Retention is how long the zones keep, and bill, what is written.
	Retention time.Duration
	// MaxBytes bounds the responses that are held at a time; further ones pass through unlooked at.
	MaxBytes   int64
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Relay is both sides: of followers on this host, and of leaders.
type Relay struct {
	walbridgev1.UnimplementedRelayServiceServer
	opts    Options
	port    string
	source  net.Addr // of outgoing connections; nil if any
	peers   net.Listener
	fetches net.Listener
	room    *semaphore.Weighted
	paths   *paths
	router  *router
	tickets tickets
	totals  totals
	savings savings
	// turnedAway has the last *turnedAwayError by follower.
	turnedAway sync.Map
	pulse      pulse

	view  atomic.Pointer[view]
	store atomic.Pointer[batchstore.Store]

	stopping atomic.Bool
	drained  chan struct{} // closed when Drain is done
	conns    conns
}

// New listens, and serves when Run is called.
func New(opts Options) (*Relay, error) {
	if opts.Silence == 0 {
		opts.Silence = defaultSilence
	}
	host, port, err := net.SplitHostPort(opts.Listen)
	if err != nil {
		return nil, fmt.Errorf("relay: %w", err)
	}
	r := &Relay{opts: opts, port: port, room: semaphore.NewWeighted(opts.MaxBytes), drained: make(chan struct{})}
	if ip := net.ParseIP(host); ip != nil && !ip.IsUnspecified() {
		r.source = &net.TCPAddr{IP: ip}
	}
	if r.peers, err = net.Listen("tcp", opts.Listen); err != nil {
		return nil, fmt.Errorf("relay: listen for other daemons: %w", err)
	}
	if r.fetches, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		_ = r.peers.Close()
		return nil, fmt.Errorf("relay: listen for the broker: %w", err)
	}
	r.paths = newPaths(r)
	r.router = newRouter(opts, r.totals.hasFetchers)
	r.totals.register(opts.Registerer)
	r.savings.register(opts.Registerer)
	r.paths.register(opts.Registerer)
	return r, nil
}

// Store puts batches into the store until ctx ends, in objects of the identity. While it does not run they travel as they
// are.
func (r *Relay) Store(ctx context.Context, id frame.Identity) error {
	s, err := batchstore.New(batchstore.Options{
		Identity: id, Objects: r.opts.Objects, Zones: r.opts.Zones, Policy: r.opts.Policy, Late: r.opts.Late, Logger: r.opts.Logger,
	})
	if err != nil {
		return fmt.Errorf("relay: %w", err)
	}
	r.store.Store(s)
	defer r.store.Store(nil)
	s.Run(ctx)
	return nil
}

// hasBucket reports whether any bucket accepts batches.
func (r *Relay) hasBucket() bool {
	s := r.store.Load()
	return s != nil && slices.ContainsFunc(s.Status(), func(z batchstore.ZoneStatus) bool { return z.Err == nil })
}

// Run serves until ctx ends, and returns when no connection is left.
func (r *Relay) Run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, func() {
		_ = r.peers.Close()
		_ = r.fetches.Close()
		r.conns.closeAll()
	})
	defer stop()
	var parts sync.WaitGroup
	parts.Go(func() { r.paths.run(ctx) })
	parts.Go(func() { r.measureSavings(ctx) })
	parts.Go(func() { r.accept(ctx, r.peers, r.serveLeader) })
	parts.Go(func() { r.accept(ctx, r.fetches, r.serveFollower) })
	parts.Wait()
}

// Drain asks all fetchers to move to direct connections, and waits until they have or ctx ends. A planned restart then
// interrupts nobody. The agent is let go afterwards. It is called once.
func (r *Relay) Drain(ctx context.Context) {
	defer close(r.drained)
	r.stopping.Store(true)
	r.paths.changed()
	for tick := time.NewTicker(5 * time.Millisecond); r.conns.fetching() > 0; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func (r *Relay) accept(ctx context.Context, l net.Listener, serve func(context.Context, net.Conn)) {
	var running sync.WaitGroup
	defer running.Wait()
	for {
		c, err := l.Accept()
		if ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
			if c != nil {
				_ = c.Close()
			}
			return
		}
		if err != nil { // Too many open files, for one.
			r.opts.Logger.Warn("relay: accept failed", "err", err)
			time.Sleep(100 * time.Millisecond)
			continue
		}
		running.Go(func() {
			defer func() {
				_ = c.Close()
				if p := recover(); p != nil {
					r.opts.Logger.Error("relay: panic; this connection ends", "err", fmt.Sprint(p))
				}
			}()
			serve(ctx, c)
		})
	}
}

// conns are the open connections.
type conns struct {
	mu     sync.Mutex
	open   map[net.Conn]bool // whether a replica fetcher uses it
	closed bool
}

// add notes c until the returned function is called. It closes c if everything is being closed.
func (c *conns) add(conn net.Conn, fetches bool) (remove func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		_ = conn.Close()
	}
	if c.open == nil {
		c.open = map[net.Conn]bool{}
	}
	c.open[conn] = fetches
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.open, conn)
	}
}

func (c *conns) fetching() (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, fetches := range c.open {
		if fetches {
			n++
		}
	}
	return n
}

func (c *conns) closeAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for conn := range c.open {
		_ = conn.Close()
	}
}
