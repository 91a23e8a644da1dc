package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"google.golang.org/grpc"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/metered"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/pool"
	"github.com/walbridge/walbridge/server/catalog"
	"github.com/walbridge/walbridge/server/combine"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/daemon/peercred"
	"github.com/walbridge/walbridge/server/daemon/tracing"
	"github.com/walbridge/walbridge/server/lifecycle/archive"
	"github.com/walbridge/walbridge/server/relay"
	"github.com/walbridge/walbridge/server/relay/cost"
)

// ErrConfig is wrapped by startup errors that require a configuration change, such as an unknown user or an
// unreadable certificate.
var ErrConfig = errors.New("invalid configuration")

// Environment holds the dependencies that the binary supplies to [Serve]. All fields are required.
type Environment struct {
	Version string
	// Registry collects the daemon's metrics.
	Registry *prometheus.Registry
	// OpenBucket returns a bucket without blocking. timeout applies to each later attempt to connect to it.
	OpenBucket func(bucketURL string, timeout time.Duration, logger *slog.Logger) backends.Bucket
	// LoadPrices returns the prices for the reported savings. An error is logged and does not prevent startup.
	LoadPrices func(*config.Config) (cost.Prices, error)
	// ReloadConfig is called on SIGHUP.
	ReloadConfig func() (*config.Config, error)
}

// Serve sets up the process and calls [Run]. It configures logging, the Go garbage collector, listeners, TLS, metrics,
// tracing, SIGHUP handling and systemd notifications.
func Serve(ctx context.Context, c *config.Config, env Environment) error {
	logger, level := newLogger(c.Log)
	TuneGC()
	limitMemory(c)
	registry := env.Registry
	registry.MustRegister(collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	prices, err := env.LoadPrices(c)
	if err != nil {
		logger.Warn("the relay's savings are not shown in dollars", "err", err)
	}
	period, err := watchdogPeriod()
	if err != nil {
		return err
	}
	allow, err := ResolveAllowList(c.Socket)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrConfig, err)
	}
	var options []grpc.ServerOption
	var certs *certificates
	if c.TLS.Enabled() {
		if certs, err = loadCertificates(c.TLS); err != nil {
			return fmt.Errorf("%w: %w", ErrConfig, err)
		}
		if !strings.HasPrefix(c.Listen, "unix:") {
			options = append(options, grpc.Creds(certs.credentials()))
		}
	}
	var tracer *tracing.Tracer
	if c.Tracing.Endpoint != "" {
		tracer, err = tracing.New(ctx, tracing.Options{
			Endpoint: c.Tracing.Endpoint, Headers: c.Tracing.Headers, Sample: c.Tracing.SampleRatio,
			Version: env.Version, Cluster: c.ClusterID, Broker: c.BrokerID,
		})
		if err != nil {
			return err
		}
		defer closeTracer(tracer, logger)
		options = append(options, tracer.Server())
	}
	liveness := newLivenessHandler(3 * period)
	stopHTTP, err := serveHTTP(c, registry, liveness, logger)
	if err != nil {
		return err
	}
	defer stopHTTP()
	inner, err := openListener(c)
	if err != nil {
		return err
	}
	l := peercred.Listen(inner, peercred.Options{
		Allow: allow, Max: c.Limits.Connections, Logger: logger, Registerer: registry,
	})
	openBucket := func(z config.Zone, timeout time.Duration) backends.Bucket {
		b := metered.Wrap(env.OpenBucket(z.URL, timeout, logger.With("zone", z.Name)), z.Name, registry)
		if tracer != nil {
			b = tracer.Wrap(b, z.Name)
		}
		return b
	}
	reloads := &reloader{
		load: env.ReloadConfig, running: *c, level: level, listener: l, certificates: certs, logger: logger,
	}
	ctx, cancel := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()
	background.Go(func() { reloads.run(ctx) })

	o := daemonOptions(c)
	o.Version, o.URLs, o.GRPC = env.Version, map[string]string{}, options
	for _, z := range c.Zones {
		o.Zones = append(o.Zones, backends.Zone{Name: z.Name, Bucket: openBucket(z, time.Duration(c.Timeouts.Write))})
		o.URLs[z.Name] = backends.RedactURL(z.URL)
	}
	o.Logger, o.Registerer, o.Relay.Prices = logger, registry, prices
	if c.Archive != "" {
		o.Archive = openBucket(config.Zone{Name: config.ArchiveName, URL: c.Archive}, time.Minute)
	}
	if certs != nil {
		o.Relay.TLS = certs.relay
	}
	o.AlivePeriod = period
	o.Alive = func() {
		liveness.heartbeat()
		notify(logger, notifyWatchdog)
	}
	// systemd starts the broker after this. It needs the socket, but must not wait for zones.
	o.Listening = func() { notify(logger, notifyReady) }
	o.Ready = func() {
		logger.Info("serving", "version", env.Version, "listen", l.Addr().String(),
			"zones", len(c.Zones), "quorum", c.Quorum)
	}
	o.Stopping = func() { notify(logger, notifyStopping) }
	if c.BucketlessZone != "" {
		logger.Warn("no bucket is in this host's zone", "zone", c.BucketlessZone, "local_zone", c.LocalZone)
	}
	return Run(ctx, l, o)
}

