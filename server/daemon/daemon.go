// Package daemon assembles and runs the daemon. [Main] sets up the process. [Run] connects the quorum, writers, relay,
// GC and gRPC service, and can be embedded in tests and benchmarks.
//
// The gRPC server starts before the broker's identity is known and the buckets are reachable, so that status can report
// what the daemon is waiting for. It stops before the components that its in-flight requests depend on.
package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/relay"
	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/relay/cost"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
	"github.com/walbridge/walbridge/server/rpc"
	"github.com/walbridge/walbridge/server/wal"
	"github.com/walbridge/walbridge/server/write/combine"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// Options hold the configuration and dependencies of [Run].
type Options struct {
	Config  *config.Config
	Version string
	// Zones and Archive are the buckets. Archive may be nil.
	Zones   []backends.Zone
	Archive backends.Bucket
	// Proxies maps zones to their HTTP proxies, for the status.
	Proxies map[string]string
	// RouteChecks check the network paths to the zones' buckets. A bucket outside AWS has no check.
	RouteChecks []backends.RouteCheck
	// RouteCheckInterval, if not zero, overrides the time between two runs of RouteChecks.
	RouteCheckInterval time.Duration
	// GRPC holds additional server options, such as credentials and tracing.
	GRPC []grpc.ServerOption
	// Storage determines the relay's policy and its reported savings.
	Storage cost.Storage
	// Writers overrides the default of [combine.Options.Writers].
	Writers int

	Logger     *slog.Logger
	Registerer prometheus.Registerer

	// OnListening is called when the gRPC server has started, OnReady when it accepts uploads, and OnStopping when
	// shutdown begins. Each may be nil.
	OnListening, OnReady, OnStopping func()
	// OnIdentity is called when the broker's identity is known. It may be nil.
	OnIdentity func(cluster string, broker int32)
	// OnHeartbeat is called every HeartbeatInterval while no writer is stuck. A zero interval disables it.
	OnHeartbeat       func()
	HeartbeatInterval time.Duration
}

// archiveZone returns the archive as a zone, or nil if there is none.
func (o Options) archiveZone() *backends.Zone {
	if o.Archive == nil {
		return nil
	}
	return &backends.Zone{Name: config.ArchiveName, Bucket: o.Archive}
}

// Run serves on l until ctx is canceled, drains in-flight requests, and closes l and the buckets. Uploads are rejected
// until the identity is known and a quorum of buckets is available. If the broker is restored on another host, Run
// stops with an error that wraps [wal.ErrFenced].
func Run(ctx context.Context, l net.Listener, opts Options) error {
	defer l.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	d := &instance{opts: opts, cancel: cancel}
	if opts.HeartbeatInterval > 0 {
		heartbeats := func() []combine.Heartbeat { return d.writers.Load().heartbeats() }
		d.watchdog.start(func(ctx context.Context) { runWatchdog(ctx, heartbeats, opts) })
	}
	d.routes = newRouteMonitor(opts)
	d.running.start(d.routes.run)
	d.service = newService(opts)
	d.server = startGRPC(l, d.service, opts, func() { cancel(nil) })
	err := d.start(ctx)
	if err == nil {
		<-ctx.Done()
		err = stopReason(ctx, opts.Logger)
	}
	return errors.Join(err, d.shutdown())
}

// instance is the state of one call of Run.
type instance struct {
	// opts.Config includes the identity and the local zone once they are known.
	opts Options
	// cancel begins the shutdown.
	cancel  context.CancelCauseFunc
	service *rpc.Service
	server  *grpcServer
	routes  *routeMonitor
	// watchdog monitors writers, and running holds all other background goroutines.
	watchdog, running components
	writers           atomic.Pointer[writers]

	// zones and archive are nil until openBuckets has set them.
	zones, archive *quorum.Bucket
	// strictZones ignores emptied buckets, on which fencing, recovery and GC must not rely.
	strictZones *quorum.Bucket
	// stored reads strictZones and archive as one bucket.
	stored rpc.Bucket
	clock  incarnation.Clock
	relay  *relay.Relay
}

