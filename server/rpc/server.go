// Package rpc is the daemon's gRPC service. It validates requests, limits their memory, and maps errors. The
// packages below it do the work: combine writes frames, fetch reads them, incarnation numbers the daemon's starts.
package rpc

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	grpcprom "github.com/grpc-ecosystem/go-grpc-middleware/providers/prometheus"
	"github.com/grpc-ecosystem/go-grpc-middleware/v2/interceptors"
	"github.com/grpc-ecosystem/go-grpc-middleware/v2/interceptors/logging"
	"github.com/grpc-ecosystem/go-grpc-middleware/v2/interceptors/recovery"
	"github.com/grpc-ecosystem/go-grpc-middleware/v2/interceptors/selector"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/backends/quorum"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/catalog"
	"github.com/walbridge/walbridge/server/combine"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/lifecycle/gc"
	"github.com/walbridge/walbridge/server/segment"
)

// Copier makes sections durable; a *combine.Combiner.
type Copier interface {
	Copy(ctx context.Context, sections []frame.Section, waited time.Duration) (combine.Result, error)
	Stats() combine.Stats
}

// Bucket is what is stored, and the health of the zones; a *quorum.Bucket, or an *archive.Both.
type Bucket interface {
	catalog.Store
	Status() quorum.Status
}

// Relay proxies the broker's replica fetchers; a *relay.Relay.
type Relay interface {
	walbridgev1.RelayServiceServer
	Status() *walbridgev1.RelayStatus
	Topics() []*walbridgev1.RelayTopic
}

// Options configure a Service. Fields without a default are required.
type Options struct {
	ClusterID string
	BrokerID  int32
	Version   string
	Bucket    Bucket
	// HasArchive reports whether some of what is stored may have gone to an archive.
	HasArchive bool
	// MaxOpenTime is how long after its opening an object may still take frames.
	MaxOpenTime time.Duration
	// Relay carries followers' fetches; nil if it is off.
	Relay Relay
	// URLs maps zones to their addresses, without secrets.
	URLs map[string]string
	// MaxInflightBytes limits the copies accepted and not yet answered, MaxCopyBytes each of them.
	MaxInflightBytes, MaxCopyBytes int64
	// CopyTimeout limits a copy, from its header to its response.
	CopyTimeout time.Duration
	// GRPC has more options of the gRPC server: credentials, tracing.
	GRPC       []grpc.ServerOption
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Store stores copies. There is none until the daemon has an incarnation, which needs a quorum of zones.
type Store struct {
	Incarnation uint32
	Copier      Copier
	// PoolStatus describes the pre-warmed writers.
	PoolStatus func() *walbridgev1.PoolStatus
	// GC deletes old data.
	GC *gc.Collector
	// Missing returns how many objects of single replicas each zone lacks.
	Missing func() map[string]int
}

// Service implements walbridge.v1.WalService. It answers from the start, and accepts copies once it has a Store.
type Service struct {
	walbridgev1.UnimplementedWalServiceServer
	opts       Options
	started    time.Time
	store      atomic.Pointer[Store]
	waitingFor atomic.Pointer[string] // used while there is no store
	agent      agent
	logs       *segment.Logs
	fetcher    *catalog.Fetcher

	inflight     *inflight
	copiesFailed atomic.Uint64
	sourceBytes  prometheus.Counter
	listing      chan struct{}
	archived     chan struct{} // reads from the archive
	// stopping ends when the service stops. It ends streams that would otherwise continue.
	stopping context.Context
	stop     context.CancelFunc
}

// New returns the service. It starts nothing.
func New(opts Options) *Service {
	s := &Service{
		opts: opts, started: time.Now(), inflight: newInflight(opts.MaxInflightBytes), listing: make(chan struct{}, 1),
		archived: make(chan struct{}, 4),
		logs:     segment.NewLogs(opts.ClusterID, opts.BrokerID),
		fetcher:  catalog.NewFetcher(opts.ClusterID, opts.Bucket),
	}
	s.stopping, s.stop = context.WithCancel(context.Background())
	s.SetWaitReason("a quorum of zones")
	s.sourceBytes = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "walbridge_server_source_bytes_total", Help: "Bytes uploaded directly from the broker's segment files.",
	})
	opts.Registerer.MustRegister(s.sourceBytes,
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "walbridge_server_inflight_bytes", Help: "Bytes of upload requests in progress.",
		}, func() float64 { return float64(s.inflight.used()) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "walbridge_server_uploads_failed_total", Help: "Failed upload requests.",
		}, func() float64 { return float64(s.copiesFailed.Load()) }),
	)
	s.agent.register(opts.Registerer)
	return s
}

