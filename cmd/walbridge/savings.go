package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/walbridge/walbridge/command/savings"
	"github.com/walbridge/walbridge/internal/usage"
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

// sourceFlags are the flags that savings and exporter share.
type sourceFlags struct {
	kafka      kafkaFlags
	subnets    subnetsFlag
	cloud      cloudFlag
	pricesPath string
}

func (f *sourceFlags) addFlags(cmd *cobra.Command) {
	f.kafka.addFlags(cmd)
	f.subnets.addFlag(cmd)
	f.cloud.addFlag(cmd)
	cmd.Flags().StringVar(&f.pricesPath, "prices", "", "YAML file with price overrides")
}

func (f *sourceFlags) source() savings.Source {
	return savings.Source{
		Bootstrap:  f.kafka.bootstrap,
		Connect:    f.kafka.connect,
		Subnets:    f.subnets.Lookup,
		PriceList:  f.cloud.priceList,
		Platform:   f.cloud.platform,
		PricesPath: f.pricesPath,
	}
}

type savingsOptions struct {
	savings.Options
	sourceFlags
	bucketClass string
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
			o.Source, o.Tools, o.BucketClass = o.source(), o.kafka.toolOptions(), cost.Class(o.bucketClass)
			return savings.Run(cmd.Context(), o.Options, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	flags := cmd.Flags()
	o.addFlags(cmd)
	flags.DurationVar(&o.Duration, "for", 10*time.Minute, "how long to measure")
	flags.StringVar(&o.bucketClass, "bucket-class", "", "buckets to recommend for the relay: zonal or regional (default: either)")
	flags.StringVar(&o.LatenciesPath, "latencies", "", "output of walbridge trial --output json, with the latencies of your buckets")
	flags.IntVar(&o.Assumed.BatchSize, "batch-size", 0, fmt.Sprintf(
		"mean size of a record batch after compression, in bytes (default: from the agents, or %d)", costmodel.DefaultBatchSize))
	flags.IntVar(&o.Assumed.Fetchers, "replica-fetchers", 0, "the brokers' num.replica.fetchers (default: from the agents, or 1)")
	flags.StringVar(&o.From, "from", "", "JSON output of an earlier run, to render instead of measuring")
	flags.StringVar(&o.Format, "output", "text", "output format: text, json, csv or html")
	return cmd
}

func (o *savingsOptions) validate(cmd *cobra.Command) error {
	o.Format, o.bucketClass = strings.ToLower(o.Format), strings.ToLower(o.bucketClass)
	isSet := cmd.Flags().Changed
	switch {
	case render.Formats[o.Format] == nil:
		return usage.Errorf("--output %q: must be text, json, csv or html", o.Format)
	case o.From != "":
		return rejectMeasuringFlags(cmd)
	case o.kafka.bootstrap == "":
		return usage.Errorf("--bootstrap-server is required, or --from with a saved report")
	case !slices.Contains([]cost.Class{"", cost.Zonal, cost.Regional}, cost.Class(o.bucketClass)):
		return usage.Errorf("--bucket-class %q: must be zonal or regional", o.bucketClass)
	case isSet("batch-size") && o.Assumed.BatchSize < minBatchSize:
		return usage.Errorf("--batch-size %d: must be %d bytes or more", o.Assumed.BatchSize, minBatchSize)
	case isSet("replica-fetchers") && (o.Assumed.Fetchers < 1 || o.Assumed.Fetchers > maxFetchers):
		return usage.Errorf("--replica-fetchers %d: must be 1 to %d", o.Assumed.Fetchers, maxFetchers)
	case o.Duration < time.Second:
		return usage.Errorf("--for %v: must be 1s or more", o.Duration)
	}
	return nil
}

// rejectMeasuringFlags returns an error if a flag is set that a saved report cannot take into account.
func rejectMeasuringFlags(cmd *cobra.Command) (err error) {
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		if flag.Name != "from" && flag.Name != "output" {
			err = usage.Errorf("--%s applies only to a new measurement; --from accepts only --output", flag.Name)
		}
	})
	return err
}
