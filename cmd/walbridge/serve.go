package main

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/metered"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/pool"
	"github.com/walbridge/walbridge/server/combine"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/daemon/peercred"
	"github.com/walbridge/walbridge/server/daemon/tracing"
	"github.com/walbridge/walbridge/server/fence"
	"github.com/walbridge/walbridge/server/fetch"
	"github.com/walbridge/walbridge/server/lifecycle/archive"
	"github.com/walbridge/walbridge/server/relay"
	"github.com/walbridge/walbridge/server/relay/breakeven"
)

func serveCommand() *cobra.Command {
	var path string
	c := &cobra.Command{
		Use:   "serve",
		Short: "Run the daemon beside a broker",
		Long: `Serve runs the daemon until SIGTERM or SIGINT. Then it finishes accepted copies, within timeouts.drain, and exits
with 0. It exits with 2 if the configuration is wrong, and with 4 if the broker's logs were restored on another host. Until a
quorum of its zones is available, it rejects copies. SIGHUP reloads the configuration and logs which changes apply at once and
which need a restart.

If WALBRIDGE_STOP_AT_EOF is set, it also stops when its standard input ends. The broker's agent sets it for the daemon that it
starts, which so ends with the broker.`,
		Example: "  walbridge serve --config /etc/walbridge/walbridge.yaml",
		Args:    exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := loadConfig(path)
			if err != nil {
				return err
			}
			// A panic, or systemd's watchdog, has to end it by a signal. Go's own way is status 2, which means a wrong configuration, and
			// with that systemd would not start it again.
			debug.SetTraceback("crash")
			ctx := cmd.Context()
			if os.Getenv("WALBRIDGE_STOP_AT_EOF") != "" {
				ctx = untilEOF(ctx, cmd.InOrStdin())
			}
			return serve(ctx, path, c)
		},
	}
	addConfigFlag(c, &path)
	return c
}

// untilEOF returns a context that ends with r, too.
func untilEOF(ctx context.Context, r io.Reader) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, r) // An error is the end, too.
	}()
	return ctx
}

func serve(ctx context.Context, path string, c *config.Config) (err error) {
	logger, level := newLogger(c.Log)
	daemon.TuneGC()
	limitMemory(c)
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	prices, err := pricesOf(c)
	if err != nil { // They are only shown.
		logger.Warn("the relay's savings are not shown in dollars", "err", err)
	}
	period, err := watchdogPeriod()
	if err != nil {
		return err
	}
	allow, err := allowed(c.Socket)
	if err != nil {
		return exitError{exitUsage, err}
	}
	var options []grpc.ServerOption
	var certs *certificates
	if c.TLS.Enabled() {
		if certs, err = loadCertificates(c.TLS); err != nil {
			return exitError{exitUsage, err}
		}
		if !strings.HasPrefix(c.Listen, "unix:") {
			options = append(options, grpc.Creds(certs.credentials()))
		}
	}
	var tracer *tracing.Tracer
	if c.Tracing.Endpoint != "" {
		tracer, err = tracing.New(ctx, tracing.Options{
			Endpoint: c.Tracing.Endpoint, Headers: c.Tracing.Headers, Sample: c.Tracing.SampleRatio,
			Version: buildVersion(), Cluster: c.ClusterID, Broker: c.BrokerID,
		})
		if err != nil {
			return err
		}
		defer closeTracer(tracer, logger)
		options = append(options, tracer.Server())
	}
	alive := newVitality(3 * period)
	stopHTTP, err := serveHTTP(c, registry, alive, logger)
	if err != nil {
		return err
	}
	defer stopHTTP()
	inner, err := listen(c)
	if err != nil {
		return err
	}
	l := peercred.Listen(inner, peercred.Options{Allow: allow, Max: c.Limits.Connections, Logger: logger, Registerer: registry})
	zones, urls := zonesOf(c, logger, registry, tracer)
	reloads := &reloader{path: path, running: *c, level: level, listener: l, certificates: certs, logger: logger}
	ctx, cancel := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()
	background.Go(func() { reloads.run(ctx) })

	o := daemonOptions(c)
	o.Version, o.Zones, o.URLs, o.GRPC = buildVersion(), zones, urls, options
	o.Logger, o.Registerer, o.Relay.Prices = logger, registry, prices
	for _, z := range c.Buckets()[len(c.Zones):] {
		o.Archive = watched(z, time.Minute, logger, registry, tracer)
	}
	if certs != nil {
		o.Relay.TLS = certs.relay
	}
	o.AlivePeriod = period
	o.Alive = func() {
		alive.sign()
		notify(logger, notifyAlive)
	}
	// systemd starts the broker after this. It needs the socket, but must not wait for zones.
	o.Listening = func() { notify(logger, notifyReady) }
	o.Ready = func() {
		logger.Info("serving", "version", buildVersion(), "listen", l.Addr().String(), "zones", len(zones), "quorum", c.Quorum)
	}
	o.Stopping = func() { notify(logger, notifyStopping) }
	if c.BucketlessZone != "" {
		logger.Warn("no bucket is in this host's zone", "zone", c.BucketlessZone, "local_zone", c.LocalZone)
	}
	err = daemon.Run(ctx, l, o)
	if errors.Is(err, fence.ErrFenced) {
		return exitError{exitFenced, err}
	}
	return err
}

