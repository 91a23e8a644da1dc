package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"google.golang.org/grpc"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/metered"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/daemon/socketauth"
	"github.com/walbridge/walbridge/server/daemon/tracing"
	"github.com/walbridge/walbridge/server/relay/cost"
)

// ErrConfig is wrapped by startup errors that require a configuration change, such as an unknown user.
var ErrConfig = errors.New("invalid configuration")

// Environment holds the dependencies that the binary supplies to [Serve]. All fields are required.
type Environment struct {
	Version string
	// Registry collects the daemon's metrics.
	Registry *prometheus.Registry
	// OpenBucket returns a bucket without blocking. timeout applies to each later attempt to connect to it.
	OpenBucket func(bucketURL string, timeout time.Duration, logger *slog.Logger) backends.Bucket
	// LookupProxy returns the HTTP proxy that requests to a bucket use, or "".
	LookupProxy func(ctx context.Context, bucketURL string) string
	// LoadPrices returns the class and prices of the buckets. After an error, which is logged, its result is still used.
	LoadPrices func(*config.Config) (cost.Storage, error)
	// ReloadConfig is called on SIGHUP.
	ReloadConfig func() (*config.Config, error)
}

// Serve sets up the process and calls [Run]. It configures logging, the Go garbage collector, listeners, metrics,
// tracing, SIGHUP handling and systemd notifications.
func Serve(ctx context.Context, c *config.Config, env Environment) error {
	logger, level := newLogger(c.Log)
	if err := protectMemory(); err != nil {
		return fmt.Errorf("disable core dumps: %w", err)
	}
	TuneGC()
	limitMemory(c)
	registry := env.Registry
	registry.MustRegister(collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	storage, err := env.LoadPrices(c)
	if err != nil {
		logger.Warn("cannot load relay.prices; using the list prices", "err", err)
	}
	period, err := watchdogPeriod()
	if err != nil {
		return err
	}
	brokerUID, err := LookupBrokerUID(c.Socket)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrConfig, err)
	}
	var options []grpc.ServerOption
	var tracer *tracing.Tracer
	if c.Tracing.Endpoint != "" {
		tracer, err = tracing.New(ctx, tracing.Options{
			Endpoint: c.Tracing.Endpoint, Headers: c.Tracing.Headers, SampleRatio: c.Tracing.SampleRatio,
			Version: env.Version,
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
	l := socketauth.Listen(inner, socketauth.Options{
		BrokerUID: brokerUID, Max: c.Limits.Connections, Logger: logger, Registerer: registry,
	})
	openBucket := func(z config.Zone, timeout time.Duration) backends.Bucket {
		b := metered.Wrap(env.OpenBucket(z.URL, timeout, logger.With("zone", z.Name)), z.Name, registry)
		if tracer != nil {
			b = tracer.Wrap(b, z.Name)
		}
		return b
	}
	reloads := &reloader{
		load: env.ReloadConfig, running: *c, level: level, listener: l, logger: logger,
	}
	ctx, cancel := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()
	background.Go(func() { reloads.run(ctx) })

	o := Options{
		Config: c, Version: env.Version, GRPC: options, Storage: storage, Logger: logger, Registerer: registry,
		// systemd starts the broker after this notification, so it must not wait for the agent or the buckets.
		OnListening: func() { notify(logger, notifyReady) },
		OnIdentity: func(cluster string, broker int32) {
			logger.Info("identified the broker", "cluster_id", cluster, "broker_id", broker)
			if tracer != nil {
				tracer.SetBroker(cluster, broker)
			}
		},
		OnReady: func() {
			logger.Info("serving", "version", env.Version, "listen", l.Addr().String(),
				"zones", len(c.Zones), "quorum", c.Quorum)
		},
		OnStopping: func() { notify(logger, notifyStopping) },
		OnHeartbeat: func() {
			liveness.heartbeat()
			notify(logger, notifyWatchdog)
		},
		HeartbeatInterval: period,
	}
	o.Proxies = map[string]string{}
	for _, z := range c.Zones {
		o.Proxies[z.Name] = env.LookupProxy(ctx, z.URL)
		o.Zones = append(o.Zones, backends.Zone{Name: z.Name, Bucket: openBucket(z, time.Duration(c.Timeouts.Write))})
	}
	if c.Archive != "" {
		o.Archive = openBucket(config.Zone{Name: config.ArchiveName, URL: c.Archive}, time.Minute)
	}
	return Run(ctx, l, o)
}

func closeTracer(t *tracing.Tracer, logger *slog.Logger) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if err := t.Close(ctx); err != nil {
		logger.Warn("cannot flush traces", "err", err)
	}
}
