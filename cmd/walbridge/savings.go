package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/walbridge/walbridge/command/savings"
	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/report/plan"
	"github.com/walbridge/walbridge/report/plan/relaycost"
	"github.com/walbridge/walbridge/report/render"
	"github.com/walbridge/walbridge/server/cost"
	"github.com/walbridge/walbridge/server/cost/costmodel"
)

const (
	// minBatchSize is the lowest --batch-size, in bytes. It is about the size of a record batch with one small record.
	minBatchSize = 100
	// maxFetchers is the highest --replica-fetchers.
	maxFetchers = 128
)

type savingsOptions struct {
	kafka    kafkaFlags
	subnets  subnetsFlag
	duration time.Duration
	cloud    cloudFlag
	// from, prices and latencies are the paths of optional files.
	from        string
	prices      string
	latencies   string
	bucketClass string
	output      string
	assumed     cluster.Assumptions
}

func savingsCommand() *cobra.Command {
	var o savingsOptions
	cmd := &cobra.Command{
		Use:   "savings",
		Short: "Show a cluster's cross-AZ bill, and how to cut it",
		Long: `Measure a cluster's cross-AZ traffic, and show its monthly cost by direction, topic and application. Then
list the actions that reduce it, each with its saving, its owners, its steps and its undo.

The command only reads, and needs nothing on the brokers. It requires Describe and DescribeConfigs on the
cluster and on all topics, and Describe on all groups. Exit code 1 with a report means that it is partial.

Measure under typical load, because the result is extrapolated to a month. Ctrl-C stops measuring early.

The price list is detected from broker.rack, and Amazon MSK from the brokers' host names. --cloud overrides
both. It takes a price list, and what is known about the platform: msk, free-replication if replication is
not billed, or no-agent if the brokers cannot load the agent. An example is --cloud gcp,no-agent.

To override list prices, pass a YAML file with entries such as "cross_az_gb: 0.012". The other prices are
those of the relay's buckets. They apply to zonal buckets, unless you pass --bucket-class regional.`,
		Example: `  walbridge savings --bootstrap-server broker-1:9092 --for 1m
  walbridge savings --bootstrap-server broker-1:9093 --command-config client.properties \
    --for 1h --output json >bill.json
  walbridge savings --from bill.json --output html >bill.html`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.validate(cmd); err != nil {
				return err
			}
			return o.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	flags := cmd.Flags()
	o.kafka.addFlags(cmd)
	o.subnets.addFlag(cmd)
	flags.DurationVar(&o.duration, "for", 10*time.Minute, "how long to measure")
	o.cloud.addFlag(cmd)
	flags.StringVar(&o.prices, "prices", "", "YAML file with price overrides")
	flags.StringVar(&o.bucketClass, "bucket-class", "", "buckets to recommend for the relay: zonal or regional (default: either)")
	flags.StringVar(&o.latencies, "latencies", "", "output of walbridge trial --output json, with the latencies of your buckets")
	flags.IntVar(&o.assumed.BatchSize, "batch-size", 0, fmt.Sprintf(
		"mean size of a record batch after compression, in bytes (default: from the agents, or %d)", costmodel.DefaultBatchSize))
	flags.IntVar(&o.assumed.Fetchers, "replica-fetchers", 0, "the brokers' num.replica.fetchers (default: from the agents, or 1)")
	flags.StringVar(&o.from, "from", "", "JSON output of an earlier run, to render instead of measuring")
	flags.StringVar(&o.output, "output", "text", "output format: text, json, csv or html")
	return cmd
}

func (o *savingsOptions) validate(cmd *cobra.Command) error {
	o.output, o.bucketClass = strings.ToLower(o.output), strings.ToLower(o.bucketClass)
	isSet := cmd.Flags().Changed
	switch {
	case render.Formats[o.output] == nil:
		return usageErrorf("--output %q: must be text, json, csv or html", o.output)
	case o.from != "":
		return rejectMeasuringFlags(cmd)
	case o.kafka.bootstrap == "":
		return usageErrorf("--bootstrap-server is required, or --from with a saved report")
	case !slices.Contains([]cost.Class{"", cost.Zonal, cost.Regional}, cost.Class(o.bucketClass)):
		return usageErrorf("--bucket-class %q: must be zonal or regional", o.bucketClass)
	case isSet("batch-size") && o.assumed.BatchSize < minBatchSize:
		return usageErrorf("--batch-size %d: must be %d bytes or more", o.assumed.BatchSize, minBatchSize)
	case isSet("replica-fetchers") && (o.assumed.Fetchers < 1 || o.assumed.Fetchers > maxFetchers):
		return usageErrorf("--replica-fetchers %d: must be 1 to %d", o.assumed.Fetchers, maxFetchers)
	case o.duration < time.Second:
		return usageErrorf("--for %v: must be 1s or more", o.duration)
	}
	return nil
}

// rejectMeasuringFlags returns an error if a flag is set that a saved report cannot take into account.
func rejectMeasuringFlags(cmd *cobra.Command) (err error) {
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		if flag.Name != "from" && flag.Name != "output" {
			err = usageErrorf("--%s applies only to a new measurement; --from accepts only --output", flag.Name)
		}
	})
	return err
}

