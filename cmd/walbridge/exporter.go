package main

import (
	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/command/savings"
	"github.com/walbridge/walbridge/internal/usage"
)

// minSeries is the lowest --max-series. Each direction and pair of zones needs a series for its "(other)" traffic.
// With four zones and the unknown zone, this limit still leaves series for named topics and applications.
const minSeries = 100

type exporterOptions struct {
	sourceFlags
	listen    listenFlag
	maxSeries int
	output    outputFormat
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
				return usage.Errorf("--bootstrap-server is required")
			case o.maxSeries < minSeries:
				return usage.Errorf("--max-series %d: must be %d or more", o.maxSeries, minSeries)
			}
			stderr := cmd.ErrOrStderr()
			return savings.RunExporter(cmd.Context(), savings.ExporterOptions{
				Source: o.source(), Listen: string(o.listen), MaxSeries: o.maxSeries, Log: o.output.newLogger(stderr),
			}, stderr)
		},
	}
	flags := cmd.Flags()
	o.addFlags(cmd)
	o.listen.addFlag(cmd, "localhost:9478")
	flags.IntVar(&o.maxSeries, "max-series", 2000, "maximum number of series for each traffic metric")
	o.output.addFlag(cmd)
	return cmd
}
