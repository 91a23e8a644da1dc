package savings

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"strings"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/metricserver"
	"github.com/walbridge/walbridge/internal/usage"
	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/report/exporter"
	"github.com/walbridge/walbridge/report/ledger"
	"github.com/walbridge/walbridge/server/cost"
)

// ExporterOptions configure [RunExporter].
type ExporterOptions struct {
	Source
	// Listen is the address of the metrics.
	Listen    string
	MaxSeries int
	Log       *slog.Logger
}

// RunExporter serves the bill as metrics until ctx is done.
func RunExporter(ctx context.Context, o ExporterOptions, stderr io.Writer) error {
	overrides, err := o.readOverrides()
	if err != nil {
		return err
	}
	kafka, err := o.Connect(ctx)
	if err != nil {
		return err
	}
	defer kafka.Close()
	poller := &exporter.Poller{Client: kafka, Subnets: o.Subnets, Platform: o.Platform, Log: o.Log}
	first, err := poller.Start(ctx)
	if err != nil {
		return fmt.Errorf("cluster at %s: %w", o.Bootstrap, err)
	}
	if err = o.checkSubnets(first.Cluster); err != nil {
		return err
	}
	options, err := o.metricsOptions(first.Cluster, overrides)
	if err != nil {
		return usage.Wrap(err)
	}
	metrics := exporter.New(options)
	metrics.Add(first)

	listener, err := net.Listen("tcp", o.Listen)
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
	mux := metricserver.NewMux(trigger.Wrap(metricserver.Handler(labeled)))
	return metricserver.Serve(ctx, listener, mux, func(ctx context.Context) {
		trigger.Run(ctx, func() {
			poll := poller.Next(ctx)
			metrics.Add(poll)
			latest.Store(&poll)
		})
	})
}

// metricsOptions returns the exporter's options, with the cluster's prices.
func (o ExporterOptions) metricsOptions(c cluster.Cluster, overrides cost.Prices) (exporter.Options, error) {
	cloud := o.prices(c)
	prices := cloud.Prices[cost.Zonal]
	maps.Copy(prices, overrides)
	if _, isKnown := prices[cost.CrossZone]; !isKnown {
		return exporter.Options{}, fmt.Errorf("cannot detect the cloud from the zones %s: pass --cloud, or --prices with a file that sets %v",
			strings.Join(c.Zones(), ", "), cost.CrossZone)
	}
	return exporter.Options{MaxSeries: o.MaxSeries, Network: ledger.NetworkOf(cloud.Name), Prices: prices}, nil
}
