package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/savings"
	"github.com/walbridge/walbridge/server/relay/cost"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
)

// minBatchSize is about the size of a record batch with one small record.
const minBatchSize = 100

type savingsOptions struct {
	kafka         kafkaFlags
	measure       time.Duration
	cloud, prices string
	pricesClass   string
	latencies     string
	output        string
	assumed       savings.Assumptions
}

func savingsCommand() *cobra.Command {
	var o savingsOptions
	cmd := &cobra.Command{
		Use:   "savings",
		Short: "Estimate the savings for a running Kafka cluster",
		Long: `Measure a cluster's cross-AZ replication traffic and estimate its monthly cost with and without
Walbridge. The command is read-only and needs no installation on the brokers. It requires Describe on
the cluster, and Describe and DescribeConfigs on all topics. If permissions are missing or brokers do
not respond, the report is marked as partial and the exit code is 1.

The report compares zonal buckets (S3 Express One Zone, GCS Rapid) and regional ones (S3 Standard,
regional GCS) at two latency targets each. Only the saving on topics with remote.wal.storage.enable=true
is certain. The rest needs producers with acks=0 or acks=1, or acks=all and headroom.

Measure under typical load, because the result is extrapolated to a month. Ctrl-C stops measuring
early. The cloud is detected from broker.rack. To override its list prices, pass a YAML file with
entries such as "cross_az_gb: 0.012"; the report lists all price names. cross_az_gb applies to both
storage classes, and the other prices to --prices-class. A class with unknown prices is left out.

Bucket latencies are assumed, unless --latencies names a file from walbridge doctor --measure --save.
The number of requests also depends on --batch-size, --replica-fetchers and --burst-factor.`,
		Example: `  walbridge savings --bootstrap-server broker-1:9092
  walbridge savings --bootstrap-server broker-1:9093 --command-config client.properties --for 1h --output json`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			printReport, ok := map[string]func(*savings.Report, io.Writer) error{
				"text": (*savings.Report).Text, "json": (*savings.Report).JSON, "csv": (*savings.Report).CSV,
			}[o.output]
			switch {
			case !ok:
				return usageErrorf("--output %q: must be text, json or csv", o.output)
			case o.kafka.bootstrap == "":
				return usageErrorf("--bootstrap-server is required")
			case o.pricesClass != string(cost.Zonal) && o.pricesClass != string(cost.Regional):
				return usageErrorf("--prices-class %q: must be zonal or regional", o.pricesClass)
			case o.assumed.BatchSize < minBatchSize:
				return usageErrorf("--batch-size %d: must be %d bytes or more", o.assumed.BatchSize, minBatchSize)
			case o.assumed.Fetchers < 1 || o.assumed.Fetchers > 128:
				return usageErrorf("--replica-fetchers %d: must be 1 to 128", o.assumed.Fetchers)
			case !(o.assumed.BurstFactor >= 1 && o.assumed.BurstFactor <= 20):
				return usageErrorf("--burst-factor %v: must be 1 to 20", o.assumed.BurstFactor)
			case o.measure < time.Second:
				return usageErrorf("--for %v: must be 1s or more", o.measure)
			}
			report, err := o.run(cmd.Context(), cmd.ErrOrStderr())
			if report == nil {
				return err
			}
			if o.output == "csv" { // It has no place for them.
				for _, note := range report.Notes {
					fmt.Fprintf(cmd.ErrOrStderr(), "Note: %s.\n", note)
				}
			}
			return errors.Join(printReport(report, cmd.OutOrStdout()), err, report.Err())
		},
	}
	flags := cmd.Flags()
	o.kafka.addFlags(cmd)
	flags.DurationVar(&o.measure, "for", 10*time.Minute, "how long to measure")
	flags.StringVar(&o.cloud, "cloud", "", "price list: aws-us-east-1, aws, gcp or azure (default: detected)")
	flags.StringVar(&o.prices, "prices", "", "YAML file with price overrides")
	flags.StringVar(&o.pricesClass, "prices-class", "zonal", "storage class that --prices describes: zonal or regional")
	flags.StringVar(&o.latencies, "latencies", "", "file with the measured latencies of one storage class")
	flags.IntVar(&o.assumed.BatchSize, "batch-size", inlinepolicy.DefaultBatchSize, "mean size of a record batch after compression, in bytes")
	flags.IntVar(&o.assumed.Fetchers, "replica-fetchers", 1, "the brokers' num.replica.fetchers")
	flags.Float64Var(&o.assumed.BurstFactor, "burst-factor", 1, "rate during bursts of under a second, relative to the mean rate")
	flags.StringVar(&o.output, "output", "text", "output format: text, json or csv")
	return cmd
}

