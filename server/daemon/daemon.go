// Package daemon assembles and runs the daemon's parts: zones form a quorum, the pool opens objects in it, lanes write
// frames to them, and the service accepts copies and answers reads. The gRPC server starts first and stops first, so
// that it can report what the daemon is waiting for, and no request loses a part that it needs.
package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/pool"
	"github.com/walbridge/walbridge/server/combine"
	"github.com/walbridge/walbridge/server/fence"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
	"github.com/walbridge/walbridge/server/lifecycle/gc"
	"github.com/walbridge/walbridge/server/lifecycle/repair"
	"github.com/walbridge/walbridge/server/relay"
	"github.com/walbridge/walbridge/server/rpc"
)

// Options configure a daemon. Run sets the fields of a part's Options that depend on other parts.
type Options struct {
	ClusterID string
	BrokerID  int32
	Version   string
	// Zones are the stores; the daemon closes them. URLs are their addresses by name, without secrets.
	Zones []backends.Zone
	URLs  map[string]string
	// Archive gets what partitions with a single replica need for longer than the retention; the daemon closes it. Default: the
	// zones keep it.
	Archive backends.Bucket

	Quorum  quorum.Options
	Combine combine.Options
	Pool    pool.Options[combine.Object]
	// Relay is off without an address to listen on.
	Relay relay.Options
	// Retention is how long data stays after it was written, at least. Default 1 hour.
	Retention time.Duration

	// MaxInflightBytes bounds the copies accepted and not yet answered, MaxCopyBytes each of them.
	MaxInflightBytes, MaxCopyBytes int64
	// CopyTimeout bounds a copy from its header to its answer, DrainTimeout the time that a stop waits for those accepted.
	CopyTimeout, DrainTimeout time.Duration

	Logger     *slog.Logger
	Registerer prometheus.Registerer
	// GRPC are further options of the gRPC server: credentials, tracing.
	GRPC []grpc.ServerOption

	// Listening is called once requests are answered, Ready once copies are taken, and Stopping once the daemon begins to
	// stop. Each may be nil.
	Listening, Ready, Stopping func()
	// Alive is called every AlivePeriod as long as no lane is stuck; never if AlivePeriod is 0.
	Alive       func()
	AlivePeriod time.Duration
}