// daemonOptions converts the configuration to the daemon's options.
func daemonOptions(c *config.Config) Options {
	subjects, _ := c.Relay.Subjects() // They were checked.
	return Options{
		ClusterID: c.ClusterID, BrokerID: c.BrokerID,
		Quorum: quorum.Options{
			Quorum: c.Quorum, Local: c.LocalZone, ZoneTimeout: time.Duration(c.Timeouts.Write),
			ReadTimeout: time.Duration(c.Timeouts.Read), MaxLateBytes: int64(c.Limits.StragglerBytes),
		},
		Combine: combine.Options{
			Writers: c.Combine.Writers, Linger: time.Duration(c.Combine.Linger), MaxFrameBytes: int64(c.Combine.FrameBytes),
			MaxCopyBytes: int64(c.Limits.CopyBytes), FrameTimeout: time.Duration(c.Timeouts.Copy),
			// A quorum decides within the zones' timeout; this is for a stuck one.
			AttemptTimeout: time.Duration(c.Timeouts.Write) * 3 / 2,
			Rotation: combine.Rotation{
				Appends: c.Combine.MaxFramesPerObject, Bytes: int64(c.Combine.MaxObjectSize), Age: time.Duration(c.Combine.ObjectAge),
			},
		},
		Pool: pool.Options[combine.Object]{
			MinDepth: c.Pool.MinDepth, MaxDepth: c.Pool.MaxDepth, LoadConcurrency: c.Pool.LoadConcurrency,
			MaxItemAge: time.Duration(c.Pool.MaxItemAge),
		},
		Retention: time.Duration(c.Retention),
		Relay: relay.Options{
			Listen: strings.TrimPrefix(c.Relay.Listen, "tcp://"), StoreTimeout: time.Duration(c.Relay.StoreTimeout),
			Subjects: subjects, BufferSize: int64(c.Relay.BufferSize), Policy: cost.Policy{
				Requests: c.Relay.RequestsPerSecond, MinObjectSize: int64(c.Relay.MinObjectSize), Linger: time.Duration(c.Relay.Linger),
			},
		},
		MaxInflightBytes: int64(c.Limits.InflightBytes), MaxCopyBytes: int64(c.Limits.CopyBytes),
		CopyTimeout: time.Duration(c.Timeouts.Copy), DrainTimeout: time.Duration(c.Timeouts.Drain),
	}
}

// limitMemory makes the garbage collector work harder when the heap exceeds what the configured limits allow, unless
// GOMEMLIMIT is set.
func limitMemory(c *config.Config) {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	rest := int64(160 << 20)
	if c.Relay.Listen != "" {
		rest += int64(c.Relay.BufferSize)
	}
	if c.Archive != "" {
		rest += archive.Memory
	}
	held := c.Limits.InflightBytes + catalog.FetchMemory + config.Bytes(len(c.Zones))*c.Limits.StragglerBytes
	debug.SetMemoryLimit(int64(held) + rest)
}

func closeTracer(t *tracing.Tracer, logger *slog.Logger) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if err := t.Close(ctx); err != nil {
		logger.Warn("cannot send the last traces", "err", err)
	}
}