// SetWaitReason sets what the service is waiting for until Open is called.
func (s *Service) SetWaitReason(reason string) { s.waitingFor.Store(&reason) }

// Open makes the service accept copies.
func (s *Service) Open(store Store) { s.store.Store(&store) }

// Stop ends listings and similar streams, which could otherwise run for hours. Copies and fetches finish.
func (s *Service) Stop() { s.stop() }

// GRPC returns a gRPC server with s, health and reflection, and the health service to update.
func (s *Service) GRPC() (*grpc.Server, *health.Server) {
	metrics := grpcprom.NewServerMetrics(grpcprom.WithServerHandlingTimeHistogram())
	s.opts.Registerer.MustRegister(metrics)
	panicked := recovery.WithRecoveryHandlerContext(func(ctx context.Context, p any) error {
		s.opts.Logger.ErrorContext(ctx, "panic in a request", "err", fmt.Sprint(p))
		return status.Errorf(codes.Internal, "internal error: %v", p)
	})
	log := logging.LoggerFunc(func(ctx context.Context, _ logging.Level, msg string, fields ...any) {
		s.opts.Logger.DebugContext(ctx, msg, fields...)
	})
	finished := logging.WithLogOnEvents(logging.FinishCall)
	// The interceptor builds its fields even if the log level drops them.
	debug := selector.MatchFunc(func(ctx context.Context, _ interceptors.CallMeta) bool {
		return s.opts.Logger.Enabled(ctx, slog.LevelDebug)
	})
	options := append(slices.Clone(s.opts.GRPC),
		grpc.StatsHandler(connections{}),
		grpc.InTapHandle(admit),
		grpc.ForceServerCodecV2(newCodec()),
		experimental.BufferPool(&buffers{}),
		grpc.MaxRecvMsgSize(maxMessageBytes),
		grpc.MaxConcurrentStreams(maxStreams),
		grpc.InitialWindowSize(windowBytes),
		grpc.InitialConnWindowSize(4*windowBytes),
		grpc.ConnectionTimeout(5*time.Second),
		grpc.KeepaliveParams(keepalive.ServerParameters{
			MaxConnectionIdle: idleTimeout, Time: time.Minute, Timeout: 20 * time.Second,
		}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
		grpc.ChainUnaryInterceptor(metrics.UnaryServerInterceptor(),
			selector.UnaryServerInterceptor(logging.UnaryServerInterceptor(log, finished), debug),
			recovery.UnaryServerInterceptor(panicked)),
		grpc.ChainStreamInterceptor(metrics.StreamServerInterceptor(),
			selector.StreamServerInterceptor(logging.StreamServerInterceptor(log, finished), debug),
			s.boundStream, recovery.StreamServerInterceptor(panicked)),
	)
	g := grpc.NewServer(options...)
	walbridgev1.RegisterWalServiceServer(g, s)
	if s.opts.Relay != nil {
		walbridgev1.RegisterRelayServiceServer(g, s.opts.Relay)
	}
	h := health.NewServer()
	grpc_health_v1.RegisterHealthServer(g, h)
	reflection.Register(g)
	metrics.InitializeMetrics(g)
	return g, h
}