// start starts the components in the order of their dependencies. If ctx is canceled, it returns nil early.
func (d *instance) start(ctx context.Context) error {
	loaded, c := d.opts.Config, awaitIdentity(ctx, d.service, d.opts)
	if c == nil {
		return nil
	}
	d.opts.Config = c
	if d.opts.OnIdentity != nil {
		d.opts.OnIdentity(c.ClusterID, c.BrokerID)
	}
	if err := d.openBuckets(); err != nil {
		return err
	}
	if err := d.startRelay(); err != nil {
		return err
	}
	d.service.Bind(rpc.Broker{
		Bucket: d.stored, Relay: d.relay, LocalZone: c.LocalZone,
		CheckRack: func(rack string) error { return checkRack(rack, loaded, d.opts, d.cancel) },
	})
	features, err := newRF1(d.opts, d.strictZones, d.stored, d.service.RetentionPins)
	if err != nil {
		return err
	}
	features.repairer.Bootstrap(ctx)

	// Status reports the unreplicated incarnation. It must be the highest one, or doctor detects a second daemon.
	incarnations := map[incarnation.Kind]uint32{}
	for _, kind := range []incarnation.Kind{incarnation.Relayed, incarnation.Replicated, incarnation.Unreplicated} {
		var ok bool
		if incarnations[kind], ok = claimIncarnation(ctx, d.zones, d.service, d.opts, kind); !ok {
			return nil
		}
	}
	if err := d.startUploads(incarnations, features); err != nil {
		return err
	}
	d.startRelayStore(incarnations[incarnation.Relayed])
	return nil
}

// shutdown stops whatever has started, each part before those that it uses.
func (d *instance) shutdown() error {
	serveErr := d.server.stop()
	d.running.stop()
	closeErr := d.closeBuckets()
	d.watchdog.stop() // Last, so that systemd does not abort a slow shutdown.
	return errors.Join(serveErr, closeErr)
}

func (d *instance) openBuckets() (err error) {
	c := d.opts.Config
	d.zones, err = quorum.New(d.opts.Zones, quorum.Options{
		Quorum: c.Quorum, Local: c.LocalZone, ZoneTimeout: time.Duration(c.Timeouts.Write),
		ReadTimeout: time.Duration(c.Timeouts.Read), MaxStragglerBytes: int64(c.Limits.StragglerBytes()),
		Logger: d.opts.Logger, Registerer: d.opts.Registerer,
	})
	if err != nil {
		return err
	}
	d.strictZones = d.zones.Strict(c.ClusterID)
	d.stored = d.strictZones
	if d.opts.Archive != nil {
		if d.archive, err = quorum.New([]backends.Zone{*d.opts.archiveZone()}, quorum.Relaxed); err != nil {
			return err
		}
		d.stored = withArchive(d.strictZones, d.archive)
	}
	d.running.start(func(ctx context.Context) { _ = d.zones.Run(ctx) })
	return nil
}

// closeBuckets closes each bucket, through its quorum if it has one.
func (d *instance) closeBuckets() (err error) {
	if d.archive != nil {
		_ = d.archive.Close()
	} else if d.opts.Archive != nil {
		err = d.opts.Archive.Close()
	}
	if d.zones != nil {
		return errors.Join(err, d.zones.Close())
	}
	for _, z := range d.opts.Zones {
		err = errors.Join(err, z.Bucket.Close())
	}
	return err
}

// startRelay starts routing and reads. Records are sent inline until startRelayStore is called.
func (d *instance) startRelay() (err error) {
	d.clock = incarnation.NewClock(time.Now())
	if d.relay, err = newRelay(d.opts, d.clock, d.routes); err != nil {
		return err
	}
	d.running.start(d.relay.Run)
	return nil
}

func (d *instance) startRelayStore(relayedIncarnation uint32) {
	id := frame.Identity{ClusterID: d.opts.Config.ClusterID, BrokerID: d.opts.Config.BrokerID, Incarnation: relayedIncarnation}
	d.running.start(func(ctx context.Context) {
		if err := d.relay.RunStore(ctx, id); err != nil {
			d.opts.Logger.Error("relay: cannot open the buckets; sending all records inline", "err", err)
		}
	})
}