func (o *savingsOptions) run(ctx context.Context, stdout, stderr io.Writer) error {
	if o.from != "" {
		report, err := render.Load(o.from)
		if err != nil {
			return usageErrorf("--from: %w", err)
		}
		return o.print(report, stdout, stderr)
	}
	report, measureErr := o.buildReport(ctx, stderr)
	if report == nil {
		return measureErr
	}
	return errors.Join(o.print(report, stdout, stderr), measureErr, report.Err())
}

func (o *savingsOptions) print(report *plan.Report, stdout, stderr io.Writer) error {
	if o.output != "text" { // The summary comes first, so that it does not interrupt the page in a container's log.
		if err := render.Summary(stderr, report); err != nil {
			return err
		}
	}
	return render.Formats[o.output](stdout, report)
}

// buildReport measures the cluster. It returns both a report and an error if a failure ended the measurement early.
func (o *savingsOptions) buildReport(ctx context.Context, stderr io.Writer) (*plan.Report, error) {
	var latencies relaycost.Latencies
	if o.latencies != "" {
		if err := latencies.Load(o.latencies); err != nil {
			return nil, usageErrorf("--latencies: %w", err)
		}
	}
	overrides, err := readPrices(o.prices)
	if err != nil {
		return nil, err
	}
	kafka, err := o.kafka.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer kafka.Close()
	described, err := cluster.Describe(ctx, kafka)
	if err != nil {
		return nil, fmt.Errorf("cluster at %s: %w", o.kafka.bootstrap, err)
	}
	described.Platform = cmp.Or(o.cloud.platform, described.Platform)

	measurement := savings.Start(ctx, kafka, described, o.subnets.Lookup)
	if err := o.subnets.check(described); err != nil {
		return nil, err
	}
	cloud := o.cloud.prices(described)
	cloud.Name = cmp.Or(cloud.Name, o.prices)
	plan.OverridePrices(cloud, cmp.Or(cost.Class(o.bucketClass), cost.Zonal), overrides)
	if plan.NoBillReason(described, cloud) != "" {
		return plan.NewUnmeasuredReport(described, cloud, time.Now()), nil
	}
	if err := plan.CompletePrices(cloud, described); err != nil {
		return nil, exitError{exitUsage, err}
	}
	return measurement.Report(ctx, o.duration, stderr, plan.Input{
		Cloud:       cloud,
		Latencies:   &latencies,
		BucketClass: cost.Class(o.bucketClass),
		Assumed:     o.assumed,
		Tools:       o.kafka.toolOptions(),
	})
}

// readPrices returns the overrides in the file of --prices, which is optional. Its errors are usage errors.
func readPrices(path string) (cost.Prices, error) {
	overrides := cost.Prices{}
	if path == "" {
		return overrides, nil
	}
	if err := overrides.Replace(path); err != nil {
		return nil, usageErrorf("--prices: %w", err)
	}
	return overrides, nil
}
