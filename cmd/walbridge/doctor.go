package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/doctor"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/savings"
	"github.com/walbridge/walbridge/server/config"
)

type doctorOptions struct {
	doctor.Options
	config  configFlags
	measure bool
	output  outputFormat
	timeout time.Duration
}

func doctorCommand() *cobra.Command {
	o := doctorOptions{Options: doctor.Options{Version: buildVersion()}}
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Diagnose the installation and suggest remedies",
		Long: `Check the configuration, the host's clock, disks and limits, the daemon, the agent and every bucket.
Buckets are tested by writing, reading, listing and deleting small objects.

Run doctor as the daemon's user to test its permissions. Run it on every broker host: it records the
zone names in the buckets to detect inconsistent configurations. That check needs the broker's
identity, from the running daemon or --meta-properties.

With --measure, doctor instead measures append and read latency by bucket and object size. It prints
the estimated cost first, runs for at most 15 seconds per bucket, and deletes its test objects.

Exit codes: 0 no problems (warnings are allowed), 1 problems found, 2 invalid configuration.`,
		Example: `  runuser -u walbridge -- walbridge doctor
  walbridge doctor --measure --output json`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), o.timeout)
			defer cancel()
			if o.measure {
				return o.runMeasure(ctx, cmd.OutOrStdout(), cmd.ErrOrStderr())
			}
			return o.runChecks(ctx, cmd.OutOrStdout())
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&o.measure, "measure", false, "measure bucket latency instead of running the checks")
	flags.StringVar(&o.AgentJar, "agent", agentJar, "path of the agent jar")
	flags.DurationVar(&o.timeout, "timeout", time.Minute, "timeout for the whole command")
	o.config.addFlags(cmd)
	addDaemonFlags(cmd, &o.Daemon, "")
	flags.Lookup("target").Usage += " (default: listen in --config)"
	o.output.addFlag(cmd)
	return cmd
}

func (o *doctorOptions) runChecks(ctx context.Context, w io.Writer) error {
	c, err := loadConfig(o.config.path)
	if err != nil {
		return errors.Join(usageErrorf("%s is not valid", o.config.path), o.printFindings(w, backends.Finding{
			Verdict: backends.Problem, Check: "configuration", Detail: err.Error(),
			Remedy: "correct the file; see walbridge config reference",
		}))
	}
	if err := o.config.apply(c); err != nil {
		return err
	}
	findings := doctor.Run(ctx, c, o.Options)
	if n := doctor.CountProblems(findings); n > 0 {
		err = fmt.Errorf("%d of %d checks failed", n, len(findings))
	}
	return errors.Join(err, o.printFindings(w, findings...))
}

func (o *doctorOptions) printFindings(w io.Writer, findings ...backends.Finding) error {
	if o.output == "json" {
		return printJSON(w, findings)
	}
	var b bytes.Buffer
	for _, f := range findings {
		fmt.Fprintf(&b, "%-8s %s: %s\n", f.Verdict, f.Check, strings.ReplaceAll(f.Detail, "\n", "\n    "))
		if f.Remedy != "" {
			fmt.Fprintf(&b, "         -> %s\n", f.Remedy)
		}
	}
	_, err := b.WriteTo(w)
	return err
}

func (o *doctorOptions) runMeasure(ctx context.Context, stdout, stderr io.Writer) error {
	c, err := loadConfig(o.config.path)
	if err != nil {
		return err
	}
	if err = o.config.apply(c); err != nil {
		return err
	}
	storage, err := loadPrices(c)
	if err != nil {
		return err
	}
	fmt.Fprintln(stderr, doctor.MeasurePlan(len(c.Zones), storage.Prices))
	var progress atomic.Value
	progress.Store("")
	stop := showProgress(stderr, func() string { return progress.Load().(string) })
	results, err := doctor.Measure(ctx, c, func(line string) { progress.Store(line) })
	stop()
	if o.output == "json" {
		return errors.Join(printJSON(stdout, results), err)
	}
	t := table{header: "ZONE\tOBJECTS\tSIZE\tAPPEND P50\tAPPEND P99\tREAD P50\tREAD P99"}
	ms := func(v float64) string { return fmt.Sprintf("%.1f ms", v) }
	for _, r := range results {
		t.add(r.Zone, r.Objects, config.Bytes(r.Bytes),
			ms(r.Append.P50), ms(r.Append.P99), ms(r.Read.P50), ms(r.Read.P99))
	}
	if len(results) > 0 {
		p := savings.AssumedLatency(storage.Class)
		t.footer = fmt.Sprintf("\nFor %s buckets, walbridge savings assumes %v per append and %v per read, "+
			"plus %v per MB.", storage.Class, p.Put.Base, p.Get.Base, p.Put.PerMB)
	}
	return errors.Join(t.print(stdout), err)
}
