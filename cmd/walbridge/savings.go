package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/agentclient"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/ledger"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/model"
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
	baseline      string
	output        string
	assumed       model.Assumptions
}

func savingsCommand() *cobra.Command {
	var o savingsOptions
	cmd := &cobra.Command{
		Use:   "savings",
		Short: "Show a cluster's cross-AZ bill, and how to cut it",
		Long: `Measure a cluster's cross-AZ traffic, and show its monthly cost by direction, topic and application. Then
plan the actions that reduce it, each with the applications that it affects, its settings or commands,
and its undo. --output html writes one self-contained page.

To see what an action achieved, save a report with --output json before it, and pass that file to
--baseline afterwards. The comparison also names the applications whose rate has fallen.

Producers and consumers are visible only on brokers that run the agent, and their zones only with
walbridge.subnets or client.rack. Without the agent, the report covers replication. The command is
read-only. It requires Describe on the cluster, and Describe and DescribeConfigs on all topics. If
permissions are missing or brokers do not respond, the report is marked as partial and the exit code is 1.

For the relay, it compares zonal buckets (S3 Express One Zone, GCS Rapid) and regional ones (S3 Standard,
regional GCS) at two latency targets each. --output csv has only this comparison.

Measure under typical load, because the result is extrapolated to a month. Ctrl-C stops measuring
early. The cloud is detected from broker.rack. To override its list prices, pass a YAML file with
entries such as "cross_az_gb: 0.012"; the report lists all price names. cross_az_gb applies to both
storage classes, and the other prices to --prices-class. A class with unknown prices is left out.

Bucket latencies are assumed, unless --latencies names a file from walbridge trial --output json.
The number of requests also depends on --batch-size, --replica-fetchers and --burst-factor.`,
		Example: `  walbridge savings --bootstrap-server broker-1:9092
  walbridge savings --bootstrap-server broker-1:9093 --command-config client.properties --for 1h --output html >bill.html
  walbridge savings --bootstrap-server broker-1:9092 --baseline before.json`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			printReport, ok := map[string]func(*savings.Report, io.Writer) error{
				"text": (*savings.Report).Text, "json": (*savings.Report).JSON, "csv": (*savings.Report).CSV,
				"html": (*savings.Report).HTML,
			}[o.output]
			switch {
			case !ok:
				return usageErrorf("--output %q: must be text, json, csv or html", o.output)
			case o.kafka.bootstrap == "":
				return usageErrorf("--bootstrap-server is required")
			case o.pricesClass != string(cost.Zonal) && o.pricesClass != string(cost.Regional):
				return usageErrorf("--prices-class %q: must be zonal or regional", o.pricesClass)
			case cmd.Flags().Changed("batch-size") && o.assumed.BatchSize < minBatchSize:
				return usageErrorf("--batch-size %d: must be %d bytes or more", o.assumed.BatchSize, minBatchSize)
			case cmd.Flags().Changed("replica-fetchers") && (o.assumed.Fetchers < 1 || o.assumed.Fetchers > 128):
				return usageErrorf("--replica-fetchers %d: must be 1 to 128", o.assumed.Fetchers)
			case !(o.assumed.BurstFactor >= 1 && o.assumed.BurstFactor <= 20):
				return usageErrorf("--burst-factor %v: must be 1 to 20", o.assumed.BurstFactor)
			case o.baseline != "" && o.output == "csv":
				return usageErrorf("--baseline: --output must be text, json or html")
			case o.measure < time.Second:
				return usageErrorf("--for %v: must be 1s or more", o.measure)
			}
			report, err := o.run(cmd.Context(), cmd.ErrOrStderr())
			if report == nil {
				return err
			}
			if o.output == "csv" { // It has no place for them.
				for _, note := range report.AllNotes() {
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
	flags.IntVar(&o.assumed.BatchSize, "batch-size", 0, fmt.Sprintf(
		"mean size of a record batch after compression, in bytes (default: from the agents, or %d)", inlinepolicy.DefaultBatchSize))
	flags.IntVar(&o.assumed.Fetchers, "replica-fetchers", 0, "the brokers' num.replica.fetchers (default: from the agents, or 1)")
	flags.StringVar(&o.baseline, "baseline", "", "JSON output of an earlier run, to compare with")
	flags.Float64Var(&o.assumed.BurstFactor, "burst-factor", 1, "rate during bursts of under a second, relative to the mean rate")
	flags.StringVar(&o.output, "output", "text", "output format: text, json, csv or html")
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
	var baseline *savings.Report
	if o.baseline != "" {
		var err error
		if baseline, err = savings.LoadBaseline(o.baseline); err != nil {
			return nil, usageErrorf("--baseline: %w", err)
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
	if baseline != nil && baseline.Cluster != cluster.ID {
		return nil, usageErrorf("--baseline: %s is a report of the cluster %s, but this is %s", o.baseline, baseline.Cluster, cluster.ID)
	}
	agents := ledger.Measurement{AccountingOff: map[int32]string{}}
	pollAgents := func() {
		poll := agentclient.PollAccounts(ctx, kafka, slices.Collect(maps.Keys(cluster.Brokers)))
		agents.Add(poll.Accounts)
		maps.Copy(agents.AccountingOff, poll.AccountingOff)
	}
	pollAgents()
	cluster.SetZones(agents.BrokerZones())
	if found, ok := known.Detect(cluster.Zones()); ok && o.cloud == "" {
		cloud = found
	}
	if err = o.overridePrices(cloud); err != nil {
		return nil, exitError{exitUsage, err}
	}
	if reason := savings.NoSavingsReason(cluster, known, cloud.Prices[cost.Zonal]); reason != "" {
		return savings.NewUnmeasured(cluster, reason, cloud.Name), nil
	}
	if len(cloud.Prices[cost.Zonal].Unknown()) > 0 && len(cloud.Prices[cost.Regional].Unknown()) > 0 {
		_, isPriced := cloud.Prices[cost.Zonal][cost.CrossZone]
		if agents.IsEmpty() || !isPriced {
			return nil, exitError{exitUsage, missingPricesError(cluster, cloud, cost.Class(o.pricesClass))}
		}
		for class, prices := range cloud.Prices { // Most of the bill does not depend on them.
			cloud.Prices[class] = cost.Storage{Class: class, Prices: prices}.AssumedPrices()
		}
	}
	var notes []string
	cluster.Assumptions = o.assumed
	load, err := o.measureLogs(ctx, kafka, terminal, pollAgents)
	if load.Duration == 0 {
		return nil, err
	}
	cluster.Assumptions.BatchSize = cmp.Or(o.assumed.BatchSize, agents.BatchSize())
	if setting, isUniform := agents.Setting(model.FetchersKey); isUniform && o.assumed.Fetchers == 0 {
		cluster.Assumptions.Fetchers, _ = strconv.Atoi(strings.TrimSpace(setting)) // If it is unset, zero selects the default.
	}
	if listErr := cluster.ApplyTopicList(agents.Setting(model.TopicsKey)); listErr != nil {
		notes = append(notes, "the estimate for the relay ignores the brokers' topic list: "+listErr.Error())
	}
	report := savings.New(cluster, load, cloud, &measured)
	report.Notes = append(notes, report.Notes...)
	report.AddBill(load, &agents, o.kafka.toolOptions())
	if baseline != nil {
		report.Compare(baseline)
	}
	if err != nil {
		err = fmt.Errorf("measurement ended after %v: %w", load.Duration.Round(time.Second), err)
	}
	return &report, err
}

// measureLogs shows the progress of [savings.Measure], and calls onSample after each sample.
func (o *savingsOptions) measureLogs(ctx context.Context, kafka *kgo.Client, terminal io.Writer, onSample func()) (savings.Load, error) {
	var progress atomic.Value
	progress.Store("")
	start := time.Now()
	defer showProgress(terminal, func() string {
		return fmt.Sprintf("%v of %v measured%v", time.Since(start).Round(time.Second), o.measure, progress.Load())
	})()
	return savings.Measure(ctx, kafka, o.measure, func(l savings.Load) {
		onSample()
		bytes := 0.0
		for _, f := range l.Flows {
			bytes += f.Bytes
		}
		progress.Store(fmt.Sprintf(", %s appended", size(int64(bytes))))
	})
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
func missingPricesError(c model.Cluster, cloud cost.Cloud, class cost.Class) error {
	var lines strings.Builder
	if cloud.Name == "" {
		fmt.Fprintf(&lines, "cannot detect the cloud from the racks %s: pass --cloud, or put these prices in a file",
			strings.Join(c.Zones(), ", "))
	} else {
		fmt.Fprintf(&lines, "some prices of %s are unknown: put them in a file", cloud.Name)
	}
	fmt.Fprintf(&lines, " for --prices, in dollars, for %s buckets (see --prices-class):\n", class)
	for _, item := range cloud.Prices[class].Unknown() {
		fmt.Fprintf(&lines, "\n%v:  # %s", item, item.Doc())
	}
	return errors.New(lines.String())
}