// daemonOptions converts the configuration to the daemon's options.
func daemonOptions(c *config.Config) daemon.Options {
	subjects, _ := c.Relay.Subjects() // They were checked.
	return daemon.Options{
		ClusterID: c.ClusterID, BrokerID: c.BrokerID,
		Quorum: quorum.Options{
			Quorum: c.Quorum, Local: c.LocalZone, ZoneTimeout: time.Duration(c.Timeouts.Write),
			ReadTimeout: time.Duration(c.Timeouts.Read), MaxLateBytes: int64(c.Limits.StragglerBytes),
		},
		Combine: combine.Options{
			Lanes: c.Combine.Lanes, Linger: time.Duration(c.Combine.Linger), MaxFrameBytes: int64(c.Combine.FrameBytes),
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
		Fetch: fetchOptions(c), Retention: time.Duration(c.Retention),
		Relay: relay.Options{
			Listen: strings.TrimPrefix(c.Relay.Listen, "tcp://"), StoreTimeout: time.Duration(c.Relay.StoreTimeout),
			Subjects: subjects, BufferSize: int64(c.Relay.BufferSize), Policy: breakeven.Policy{
				Requests: c.Relay.RequestsPerSecond, MinObjectSize: int64(c.Relay.MinObjectSize), Linger: time.Duration(c.Relay.Linger),
			},
		},
		MaxInflightBytes: int64(c.Limits.InflightBytes), MaxCopyBytes: int64(c.Limits.CopyBytes),
		CopyTimeout: time.Duration(c.Timeouts.Copy), DrainTimeout: time.Duration(c.Timeouts.Drain),
	}
}

// fetchOptions allows reads of everything that can be written: a frame of one copy, with the largest possible index,
// from any zone.
func fetchOptions(c *config.Config) fetch.Options {
	const least, index = 128 << 20, 64 << 20
	return fetch.Options{
		CacheBytes:      int64(c.Limits.CacheBytes),
		MaxLoadingBytes: max(least, int64(max(c.Limits.CopyBytes, c.Combine.FrameBytes))+index),
		LoadTimeout:     time.Duration(len(c.Zones)+1) * time.Duration(c.Timeouts.Read),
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
	held := c.Limits.InflightBytes + c.Limits.CacheBytes + config.Bytes(len(c.Zones))*c.Limits.StragglerBytes
	debug.SetMemoryLimit(int64(held) + rest)
}

func closeTracer(t *tracing.Tracer, logger *slog.Logger) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if err := t.Close(ctx); err != nil {
		logger.Warn("cannot send the last traces", "err", err)
	}
}

// zonesOf returns the configured zones, and their addresses by name without secrets. Each zone is opened on first use.
func zonesOf(c *config.Config, logger *slog.Logger, registry prometheus.Registerer, tracer *tracing.Tracer) (
	zones []backends.Zone, urls map[string]string,
) {
	urls = map[string]string{}
	for _, z := range c.Zones {
		zones = append(zones, backends.Zone{Name: z.Name, Bucket: watched(z, time.Duration(c.Timeouts.Write), logger, registry, tracer)})
		urls[z.Name] = config.Redact(z.URL)
	}
	return zones, urls
}

// watched returns a store with metrics and traces, which is opened on first use.
func watched(z config.Zone, timeout time.Duration, logger *slog.Logger, registry prometheus.Registerer, tracer *tracing.Tracer) backends.Bucket {
	b := metered.Wrap(openLater(z, timeout, logger), z.Name, registry)
	if tracer != nil {
		b = tracer.Wrap(b, z.Name)
	}
	return b
}

// openStores returns stores for a command that reads or deletes much and logs nothing. Each is opened on first use.
func openStores(zones []config.Zone) []backends.Zone {
	var stores []backends.Zone
	for _, z := range zones {
		stores = append(stores, backends.Zone{Name: z.Name, Bucket: openLater(z, time.Minute, slog.New(slog.DiscardHandler))})
	}
	return stores
}

// openLater returns a zone that is opened on first use, within the timeout.
func openLater(z config.Zone, timeout time.Duration, logger *slog.Logger) backends.Bucket {
	closed, _ := parseZone(z.URL) // The configuration was checked.
	// Once is enough to say why the zone does not open. The quorum says that it is down, and when it is back.
	var failed atomic.Bool
	logger = slog.New(silenced{logger.Handler(), &failed})
	return newLazyZone(closed.caps, func(ctx context.Context) (backends.Bucket, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		b, err := openZone(ctx, z.URL, logger.With("zone", z.Name))
		failed.Store(err != nil)
		return b, config.RedactError(err, z.URL)
	})
}
