package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/doctor"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/savings"
	"github.com/walbridge/walbridge/server/config"
)

type doctorOptions struct {
	doctor.Options
	config  configFlags
	measure bool
	verbose bool
	samples int
	save    string
	output  outputFormat
	timeout time.Duration
}

func doctorCommand() *cobra.Command {
	o := doctorOptions{Options: doctor.Options{Version: buildVersion()}}
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Diagnose the installation and suggest remedies",
		Long: `Check the configuration, the host's clock, disks and limits, the daemon, the agent and every bucket.
Buckets are tested by writing, reading, listing and deleting small objects. The output lists the
problems and warnings, and ends with a summary. --verbose and --output json list every check.

Run doctor as the daemon's user to test its permissions. Run it on every broker host: it records the
zone names in the buckets to detect inconsistent configurations. That check needs the broker's
identity, from the running daemon or --meta-properties.

With --measure, doctor checks only the buckets, including the storage semantics that Walbridge relies
on, and measures their append (PUT) and read (GET) latency by object size. It prints the approximate
cost first, takes up to a minute per bucket, and deletes its test objects, also if it is interrupted.
It is safe next to a running daemon. If all checks pass, --save writes a file for savings --latencies.

Exit codes: 0 no problems (warnings are allowed), 1 problems found, 2 invalid configuration.`,
		Example: `  runuser -u walbridge -- walbridge doctor
  walbridge doctor --measure --save latencies.json`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch changed := cmd.Flags().Changed; {
			case !o.measure && (changed("samples") || changed("save")):
				return usageErrorf("--samples and --save require --measure")
			case o.timeout <= 0:
				return usageErrorf("--timeout must be positive")
			case o.samples < 1 || o.samples > 1000:
				return usageErrorf("--samples %d: must be 1 to 1000", o.samples)
			case o.save != "" && !isWritable(o.save):
				return usageErrorf("--save %s: must be a writable file, or a new file in a writable directory", o.save)
			case o.measure && !changed("timeout"):
				o.timeout = 10 * time.Minute
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), o.timeout)
			defer cancel()
			if !signal.Ignored(syscall.SIGHUP) { // Delete the test objects if the terminal disconnects, but respect nohup.
				var stop func()
				ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
				defer stop()
			}
			if o.measure {
				return o.runMeasure(ctx, cmd.OutOrStdout(), cmd.ErrOrStderr())
			}
			return o.runChecks(ctx, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&o.measure, "measure", false, "check the buckets' storage semantics and measure their latency")
	flags.BoolVar(&o.verbose, "verbose", false, "also list the checks that passed or were skipped")
	flags.IntVar(&o.samples, "samples", 100, "with --measure, the number of objects per size and bucket")
	flags.StringVar(&o.save, "save", "", "with --measure, write the result to this file as JSON")
	flags.StringVar(&o.AgentJar, "agent", agentJar, "path of the agent jar")
	flags.DurationVar(&o.timeout, "timeout", time.Minute, "timeout for the whole command; 10m by default with --measure")
	o.config.addFlags(cmd)
	addTargetFlag(cmd, &o.Daemon, "")
	flags.Lookup("target").Usage += " (default: listen in --config)"
	o.output.addFlag(cmd)
	return cmd
}

// isWritable reports whether the file can be created or overwritten.
func isWritable(path string) bool {
	if info, err := os.Stat(path); err == nil {
		return !info.IsDir() && unix.Access(path, unix.W_OK) == nil
	}
	return unix.Access(filepath.Dir(path)+"/", unix.W_OK) == nil
}

func (o *doctorOptions) runChecks(ctx context.Context, stdout, stderr io.Writer) error {
	c, err := loadConfig(o.config.path)
	if err != nil {
		return errors.Join(usageErrorf("%s is not valid", o.config.path), o.print(stdout, []backends.Finding{{
			Verdict: backends.Problem, Check: "configuration", Detail: err.Error(),
			Remedy: "correct the file; see walbridge config reference",
		}}, table{}))
	}
	if err := o.config.apply(c); err != nil {
		return err
	}
	var stop func()
	o.Progress, stop = showStages(stderr)
	findings := doctor.Run(ctx, c, o.Options)
	stop()
	return cmp.Or(o.print(stdout, findings, table{}), o.problemsError(findings))
}

// showStages is showProgress for a line that the caller sets.
func showStages(w io.Writer) (set func(string), stop func()) {
	var line atomic.Value
	line.Store("")
	return func(s string) { line.Store(s) }, showProgress(w, func() string { return line.Load().(string) })
}

func (o *doctorOptions) problemsError(findings []backends.Finding) error {
	switch {
	case doctor.CountProblems(findings) == 0:
		return nil
	case o.output == "json":
		return errors.New(summarizeFindings(findings))
	}
	return errReported
}

func summarizeFindings(findings []backends.Finding) string {
	counts := map[backends.Verdict]int{}
	for _, f := range findings {
		counts[f.Verdict]++
	}
	return fmt.Sprintf("problems: %d, warnings: %d, passed: %d, skipped: %d",
		counts[backends.Problem], counts[backends.Warning], counts[backends.OK], counts[backends.Skipped])
}

// print writes the findings. In text output, the measurements and the summary follow.
func (o *doctorOptions) print(w io.Writer, findings []backends.Finding, measurements table) error {
	if o.output == "json" {
		return printJSON(w, findings)
	}
	var b bytes.Buffer
	for _, f := range findings {
		if f.Verdict < backends.Warning && !o.verbose {
			continue
		}
		fmt.Fprintf(&b, "%-8s %s: %s\n", f.Verdict, f.Check, strings.ReplaceAll(f.Detail, "\n", "\n    "))
		if f.Remedy != "" {
			fmt.Fprintf(&b, "         -> %s\n", f.Remedy)
		}
	}
	_ = measurements.print(&b) // Writes to a buffer do not fail.
	if b.Len() > 0 {
		b.WriteByte('\n')
	}
	fmt.Fprintln(&b, summarizeFindings(findings))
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
	fmt.Fprintln(stderr, doctor.MeasurePlan(len(c.Zones), o.samples, storage))
	progress, stop := showStages(stderr)
	findings, results := doctor.Measure(ctx, c, o.samples, progress)
	stop()
	err = o.problemsError(findings)
	report := struct {
		savings.Latencies
		Findings []backends.Finding `json:"findings"`
	}{savings.Latencies{Class: storage.Class, Passed: err == nil, Measurements: results}, findings}
	if err == nil && o.save != "" {
		var b bytes.Buffer
		err = errors.Join(printJSON(&b, report), os.WriteFile(o.save, b.Bytes(), 0o644))
	}
	if o.output == "json" {
		return errors.Join(err, printJSON(stdout, report))
	}
	t := table{header: "\nZONE\tOBJECTS\tSIZE\tAPPEND P50\tAPPEND P99\tREAD P50\tREAD P99"}
	ms := func(v float64) string { return fmt.Sprintf("%.1f ms", v) }
	for _, r := range results {
		t.add(r.Zone, r.Objects, config.Bytes(r.Bytes),
			ms(r.Append.P50), ms(r.Append.P99), ms(r.Read.P50), ms(r.Read.P99))
	}
	if err == nil && o.save != "" {
		t.footer = "\nTo use these latencies, run walbridge savings with --latencies " + o.save
	}
	return cmp.Or(o.print(stdout, findings, t), err)
}
