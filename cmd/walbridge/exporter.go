package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"strings"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/report/exporter"
	"github.com/walbridge/walbridge/report/ledger"
	"github.com/walbridge/walbridge/server/cost"
)

// minSeries is the lowest --max-series. Each direction and pair of zones needs a series for its "(other)" traffic.
// With four zones and the unknown zone, this limit still leaves series for named topics and applications.
const minSeries = 100

type exporterOptions struct {
	kafka     kafkaFlags
	subnets   subnetsFlag
	listen    listenFlag
	maxSeries int
	cloud     cloudFlag
	// prices is the path of a file with price overrides.
	prices string
	output outputFormat
}

func exporterCommand() *cobra.Command {
	var o exporterOptions
	cmd := &cobra.Command{
		Use:   "exporter",
		Short: "Serve a cluster's cross-AZ bill to Prometheus",
		Long: `Serve bytes and dollars by direction, zone pair, topic and application at /metrics. Each scrape polls all
brokers. Run one exporter for each cluster. It needs no daemon and no bucket.

A broker with the agent is measured, which needs only Describe on the cluster. A broker without the agent
is estimated as in walbridge savings, which also needs Describe on all topics and groups.

The largest topics and applications get a series of their own, up to --max-series, and the rest is
labeled "(other)". The metrics have no authentication, and reveal the names of topics and principals.

--cloud and --prices work as in walbridge savings. --output sets the format of the log.`,
		Example: `  walbridge exporter --bootstrap-server broker-1:9092
  walbridge exporter --bootstrap-server broker-1:9093 --command-config client.properties --listen :9478`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case o.kafka.bootstrap == "":
				return usageErrorf("--bootstrap-server is required")
			case o.maxSeries < minSeries:
				return usageErrorf("--max-series %d: must be %d or more", o.maxSeries, minSeries)
			}
			return o.run(cmd.Context(), cmd.ErrOrStderr())
		},
	}
	flags := cmd.Flags()
	o.kafka.addFlags(cmd)
	o.subnets.addFlag(cmd)
	o.listen.addFlag(cmd, "localhost:9478")
	flags.IntVar(&o.maxSeries, "max-series", 2000, "maximum number of series for each traffic metric")
	o.cloud.addFlag(cmd)
	flags.StringVar(&o.prices, "prices", "", "YAML file with price overrides")
	o.output.addFlag(cmd)
	return cmd
}

func (o *exporterOptions) run(ctx context.Context, stderr io.Writer) error {
	overrides, err := readPrices(o.prices)
	if err != nil {
		return err
	}
	kafka, err := o.kafka.connect(ctx)
	if err != nil {
		return err
	}
	defer kafka.Close()
	poller := &exporter.Poller{Client: kafka, Subnets: o.subnets.Lookup, Platform: o.cloud.platform, Log: o.output.newLogger(stderr)}
	first, err := poller.Start(ctx)
	if err != nil {
		return fmt.Errorf("cluster at %s: %w", o.kafka.bootstrap, err)
	}
	if err = o.subnets.check(first.Cluster); err != nil {
		return err
	}
	options, err := o.metricsOptions(first.Cluster, overrides)
	if err != nil {
		return exitError{exitUsage, err}
	}
	metrics := exporter.New(options)
	metrics.Add(first)

	listener, err := net.Listen("tcp", string(o.listen))
	if err != nil {
		return err
	}
	var latest atomic.Pointer[exporter.Poll]
	latest.Store(&first)
	stopProgress := console.ShowProgress(stderr, func() string {
		poll := latest.Load()
		return fmt.Sprintf("serving http://%v/metrics; brokers: %d measured, %d estimated, %d missing",
			listener.Addr(), poll.Reporting, poll.Estimated, poll.Missing)
	})
	defer stopProgress()

	labeled := prometheus.WrapCollectorWith(prometheus.Labels{"kafka_cluster": first.Cluster.ID}, metrics)
	trigger := exporter.NewTrigger()
	mux := newMetricsMux(trigger.Wrap(metricsHandler(labeled)))
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return serveHTTP(ctx, listener, mux) })
	group.Go(func() error {
		trigger.Run(ctx, func() {
			poll := poller.Next(ctx)
			metrics.Add(poll)
			latest.Store(&poll)
		})
		return nil
	})
	return group.Wait()
}

// metricsOptions returns the exporter's options, with the cluster's prices.
func (o *exporterOptions) metricsOptions(c cluster.Cluster, overrides cost.Prices) (exporter.Options, error) {
	cloud := o.cloud.prices(c)
	prices := cloud.Prices[cost.Zonal]
	maps.Copy(prices, overrides)
	if _, isKnown := prices[cost.CrossZone]; !isKnown {
		return exporter.Options{}, fmt.Errorf("cannot detect the cloud from the zones %s: pass --cloud, or --prices with a file that sets %v",
			strings.Join(c.Zones(), ", "), cost.CrossZone)
	}
	return exporter.Options{MaxSeries: o.maxSeries, Network: ledger.NetworkOf(cloud.Name), Prices: prices}, nil
}
