package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/kafkaclient"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/savings"
	"github.com/walbridge/walbridge/server/relay/cost"
)

// savingsOptions are what the command was asked for.
type savingsOptions struct {
	bootstrap, client string
	measure           time.Duration
	cloud, prices     string
	output            string
}

func savingsCommand() *cobra.Command {
	var o savingsOptions
	c := &cobra.Command{
		Use:   "savings",
		Short: "Estimate what Walbridge would save in a running cluster",
		Long: `Savings measures how much a running cluster replicates between zones, and prints what that costs per month with stock Kafka
and with Walbridge. It only reads, and you install nothing in the cluster. It needs the permission to Describe the cluster and
its topics, and DescribeConfigs on the topics to exclude those with remote.wal.storage.enable=false.

The saving is an upper bound: topics with acks=all producers (Kafka's default) stay direct and save nothing, unless they have
remote.wal.storage.enable=true.

Measure under the usual load: the report assumes that the whole month is like the measured time. Ctrl-C ends it early.

Savings recognizes the cloud by the names of the racks, and uses list prices. A file with your own prices, such as
"cross_zone_gb: 0.012", replaces them; the report lists the names of all prices.`,
		Example: `  walbridge savings --bootstrap-server broker-1:9092
  walbridge savings --bootstrap-server broker-1:9093 --command-config client.properties --for 1h --output json`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			print, ok := map[string]func(*savings.Report, io.Writer) error{
				"text": (*savings.Report).Text, "json": (*savings.Report).JSON, "csv": (*savings.Report).CSV,
			}[o.output]
			switch {
			case !ok:
				return usageErrorf("--output %q: must be text, json or csv", o.output)
			case o.bootstrap == "":
				return usageErrorf("--bootstrap-server is missing: host:port of a broker")
			case o.measure < time.Second:
				return usageErrorf("--for %v: must be 1s or more", o.measure)
			}
			report, err := o.run(cmd.Context(), cmd.ErrOrStderr())
			if report == nil {
				return err
			}
			return errors.Join(print(report, cmd.OutOrStdout()), err)
		},
	}
	flags := c.Flags()
	flags.StringVar(&o.bootstrap, "bootstrap-server", "", "the cluster: host:port,…")
	flags.StringVar(&o.client, "command-config", "", "the client.properties of Kafka's own tools, for TLS and SASL")
	flags.DurationVar(&o.measure, "for", 10*time.Minute, "how long to measure")
	flags.StringVar(&o.cloud, "cloud", "", "whose prices to use: aws-us-east-1, aws, gcp or azure; default: recognized by the names of the racks")
	flags.StringVar(&o.prices, "prices", "", "a YAML file with your own prices")
	flags.StringVar(&o.output, "output", "text", "text, json or csv")
	return c
}

// run returns the report, and an error if it is missing or was measured for a shorter time than it should be.
func (o *savingsOptions) run(ctx context.Context, terminal io.Writer) (*savings.Report, error) {
	known := cost.Known()
	cloud := cost.Cloud{Name: o.prices, Prices: cost.Prices{}}
	if o.cloud != "" {
		var err error
		if cloud, err = known.Cloud(o.cloud); err != nil {
			return nil, usageErrorf("--cloud %w", err)
		}
	}
	kafka, err := kafkaclient.New(o.bootstrap, o.client)
	if err != nil {
		return nil, exitError{exitUsage, err}
	}
	defer kafka.Close()
	client := kadm.NewClient(kafka)
	cluster, err := savings.Describe(ctx, kafka)
	if err != nil {
		return nil, fmt.Errorf("cluster at %s: %w", o.bootstrap, err)
	}
	if found, ok := known.Detect(cluster.Racks()); ok && o.cloud == "" {
		cloud = found
	}
	if o.prices != "" {
		if err := cloud.Prices.Replace(o.prices); err != nil {
			return nil, exitError{exitUsage, err}
		}
	}
	if why := savings.WhyNot(cluster, known, cloud.Prices); why != "" {
		return &savings.Report{Cluster: cluster.ID, Why: why, Cloud: cloud.Name, Prices: cloud.Prices}, nil
	}
	if unknown := cloud.Prices.Unknown(); len(unknown) > 0 {
		return nil, exitError{exitUsage, ask(cluster, cloud, unknown)}
	}

	var progress atomic.Value
	progress.Store("")
	began := time.Now()
	hide := showProgress(terminal, func() string {
		return fmt.Sprintf("%v of %v measured%v", time.Since(began).Round(time.Second), o.measure, progress.Load())
	})
	load, err := savings.Measure(ctx, client, o.measure, func(l savings.Load) {
		bytes := 0.0
		for _, f := range l.Flows {
			bytes += f.Bytes
		}
		progress.Store(fmt.Sprintf(", %s appended", size(int64(bytes))))
	})
	hide()
	if load.Took == 0 {
		return nil, err
	}
	report := savings.New(cluster, load, cloud)
	if err != nil {
		err = fmt.Errorf("measured for %v only: %w", load.Took.Round(time.Second), err)
	}
	return &report, err
}

// ask says which prices are needed and how to give them.
func ask(c savings.Cluster, cloud cost.Cloud, unknown []cost.Item) error {
	var lines strings.Builder
	if cloud.Name == "" {
		fmt.Fprintf(&lines, "the racks %s do not say which cloud this is: name it with --cloud, or write its prices into a file",
			strings.Join(c.Racks(), ", "))
	} else {
		fmt.Fprintf(&lines, "some prices of %s are not known: write them into a file", cloud.Name)
	}
	lines.WriteString(" for --prices, in dollars:\n")
	for _, item := range unknown {
		fmt.Fprintf(&lines, "\n%v:  # %s", item, item.Doc())
	}
	return errors.New(lines.String())
}
