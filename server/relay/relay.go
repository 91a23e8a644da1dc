// Package relay replicates Kafka partitions through object storage to avoid cross-AZ traffic.
//
// A replica fetcher connects to its local daemon, which forwards requests through the leader's daemon to the leader.
// The leader's agent uploads record batches as they are appended, and its daemon writes them to a bucket. It trims each
// Fetch response to the batches that are stored, and sends pointers instead of them. The follower's daemon reads the
// batches from the bucket and rebuilds the response. For each partition, a follower thus receives a whole-batch prefix
// of the leader's response, byte for byte.
//
// If object storage is too slow or too expensive for a response, its records are sent inline between the daemons. Any
// other failure closes the connection, and the agent falls back to direct fetches, which bypass the daemons.
package relay

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/walbridge/walbridge/backends"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/connlimit"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/relay/cost"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
	"github.com/walbridge/walbridge/server/relay/peerauth"
)

const (
	// heartbeatTimeout bounds each heartbeat, so that a hung daemon causes a fallback in half a second.
	heartbeatTimeout = 250 * time.Millisecond
	// handshakeTimeout bounds the setup of a connection. It is long enough for all fetchers of a broker to connect at
	// once. Heartbeats detect a hung daemon sooner.
	handshakeTimeout = 2 * time.Second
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
	Policy  inlinepolicy.Policy
	// IsEncrypted is called for each frame, and reports whether to encrypt it. Default: always.
	IsEncrypted func() bool
	// Network opens all sockets. Default: TCP.
	Network Network
	// Prices is used to estimate savings. There is no estimate if a price is missing.
	Prices cost.Prices
	// BufferSize bounds the bytes of buffered responses and of writes in progress, as a leader and as a follower.
	// Records that do not fit are sent inline.
	BufferSize int64
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Relay serves both the follower side and the leader side of one broker. It is safe for concurrent use.
type Relay struct {
	walbridgev1.UnimplementedRelayServiceServer
	opts            Options
	port            string
	source          net.Addr // source address of outgoing connections, or nil
	peerListener    net.Listener
	fetcherListener net.Listener
	limits          *limits
	links           *linkSet
	router          *router
	reader          *reader
	auth            peerauth.Authenticator
	tickets         tickets
	stats           stats
	savings         savings
	traffic         traffic
	// rejections maps each follower's id to its latest *brokerRejectedError.
	rejections sync.Map
	activity   activity
	// brokerConns counts the connections to the local broker, including those being opened, and fetcherConns those
	// from its replica fetchers.
	brokerConns, fetcherConns atomic.Int32

	metadata atomic.Pointer[clusterMetadata]
	store    atomic.Pointer[batchstore.Store]

	stopping atomic.Bool
	drained  chan struct{} // closed when Drain is done
}

// New opens the listeners. Call Run to serve and eventually close them.
func New(opts Options) (*Relay, error) {
	if opts.Network == nil {
		opts.Network = TCP{}
	}
	host, port, err := net.SplitHostPort(opts.Listen)
	if err != nil {
		return nil, fmt.Errorf("relay: %w", err)
	}
	r := &Relay{opts: opts, port: port, limits: newLimits(opts), drained: make(chan struct{})}
	if ip := net.ParseIP(host); ip != nil && !ip.IsUnspecified() {
		r.source = &net.TCPAddr{IP: ip}
	}
	r.auth.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		return opts.Network.Dial(ctx, r.source, address)
	}
	if r.peerListener, err = opts.Network.Listen(opts.Listen); err != nil {
		return nil, fmt.Errorf("relay: listen for peer daemons: %w", err)
	}
	if r.fetcherListener, err = opts.Network.Listen("127.0.0.1:0"); err != nil {
		_ = r.peerListener.Close()
		return nil, fmt.Errorf("relay: listen for the broker: %w", err)
	}
	r.links, r.reader = newLinkSet(r), newReader(opts, &r.stats, r.limits.memory)
	r.router = newRouter(opts, r.stats.hasFetchers)
	if opts.Registerer != nil {
		opts.Registerer.MustRegister(&r.stats, trafficCollector{r}, peerauth.NewExpiryGauge(r.certificate))
	}
	r.savings.dollars = promauto.With(opts.Registerer).NewGaugeVec(savingsOpts, nil)
	return r, nil
}

