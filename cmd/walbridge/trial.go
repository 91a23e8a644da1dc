package main

import (
	"context"
	"fmt"
	"io"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/command/daemonconfig"
	"github.com/walbridge/walbridge/command/trial"
	"github.com/walbridge/walbridge/internal/usage"
	"github.com/walbridge/walbridge/server/config"
)

// The valid values of --rate, in MB/s, and of --for.
const (
	minTrialRate     = 0.1
	maxTrialRate     = 1000
	minTrialDuration = time.Second
	maxTrialDuration = 24 * time.Hour
)

type trialOptions struct {
	configPath string
	bucketURLs []string
	zone       string
	// rate is in MB/s, and maxCost in US dollars.
	rate        float64
	maxCost     float64
	duration    time.Duration
	ignoreRoute bool
	// deleteDir is the directory of an earlier trial. If it is set, no new trial runs.
	deleteDir string
	output    outputFormat
}

func trialCommand() *cobra.Command {
	var o trialOptions
	cmd := &cobra.Command{
		Use:   "trial",
		Short: "Measure the relay's latency and cost on real buckets, without Kafka",
		Long: `Run the relay's write and read path against real buckets, as one leader with two followers. The trial
needs no broker and no daemon. It prints its estimated cost, checks the network route and the buckets'
storage semantics, and then generates load. It does not start if a check finds a problem, such as a
route through a NAT gateway.

The JSON output is the input of savings --latencies. Unlike the messages on standard error, it has no
account, bucket or host name. The trial deletes its objects; if it is killed, --delete removes them.

Exit codes: 0 the trial completed, 1 it failed, was interrupted or left objects, 2 invalid usage.`,
		Example: `  walbridge trial --bucket 's3://walbridge--use1-az4--x-s3?region=us-east-1' --for 1m
  runuser -u walbridge -- walbridge trial --rate 30 --output json >trial.json`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(o.bucketURLs) > 0 && cmd.Flags().Changed("config") {
				return usage.Errorf("use either --bucket or --config, not both")
			}
			if err := o.validate(cmd); err != nil {
				return err
			}
			// By default, a write to a closed pipe ends the process, which would leave the objects behind.
			signal.Ignore(syscall.SIGPIPE)
			ctx, stop := cancelOnHangup(cmd.Context())
			defer stop()
			return o.run(ctx, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	flags := cmd.Flags()
	addConfigFlag(cmd, &o.configPath)
	flags.StringArrayVar(&o.bucketURLs, "bucket", nil, "URL of a bucket, instead of --config; repeat it for further zones")
	flags.StringVar(&o.zone, "zone", "", "the zone whose bucket receives the load (default: local_zone, or the first zone)")
	flags.Float64Var(&o.rate, "rate", 30, "the leader's produce rate in MB/s")
	flags.DurationVar(&o.duration, "for", 12*time.Minute, "how long to generate load")
	flags.Float64Var(&o.maxCost, "max-cost", 1, "do not start if the estimated cost exceeds this many US dollars")
	flags.BoolVar(&o.ignoreRoute, "ignore-route", false, "run even if the route has a problem, such as a NAT gateway")
	flags.StringVar(&o.deleteDir, "delete", "", "delete the objects in this directory of an earlier trial, and exit")
	o.output.addFlag(cmd)
	return cmd
}

func (o *trialOptions) validate(cmd *cobra.Command) error {
	// These comparisons are also false for NaN.
	isValidRate := o.rate >= minTrialRate && o.rate <= maxTrialRate
	isValidCost := o.maxCost >= 0
	// An empty --delete, as from an unset shell variable, must not start a new trial.
	isDelete := cmd.Flags().Changed("delete")
	switch {
	case !isValidRate:
		return usage.Errorf("--rate %v: must be %v to %v MB/s", o.rate, minTrialRate, maxTrialRate)
	case !isValidCost:
		return usage.Errorf("--max-cost %v: must be 0 or more dollars", o.maxCost)
	case o.duration < minTrialDuration || o.duration > maxTrialDuration:
		return usage.Errorf("--for %v: must be 1s to 24h", o.duration)
	case isDelete && !trial.IsTrialDir(o.deleteDir):
		return usage.Errorf("--delete %q: must be the directory of a trial, which is %s and 26 letters or digits",
			o.deleteDir, trial.DirPrefix)
	}
	return nil
}

// loadConfig returns the daemon's configuration, or a default one with the buckets of --bucket.
func (o *trialOptions) loadConfig() (*config.Config, error) {
	if len(o.bucketURLs) == 0 {
		c, err := daemonconfig.Load(o.configPath)
		if err != nil {
			return nil, fmt.Errorf("%w\nTo run a trial without a configuration file, use --bucket URL", err)
		}
		return c, nil
	}
	c, err := daemonconfig.ForBuckets(o.bucketURLs)
	if err != nil {
		return nil, usage.Wrap(err)
	}
	return c, nil
}

func (o *trialOptions) run(ctx context.Context, stdout, stderr io.Writer) error {
	c, err := o.loadConfig()
	if err != nil {
		return err
	}
	command := trial.Command{JSON: o.output == "json", Stdout: stdout, Stderr: stderr}
	if o.deleteDir != "" {
		return command.Delete(ctx, c.Zones, o.deleteDir)
	}
	t, err := o.newTrial(c)
	if err != nil {
		return err
	}
	return command.Run(ctx, t, o.maxCost)
}

func (o *trialOptions) newTrial(c *config.Config) (*trial.Trial, error) {
	var names []string
	for _, z := range c.Zones {
		names = append(names, z.Name)
	}
	if o.zone != "" && !slices.Contains(names, o.zone) {
		return nil, usage.Errorf("--zone %q: must be one of %s", o.zone, strings.Join(names, ", "))
	}
	storage, err := daemonconfig.Prices(c)
	if err != nil {
		return nil, err
	}
	return trial.New(trial.Options{
		Config:      c,
		Storage:     storage,
		Zone:        o.zone,
		Rate:        o.rate * 1e6,
		Duration:    o.duration,
		IgnoreRoute: o.ignoreRoute,
		Version:     buildVersion(),
	}), nil
}