// run returns both a report and an error if the measurement ended early because of a failure.
func (o *savingsOptions) run(ctx context.Context, terminal io.Writer) (*savings.Report, error) {
	var measured savings.Latencies
	if o.latencies != "" {
		if err := measured.Load(o.latencies); err != nil {
			return nil, usageErrorf("--latencies: %w", err)
		}
	}
	known := cost.ListPrices()
	cloud := cost.Cloud{Name: o.prices, Prices: map[cost.Class]cost.Prices{cost.Zonal: {}, cost.Regional: {}}}
	if o.cloud != "" {
		var err error
		if cloud, err = known.Cloud(o.cloud); err != nil {
			return nil, usageErrorf("--cloud %w", err)
		}
	}
	kafka, err := o.kafka.newClient()
	if err != nil {
		return nil, err
	}
	defer kafka.Close()
	cluster, err := savings.Describe(ctx, kafka)
	if err != nil {
		return nil, fmt.Errorf("cluster at %s: %w", o.kafka.bootstrap, err)
	}
	if found, ok := known.Detect(cluster.Racks()); ok && o.cloud == "" {
		cloud = found
	}
	if err = o.overridePrices(cloud); err != nil {
		return nil, exitError{exitUsage, err}
	}
	if reason := savings.NoSavingsReason(cluster, known, cloud.Prices[cost.Zonal]); reason != "" {
		return savings.NewUnmeasured(cluster, reason, cloud.Name), nil
	}
	if len(cloud.Prices[cost.Zonal].Unknown()) > 0 && len(cloud.Prices[cost.Regional].Unknown()) > 0 {
		return nil, exitError{exitUsage, missingPricesError(cluster, cloud, cost.Class(o.pricesClass))}
	}

	var progress atomic.Value
	progress.Store("")
	start := time.Now()
	stop := showProgress(terminal, func() string {
		return fmt.Sprintf("%v of %v measured%v", time.Since(start).Round(time.Second), o.measure, progress.Load())
	})
	load, err := savings.Measure(ctx, kafka, o.measure, func(l savings.Load) {
		bytes := 0.0
		for _, f := range l.Flows {
			bytes += f.Bytes
		}
		progress.Store(fmt.Sprintf(", %s appended", size(int64(bytes))))
	})
	stop()
	if load.Duration == 0 {
		return nil, err
	}
	cluster.Assumptions = o.assumed
	report := savings.New(cluster, load, cloud, &measured)
	if err != nil {
		err = fmt.Errorf("measurement ended after %v: %w", load.Duration.Round(time.Second), err)
	}
	return &report, err
}

// overridePrices applies --prices to the class in --prices-class, and its cross-AZ price to all classes.
func (o *savingsOptions) overridePrices(cloud cost.Cloud) error {
	if o.prices == "" {
		return nil
	}
	overrides := cost.Prices{}
	if err := overrides.Replace(o.prices); err != nil {
		return err
	}
	maps.Copy(cloud.Prices[cost.Class(o.pricesClass)], overrides)
	if price, ok := overrides[cost.CrossZone]; ok {
		for _, prices := range cloud.Prices {
			prices[cost.CrossZone] = price
		}
	}
	return nil
}

// missingPricesError returns an error that includes a template for the --prices file.
func missingPricesError(c savings.Cluster, cloud cost.Cloud, class cost.Class) error {
	var lines strings.Builder
	if cloud.Name == "" {
		fmt.Fprintf(&lines, "cannot detect the cloud from the racks %s: pass --cloud, or put these prices in a file",
			strings.Join(c.Racks(), ", "))
	} else {
		fmt.Fprintf(&lines, "some prices of %s are unknown: put them in a file", cloud.Name)
	}
	fmt.Fprintf(&lines, " for --prices, in dollars, for %s buckets (see --prices-class):\n", class)
	for _, item := range cloud.Prices[class].Unknown() {
		fmt.Fprintf(&lines, "\n%v:  # %s", item, item.Doc())
	}
	return errors.New(lines.String())
}
