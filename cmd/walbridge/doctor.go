package main

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/command/doctor"
	"github.com/walbridge/walbridge/internal/console"
)

type doctorOptions struct {
	doctor.Options
	config  configFlags
	verbose bool
	output  outputFormat
	timeout timeoutFlag
}

func doctorCommand() *cobra.Command {
	o := doctorOptions{Options: doctor.Options{Version: buildVersion()}}
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Diagnose the installation and suggest remedies",
		Long: `Check the configuration, the host's clock, disks and limits, the daemon, the agent and every bucket.
Buckets are tested by writing, reading, listing and deleting small objects, and one of 33 MiB.

Run doctor as the daemon's user to test its permissions. Run it on every broker host: it records the
zone names in the buckets to detect inconsistent configurations. That check needs the broker's
identity, from the running daemon or the configuration.

To measure the buckets' latency and cost under load, use walbridge trial.

Exit codes: 0 no problems (warnings are allowed), 1 problems found, 2 invalid configuration.`,
		Example: "  runuser -u walbridge -- walbridge doctor",
		Args:    exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), o.timeout.Duration)
			defer cancel()
			ctx, stop := cancelOnHangup(ctx)
			defer stop()
			return o.run(ctx, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&o.verbose, "verbose", false, "also list the checks that passed or were skipped")
	flags.StringVar(&o.AgentJar, "agent", agentJar, "path of the agent jar")
	o.timeout.addFlag(cmd, time.Minute)
	o.config.addFlags(cmd)
	addTargetFlag(cmd, &o.Daemon)
	o.output.addFlag(cmd)
	return cmd
}

func (o *doctorOptions) run(ctx context.Context, stdout, stderr io.Writer) error {
	c, err := loadConfig(o.config.path)
	if err != nil {
		finding := backends.Finding{
			Verdict: backends.Problem,
			Check:   "configuration",
			Detail:  err.Error(),
			Remedy:  "correct the file; see walbridge config reference",
		}
		printErr := o.print(stdout, []backends.Finding{finding})
		return errors.Join(usageErrorf("%s is not valid", o.config.path), printErr)
	}
	if err := o.config.apply(c); err != nil {
		return err
	}

	setStage, stopProgress := console.ShowStages(stderr)
	o.Progress = setStage
	findings := doctor.Run(ctx, c, o.Options)
	stopProgress()

	if err := o.print(stdout, findings); err != nil {
		return err
	}
	switch {
	case doctor.CountProblems(findings) == 0:
		return nil
	case o.output == "json": // The JSON output has no summary.
		return errors.New(doctor.Summarize(findings))
	default:
		return errReported
	}
}

// print writes the findings.
func (o *doctorOptions) print(w io.Writer, findings []backends.Finding) error {
	if o.output == "json" {
		return console.PrintJSON(w, findings)
	}
	return doctor.WriteText(w, findings, o.verbose)
}