// startUploads starts the writers, repair and GC, and then accepts uploads.
func (d *instance) startUploads(incarnations map[incarnation.Kind]uint32, features *rf1) error {
	w, err := newWriters(d.opts, d.clock, d.zones, incarnations, features.guard, d.cancel)
	if err != nil {
		return err
	}
	w.start(&d.running)
	d.writers.Store(w)
	d.running.start(features.repairer.Run)
	d.running.start(features.repairer.RunRebuilds)
	collector := newCollector(d.opts, d.clock, incarnations, d.stored, d.service.RetentionPins, features)
	d.running.start(collector.Run)
	d.service.Open(rpc.Store{
		Incarnation: incarnations[incarnation.Unreplicated], Copier: w, PoolStatus: w.poolStatus, GC: collector,
		Recoverer: features.recoverer, Missing: features.repairer.Missing, OnFenced: d.cancel,
	})
	d.server.setReady()
	return nil
}

// stopReason returns the error that made the daemon cancel ctx, or nil after a normal shutdown.
func stopReason(ctx context.Context, logger *slog.Logger) error {
	switch err := context.Cause(ctx); {
	case errors.Is(err, wal.ErrFenced):
		logger.Error("stopping: fenced because the broker was restored on another host. "+
			"Stop the broker on this host to prevent data loss", "err", err)
		return err
	case errors.Is(err, errRackChanged):
		return err
	default:
		return nil
	}
}

func newService(opts Options) *rpc.Service {
	c, urls := opts.Config, map[string]string{}
	for _, z := range c.Zones {
		urls[z.Name] = backends.RedactURL(z.URL)
	}
	return rpc.New(rpc.Options{
		Identity: rpc.Identity{ClusterID: c.ClusterID, BrokerID: c.BrokerID}, Version: opts.Version,
		URLs: urls, Proxies: opts.Proxies,
		MaxInflightBytes: int64(c.Limits.InflightBytes), MaxCopyBytes: int64(c.Limits.CopyBytes),
		CopyTimeout: time.Duration(c.Timeouts.Copy),
		GRPC:        opts.GRPC, Logger: opts.Logger, Registerer: opts.Registerer,
	})
}

// timeScale is the factor of [inlinepolicy.Policy.Scaled]. It is not a setting: `make bench` links a second binary with
// another value.
var timeScale = "1"

func newRelay(opts Options, clock incarnation.Clock, routes *routeMonitor) (*relay.Relay, error) {
	c := opts.Config
	factor, err := strconv.Atoi(timeScale)
	if err != nil {
		return nil, fmt.Errorf("time scale: %w", err)
	}
	return relay.New(relay.Options{
		ClusterID: c.ClusterID, BrokerID: c.BrokerID, Zones: quorum.LocalFirst(opts.Zones, c.LocalZone),
		BufferSize:  int64(c.Relay.BufferSize),
		BucketRoute: routes.current,
		Policy:      inlinepolicy.New(opts.Storage, time.Duration(c.Relay.LatencyTarget), relayedLifetime(c)).Scaled(factor),
		Objects: batchstore.Objects{
			Clock: clock, MaxItemAge: time.Duration(c.Pool.MaxItemAge), Age: time.Duration(c.Combine.ObjectAge),
		},
		Prices: opts.Storage.Prices, Logger: opts.Logger, Registerer: opts.Registerer,
	}), nil
}

// claimIncarnation claims a new incarnation. A daemon often starts before its network or file systems, so it retries
// until it succeeds or ctx is canceled.
func claimIncarnation(ctx context.Context, zones *quorum.Bucket, service *rpc.Service, opts Options,
	kind incarnation.Kind,
) (uint32, bool) {
	owner := incarnation.Self(opts.Version)
	owner.Kind = kind
	const (
		minBackoff, maxBackoff = 100 * time.Millisecond, time.Second
		attemptTimeout         = 10 * time.Second
		logInterval            = time.Minute
	)
	var lastLog time.Time
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
		attemptCtx, cancel := context.WithTimeout(ctx, attemptTimeout)
		number, err := incarnation.Claim(attemptCtx, zones, opts.Config.ClusterID, opts.Config.BrokerID, owner)
		cancel()
		if err == nil {
			return number, true
		}
		if ctx.Err() != nil {
			return 0, false
		}
		service.SetWaitReason(fmt.Sprintf("a quorum of buckets: %v", err))
		if time.Since(lastLog) >= logInterval {
			lastLog = time.Now()
			opts.Logger.Warn("waiting for a quorum of buckets; rejecting uploads", "err", err)
		}
		select {
		case <-time.After(backoff):
		case <-ctx.Done():
			return 0, false
		}
	}
}
