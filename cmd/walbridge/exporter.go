package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/agentclient"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/exporter"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/ledger"
	"github.com/walbridge/walbridge/server/relay/cost"
)

const (
	// minSeries leaves room for named series next to those for the rest of four zones and the unknown one.
	minSeries = 100
	// exporterTimeout applies to listing the brokers, and to reading the header of a scrape.
	exporterTimeout = 10 * time.Second
)

type exporterOptions struct {
	kafka         kafkaFlags
	listen        string
	interval      time.Duration
	maxSeries     int
	cloud, prices string
	output        outputFormat
}

func exporterCommand() *cobra.Command {
	var o exporterOptions
	cmd := &cobra.Command{
		Use:   "exporter",
		Short: "Serve a cluster's cross-AZ bill to Prometheus",
		Long: `Poll the agents of all brokers, and serve bytes and dollars by direction, zone pair, topic and
application at /metrics. Run one exporter for each cluster. It needs no daemon and no bucket, and only
Describe on the cluster.

The largest topics and applications get a series of their own, up to --max-series, and the rest is
labeled "(other)". The metrics have no authentication, and reveal the names of topics and principals.

The cloud is detected from broker.rack. To override its price, pass a YAML file with an entry such as
"cross_az_gb: 0.012". It logs only changes of the brokers that do not report, in the format of --output.`,
		Example: `  walbridge exporter --bootstrap-server broker-1:9092
  walbridge exporter --bootstrap-server broker-1:9093 --command-config client.properties --listen :9478`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if _, _, err := net.SplitHostPort(o.listen); err != nil {
				return usageErrorf("--listen %q: must be host:port or :port", o.listen)
			}
			switch {
			case o.kafka.bootstrap == "":
				return usageErrorf("--bootstrap-server is required")
			case o.interval < time.Second:
				return usageErrorf("--interval %v: must be 1s or more", o.interval)
			case o.maxSeries < minSeries:
				return usageErrorf("--max-series %d: must be %d or more", o.maxSeries, minSeries)
			}
			return o.run(cmd.Context(), cmd.ErrOrStderr())
		},
	}
	flags := cmd.Flags()
	o.kafka.addFlags(cmd)
	flags.StringVar(&o.listen, "listen", "localhost:9478", "address of the metrics: host:port")
	flags.DurationVar(&o.interval, "interval", 10*time.Second, "time between two polls of the agents")
	flags.IntVar(&o.maxSeries, "max-series", 2000, "limit of the series of each traffic metric")
	flags.StringVar(&o.cloud, "cloud", "", "price list: aws-us-east-1, aws, gcp or azure (default: detected)")
	flags.StringVar(&o.prices, "prices", "", "YAML file with price overrides")
	o.output.addFlag(cmd)
	return cmd
}

func (o *exporterOptions) run(ctx context.Context, stderr io.Writer) error {
	kafka, err := o.kafka.newClient()
	if err != nil {
		return err
	}
	defer kafka.Close()
	agents := &agentPoller{kafka: kafka, log: slog.New(slog.NewTextHandler(stderr, nil))}
	if o.output == "json" {
		agents.log = slog.New(slog.NewJSONHandler(stderr, nil))
	}
	if err = agents.listBrokers(ctx); err != nil {
		return fmt.Errorf("cluster at %s: %w", o.kafka.bootstrap, err)
	}
	first := agents.poll(ctx)
	if first.Reporting == 0 {
		return errors.New("no broker returned its traffic; load the agent on the brokers, and grant Describe on the cluster")
	}
	options, err := o.exporterOptions(first.Zones)
	if err != nil {
		return exitError{exitUsage, err}
	}
	metrics := exporter.New(options)
	metrics.Add(first)

	listener, err := net.Listen("tcp", o.listen)
	if err != nil {
		return err
	}
	var latest atomic.Pointer[exporter.Poll]
	latest.Store(&first)
	defer showProgress(stderr, func() string {
		p := latest.Load()
		return fmt.Sprintf("serving http://%v/metrics; %d of %d brokers report", listener.Addr(), p.Reporting, p.Reporting+p.Missing)
	})()

	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return serveMetrics(ctx, listener, metrics) })
	group.Go(func() error {
		for tick := time.Tick(o.interval); ; {
			select {
			case <-tick:
			case <-ctx.Done():
				return nil
			}
			_ = agents.listBrokers(ctx) // The known brokers are polled anyway, and count as missing if they fail too.
			p := agents.poll(ctx)
			metrics.Add(p)
			latest.Store(&p)
		}
	})
	return group.Wait()
}

func (o *exporterOptions) exporterOptions(zones []string) (exporter.Options, error) {
	known := cost.ListPrices()
	cloud, _ := known.Detect(zones)
	if o.cloud != "" {
		var err error
		if cloud, err = known.Cloud(o.cloud); err != nil {
			return exporter.Options{}, fmt.Errorf("--cloud %w", err)
		}
	}
	prices := cost.Prices{}
	maps.Copy(prices, cloud.Prices[cost.Zonal])
	if o.prices != "" {
		if err := prices.Replace(o.prices); err != nil {
			return exporter.Options{}, fmt.Errorf("--prices: %w", err)
		}
	}
	if _, isKnown := prices[cost.CrossZone]; !isKnown {
		return exporter.Options{}, fmt.Errorf("cannot detect the cloud from the zones %s: pass --cloud, or --prices with a file that sets %v",
			strings.Join(zones, ", "), cost.CrossZone)
	}
	return exporter.Options{MaxSeries: o.maxSeries, Network: ledger.NetworkOf(cloud.Name), Prices: prices}, nil
}

// serveMetrics returns when ctx is done, or if the listener fails.
func serveMetrics(ctx context.Context, listener net.Listener, collector prometheus.Collector) error {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collector)
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{MaxRequestsInFlight: 4}))
	mux.HandleFunc("GET /livez", func(http.ResponseWriter, *http.Request) {})
	server := &http.Server{Handler: mux, ReadHeaderTimeout: exporterTimeout, WriteTimeout: time.Minute, IdleTimeout: 5 * time.Minute}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// agentPoller queries the agents of a cluster whose brokers come and go.
type agentPoller struct {
	kafka   *kgo.Client
	log     *slog.Logger
	meter   ledger.Meter
	brokers []int32
	missing []int32
}

// listBrokers keeps the previous list if it fails.
func (p *agentPoller) listBrokers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, exporterTimeout)
	defer cancel()
	brokers, err := kadm.NewClient(p.kafka).ListBrokers(ctx)
	if err != nil {
		return err
	}
	p.brokers = brokers.NodeIDs()
	return nil
}

func (p *agentPoller) poll(ctx context.Context) exporter.Poll {
	ids := slices.Sorted(slices.Values(p.brokers))
	accounts := agentclient.PollAccounts(ctx, p.kafka, ids).Accounts
	interval := p.meter.Add(accounts)
	missing := slices.DeleteFunc(ids, func(id int32) bool { return accounts[id] != nil })
	switch {
	case ctx.Err() != nil || slices.Equal(missing, p.missing):
	case len(missing) > 0:
		p.log.Warn("exporter: brokers do not report; their traffic is missing", "brokers", missing)
	default:
		p.log.Info("exporter: all brokers report")
	}
	p.missing = missing
	zones := slices.Compact(slices.Sorted(maps.Values(p.meter.BrokerZones())))
	zones = slices.DeleteFunc(zones, func(zone string) bool { return zone == "" })
	return exporter.Poll{Interval: interval, Zones: zones, Reporting: len(accounts), Missing: len(missing)}
}
