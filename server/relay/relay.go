// Package relay replicates Kafka partitions through object storage to avoid cross-AZ traffic.
//
// A replica fetcher connects to its local daemon, which forwards requests through the leader's daemon to the leader.
// The leader's daemon writes the record batches of each Fetch response to a bucket and sends pointers instead. The
// follower's daemon reads the batches from the bucket and rebuilds the response byte for byte, so Kafka's replication
// protocol is unchanged.
//
// If object storage is too slow or too expensive for a response, its records are sent inline between the daemons. Any
// other failure closes the connection, and the agent falls back to direct fetches, which bypass the daemons.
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
	// requestTimeout exceeds Kafka's default replica.socket.timeout.ms of 30 s.
	requestTimeout = 40 * time.Second
	// idleTimeout exceeds Kafka's default connections.max.idle.ms of 10 minutes.
	idleTimeout = 15 * time.Minute
)

// Options configures a Relay. Fields without a documented default are required.
type Options struct {
	ClusterID string
	BrokerID  int32
	// Listen is the host:port for peer daemons, which must all use the same port. A specific IP address is also the
	// source address of outgoing connections.
	Listen string
	// Zones lists the buckets in order of preference, the local one first.
	Zones   []backends.Zone
	Objects batchstore.Objects
	// Policy limits the cost of bucket requests.
	Policy breakeven.Policy
	// StoreTimeout bounds each bucket write and read. On timeout, records are sent inline.
	Late time.Duration
	// Silence is how long another daemon may take to answer before fetches from its broker are direct. Default 250 ms.
	Silence time.Duration
	// TLS is called for each connection. It returns the daemon's certificate and, in ClientCAs, the CAs of peer daemons
	// and brokers. Default: plaintext.
	TLS func() *tls.Config
	// Subjects must match the subject of each peer daemon's certificate. Default: any subject.
	Subjects *regexp.Regexp
	// Prices is used to estimate savings. There is no estimate if a price is missing.
	Prices price.Prices
	// Retention is how long objects are stored, for the savings estimate.
	Retention time.Duration
	// BufferSize bounds the bytes of buffered responses on the leader. Responses that do not fit are streamed inline.
	MaxBytes   int64
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Relay serves both the follower side and the leader side of one broker. It is safe for concurrent use.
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
	// rejections maps each follower's id to its latest *brokerRejectedError.
	turnedAway sync.Map
	pulse      pulse

	view  atomic.Pointer[view]
	store atomic.Pointer[batchstore.Store]

	stopping atomic.Bool
	drained  chan struct{} // closed when Drain is done
	conns    conns
}

// New opens the listeners. Call Run to serve and eventually close them.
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

// RunStore writes batches to objects owned by id until ctx is done. While it is not running, records are sent inline.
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

// Run serves until ctx is done, and returns once all connections are closed.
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

// Drain prepares a graceful shutdown. It moves all fetchers to direct connections, waits until they have disconnected
// or ctx is done, and then closes the agent's session. It must be called at most once.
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

// connSet tracks open connections for Drain and shutdown.
type conns struct {
	mu     sync.Mutex
	open   map[net.Conn]bool // whether a replica fetcher uses it
	closed bool
}

// add tracks conn until remove is called. After closeAll, it closes conn immediately.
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