// RunStore writes batches to objects owned by id until ctx is done. While it is not running, records are sent inline.
func (r *Relay) RunStore(ctx context.Context, id frame.Identity) error {
	s, err := batchstore.New(batchstore.Options{
		Identity: id, Objects: r.opts.Objects, Zones: r.opts.Zones,
		Policy: r.opts.Policy, Memory: r.limits.memory, Logger: r.opts.Logger, IsEncrypted: r.opts.IsEncrypted,
		IsRelayed: func(topic [16]byte) bool { return r.router.current(time.Now()).topics[topic].Relayed },
	})
	if err != nil {
		return fmt.Errorf("relay: %w", err)
	}
	r.store.Store(s)
	defer r.store.Store(nil)
	s.Run(ctx)
	return nil
}

// Upload receives the newly appended batches of relayed partitions from the agent, and stores them in the background.
// The caller may reuse the sections' bytes when Upload returns.
func (r *Relay) Upload(sections []frame.Section) {
	if s := r.store.Load(); s != nil {
		s.Upload(sections)
	}
}

// measurements returns the inputs of the policy, which are zero while the store is not running.
func (r *Relay) measurements() (l inlinepolicy.Latency, load inlinepolicy.Load) {
	if s := r.store.Load(); s != nil {
		return s.Measurements()
	}
	return l, load
}

// hasBucket reports whether any bucket accepts batches.
func (r *Relay) hasBucket() bool {
	s := r.store.Load()
	return s != nil && slices.ContainsFunc(s.Status(), func(z batchstore.ZoneStatus) bool { return z.Err == nil })
}

// Run serves until ctx is done, and returns once all connections are closed.
func (r *Relay) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { r.links.run(ctx) })
	wg.Go(func() { r.measureSavings(ctx) })
	wg.Go(func() { r.monitorHealth(ctx) })
	wg.Go(func() { r.accept(ctx, r.peerListener, r.serveLeader) })
	wg.Go(func() { r.accept(ctx, r.fetcherListener, r.serveFollower) })
	wg.Wait()
}

// Drain prepares a graceful shutdown. It moves all fetchers to direct connections, waits until they have disconnected
// or ctx is done, and then closes the agent's session. It must be called at most once.
func (r *Relay) Drain(ctx context.Context) {
	defer close(r.drained)
	r.stopping.Store(true)
	r.links.notify()
	for tick := time.Tick(5 * time.Millisecond); r.brokerConns.Load()+r.fetcherConns.Load() > 0; {
		select {
		case <-tick:
		case <-ctx.Done():
			return
		}
	}
}

// accept serves l until ctx is done, and then closes it and its connections.
func (r *Relay) accept(ctx context.Context, l net.Listener, serve func(context.Context, *connlimit.Conn)) {
	l = connlimit.Listen(l, connlimit.Options{Max: maxPending, MaxBytes: maxPendingBytes})
	context.AfterFunc(ctx, func() { _ = l.Close() })
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		c, err := l.Accept()
		if ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
			if c != nil {
				_ = c.Close()
			}
			return
		}
		if err != nil { // For example, EMFILE.
			r.opts.Logger.Warn("relay: accept failed", "err", err)
			time.Sleep(100 * time.Millisecond)
			continue
		}
		connCtx, cancel := context.WithCancel(ctx)
		limited := c.(*connlimit.Conn)
		limited.OnEvict = func() {
			cancel() // Authentication may be waiting for DNS.
			r.limits.reject(c.RemoteAddr(), "evicted")
		}
		wg.Go(func() {
			defer context.AfterFunc(ctx, func() { _ = c.Close() })()
			defer func() {
				cancel()
				_ = c.Close()
				if p := recover(); p != nil {
					r.opts.Logger.Error("relay: panic; closing the connection", "err", fmt.Sprint(p))
				}
			}()
			serve(connCtx, limited)
		})
	}
}