// Run serves on l until ctx ends, then finishes what was accepted, and returns nil. It ends by itself, with a *fence.Error, if
// the broker's logs were restored on another host. It answers at once, and takes copies
// as soon as a quorum of zones is available. It closes l and the zones.
func Run(ctx context.Context, l net.Listener, opts Options) (err error) {
	defer l.Close()
	opts.Quorum.Logger, opts.Quorum.Registerer = opts.Logger, opts.Registerer
	zones, err := quorum.New(opts.Zones, opts.Quorum)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, zones.Close()) }()
	stored := rpc.Bucket(zones)
	var archived *gc.Archive
	if opts.Archive != nil {
		both, fill, err := newArchive(opts, zones)
		if err != nil {
			return err
		}
		defer both.Archive.Close()
		stored, archived = both, fill
	}
	var running parts
	defer running.stop()
	running.start(func(ctx context.Context) { _ = zones.Run(ctx) })
	lanes := &lanes{}
	if opts.AlivePeriod > 0 {
		given := opts // The parts' options are filled in below.
		running.start(func(ctx context.Context) { signsOfLife(ctx, lanes, given) })
	}

	objects := objectsOf(opts, incarnation.NewClock(time.Now()))
	opts.Relay.Objects = objects
	followers, err := newRelay(opts)
	if err != nil {
		return err
	}
	var relayed rpc.Relay
	if followers != nil {
		relayed = followers
		running.start(followers.Run)
	}
	service := rpc.New(rpc.Options{
		Relay:     relayed,
		ClusterID: opts.ClusterID, BrokerID: opts.BrokerID, Version: opts.Version,
		Bucket: stored, HasArchive: archived != nil, URLs: opts.URLs,
		MaxInflightBytes: opts.MaxInflightBytes, MaxCopyBytes: opts.MaxCopyBytes, CopyTimeout: opts.CopyTimeout,
		MaxOpenTime: openFor(opts, objects), GRPC: opts.GRPC, Logger: opts.Logger, Registerer: opts.Registerer,
	})
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	front := listen(l, service, opts, func() { cancel(nil) })
	defer func() { err = errors.Join(err, front.stop()) }()
	if followers != nil {
		defer func() {
			drain, cancel := context.WithTimeout(context.Background(), relayDrainTimeout)
			defer cancel()
			followers.Drain(drain)
		}()
	}

	// The last number is the highest: status shows it, and doctor knows a second daemon by it.
	replicated, err := claim(ctx, zones, service, opts, incarnation.Replicated)
	if err != nil {
		return nil // It was stopped while it waited.
	}
	single, err := claim(ctx, zones, service, opts, incarnation.Unreplicated)
	if err != nil {
		return nil
	}
	guard := fence.NewGuard(fence.Broker{Zones: zones, Cluster: opts.ClusterID, ID: opts.BrokerID})
	copier, err := newWriters(opts, objects.Clock, zones, replicated, single, guard, cancel)
	if err != nil {
		return err
	}
	copier.start(&running)
	lanes.Store(copier)
	repairer, err := repair.New(repair.Options{
		Zones: opts.Zones, Quorum: opts.Quorum.Quorum, Logger: opts.Logger, Registerer: opts.Registerer,
	})
	if err != nil {
		return err
	}
	running.start(repairer.Run)
	sweeper := newSweeper(opts, objects, replicated, single, func() *rpc.RetentionPins {
		ctx, cancel := context.WithTimeout(ctx, rightfulTimeout)
		defer cancel()
		if !guard.IsCurrent(ctx) { // Its agent knows nothing of what is stored since the restore.
			return nil
		}
		return service.RetentionPins()
	}, archived, repairer)
	running.start(sweeper.Run)
	service.Open(rpc.Store{
		Incarnation: single, Copier: copier, PoolStatus: copier.poolStatus, GC: sweeper, Missing: repairer.Missing,
	})
	front.ready()
	if followers != nil {
		id := frame.Identity{ClusterID: opts.ClusterID, BrokerID: opts.BrokerID, Incarnation: replicated}
		running.start(func(ctx context.Context) {
			if err := followers.RunStore(ctx, id); err != nil {
				opts.Logger.Error("relay: cannot open the store; followers get their records from the leader's daemon", "err", err)
			}
		})
	}
	<-ctx.Done()
	if err := context.Cause(ctx); errors.Is(err, fence.ErrFenced) {
		opts.Logger.Error("stopping: the broker's logs were restored on another host, so nothing that this one stores counts any more. "+
			"Stop the broker on this host and keep it stopped", "err", err)
		return err
	}
	return nil
}

// rightfulTimeout bounds how long the zones may take to say whether the broker was restored.
const rightfulTimeout = 5 * time.Second

// relayDrainTimeout is how long the brokers' replica fetchers have to move to direct connections: each does with its next
// request, after half a second if nothing is produced.
const relayDrainTimeout = time.Second

// newRelay returns nil if the relay is off.
func newRelay(opts Options) (*relay.Relay, error) {
	if opts.Relay.Listen == "" {
		return nil, nil
	}
	o := opts.Relay
	o.ClusterID, o.BrokerID, o.Logger, o.Registerer = opts.ClusterID, opts.BrokerID, opts.Logger, opts.Registerer
	o.Retention, o.Zones = opts.Retention, quorum.LocalFirst(opts.Zones, opts.Quorum.Local)
	return relay.New(o)
}

// claim takes an incarnation as soon as a quorum of zones lets it. It fails only if ctx ends: a daemon often starts
// before its network or its file systems are there.
func claim(ctx context.Context, zones *quorum.Bucket, service *rpc.Service, opts Options, kind incarnation.Kind) (
	uint32, error,
) {
	owner := incarnation.Self(opts.Version)
	owner.Kind = kind
	const (
		firstWait, longestWait = 100 * time.Millisecond, time.Second
		// attempt ends one that hangs, so that zones which are back are found.
		attempt     = 10 * time.Second
		logInterval = time.Minute
	)
	var logged time.Time
	for wait := firstWait; ; wait = min(2*wait, longestWait) {
		one, cancel := context.WithTimeout(ctx, attempt)
		number, err := incarnation.Claim(one, zones, opts.ClusterID, opts.BrokerID, owner)
		cancel()
		if err == nil {
			return number, nil
		}
		if ctx.Err() != nil {
			return 0, ctx.Err()
		}
		service.SetWaitReason(fmt.Sprintf("a quorum of zones: %v", err))
		if time.Since(logged) >= logInterval {
			logged = time.Now()
			opts.Logger.Warn("waiting for a quorum of zones; copies are rejected until then", "err", err)
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}
