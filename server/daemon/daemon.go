// Package daemon assembles and runs the daemon. [Serve] sets up the process. [Run] connects the quorum, writers, relay,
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
	"sync"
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
	"github.com/walbridge/walbridge/server/wal/rf1/archive"
	"github.com/walbridge/walbridge/server/wal/rf1/fence"
	"github.com/walbridge/walbridge/server/wal/rf1/recovery"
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

// Run serves on l until ctx is canceled, drains in-flight requests, and closes l and the buckets. Uploads are rejected
// until the identity is known and a quorum of buckets is available. If the broker is restored on another host, Run
// stops with an error that wraps [fence.ErrFenced].
func Run(ctx context.Context, l net.Listener, opts Options) (err error) {
	defer l.Close()
	file := opts.Config
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var watchdog components
	defer watchdog.stop()
	var watched atomic.Pointer[writers]
	if initial := opts; opts.HeartbeatInterval > 0 {
		heartbeats := func() []combine.Heartbeat { return watched.Load().heartbeats() }
		watchdog.start(func(ctx context.Context) { runWatchdog(ctx, heartbeats, initial) })
	}
	service := newService(opts)
	server := startGRPC(l, service, opts, func() { cancel(nil) })
	stopServer := sync.OnceFunc(func() { err = errors.Join(err, server.stop()) })
	defer stopServer()

	c := awaitIdentity(ctx, service, opts)
	if c == nil {
		for _, z := range opts.Zones {
			err = errors.Join(err, z.Bucket.Close())
		}
		if opts.Archive != nil {
			err = errors.Join(err, opts.Archive.Close())
		}
		return err
	}
	opts.Config = c
	if opts.OnIdentity != nil {
		opts.OnIdentity(c.ClusterID, c.BrokerID)
	}
	zones, err := quorum.New(opts.Zones, quorum.Options{
		Quorum: c.Quorum, Local: c.LocalZone, ZoneTimeout: time.Duration(c.Timeouts.Write),
		ReadTimeout: time.Duration(c.Timeouts.Read), MaxStragglerBytes: int64(c.Limits.StragglerBytes()),
		Logger: opts.Logger, Registerer: opts.Registerer,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, zones.Close()) }()
	strict := zones.Strict(c.ClusterID) // Fencing, recovery and GC must not rely on an emptied bucket.
	stored := rpc.Bucket(strict)
	if opts.Archive != nil {
		var archived *quorum.Bucket
		archived, err = quorum.New([]backends.Zone{{Name: config.ArchiveName, Bucket: opts.Archive}}, quorum.Relaxed)
		if err != nil {
			return err
		}
		defer archived.Close()
		stored = &archive.TieredBucket{Bucket: strict, Archive: archived}
	}
	var running components
	defer running.stop()
	running.start(func(ctx context.Context) { _ = zones.Run(ctx) })

	clock := incarnation.NewClock(time.Now())
	fetchRelay, err := newRelay(opts, clock)
	if err != nil {
		return err
	}
	running.start(fetchRelay.Run)
	service.Bind(rpc.Broker{
		Bucket: stored, Relay: fetchRelay, LocalZone: c.LocalZone,
		CheckRack: func(rack string) error { return checkRack(rack, file, opts, cancel) },
	})
	defer stopServer() // Before the components above.

	repairer, err := newRepairer(opts, service.RetentionPins)
	if err != nil {
		return err
	}
	repairer.Bootstrap(ctx)

	// Status reports the unreplicated incarnation. It must be the highest one, or doctor detects a second daemon.
	numbers := map[incarnation.Kind]uint32{}
	for _, kind := range []incarnation.Kind{incarnation.Relayed, incarnation.Replicated, incarnation.Unreplicated} {
		var ok bool
		if numbers[kind], ok = claimIncarnation(ctx, zones, service, opts, kind); !ok {
			return stopReason(ctx, opts.Logger)
		}
	}
	replicated, unreplicated := numbers[incarnation.Replicated], numbers[incarnation.Unreplicated]
	markers := fence.Broker{Zones: strict, Cluster: c.ClusterID, ID: c.BrokerID}
	guard := fence.NewGuard(markers, incarnation.Self(opts.Version))
	copier, err := newWriters(opts, clock, zones, replicated, unreplicated, guard, cancel)
	if err != nil {
		return err
	}
	copier.start(&running)
	watched.Store(copier)
	running.start(repairer.Run)
	running.start(repairer.RunRebuilds)
	collector, err := newCollector(opts, clock, numbers, stored, service.RetentionPins, repairer)
	if err != nil {
		return err
	}
	running.start(collector.Run)
	service.Open(rpc.Store{
		Incarnation: unreplicated, Copier: copier,
		PoolStatus: copier.poolStatus, GC: collector, Missing: repairer.Missing, OnFenced: cancel,
		Recoverer: recovery.New(recovery.Options{
			Guard: guard, Store: stored, MaxOpenTime: maxOpenTime(c), Logger: opts.Logger,
		}),
	})
	server.setReady()
	id := frame.Identity{ClusterID: c.ClusterID, BrokerID: c.BrokerID, Incarnation: numbers[incarnation.Relayed]}
	running.start(func(ctx context.Context) {
		if err := fetchRelay.RunStore(ctx, id); err != nil {
			opts.Logger.Error("relay: cannot open the buckets; sending all records inline", "err", err)
		}
	})
	<-ctx.Done()
	return stopReason(ctx, opts.Logger)
}

// stopReason returns the error that made the daemon cancel ctx, or nil after a normal shutdown.
func stopReason(ctx context.Context, logger *slog.Logger) error {
	switch err := context.Cause(ctx); {
	case errors.Is(err, fence.ErrFenced):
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

func newRelay(opts Options, clock incarnation.Clock) (*relay.Relay, error) {
	c := opts.Config
	factor, err := strconv.Atoi(timeScale)
	if err != nil {
		return nil, fmt.Errorf("time scale: %w", err)
	}
	return relay.New(relay.Options{
		ClusterID: c.ClusterID, BrokerID: c.BrokerID, Zones: quorum.LocalFirst(opts.Zones, c.LocalZone),
		BufferSize: int64(c.Relay.BufferSize),
		Policy:     inlinepolicy.New(opts.Storage, time.Duration(c.Relay.LatencyTarget), relayedLifetime(c)).Scaled(factor),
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
