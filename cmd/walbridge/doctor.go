package main

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/command/daemonconfig"
	"github.com/walbridge/walbridge/command/doctor"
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
	command := doctor.Command{JSON: o.output == "json", IsVerbose: o.verbose, Stdout: stdout, Stderr: stderr}
	c, err := daemonconfig.Load(o.config.path)
	if err != nil {
		return command.ReportInvalidConfig(o.config.path, err)
	}
	if err = o.config.apply(c); err != nil {
		return err
	}
	err = command.Run(ctx, c, o.Options)
	if errors.Is(err, doctor.ErrProblems) {
		return errReported
	}
	return err
}
