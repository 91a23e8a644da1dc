package main

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/command/backupgc"
	"github.com/walbridge/walbridge/internal/usage"
)

type gcOptions struct {
	daemon  daemonFlags
	dryRun  bool
	output  outputFormat
	timeout timeoutFlag
}

func gcCommand() *cobra.Command {
	var o gcOptions
	cmd := &cobra.Command{
		Use:   "gc --dry-run",
		Short: "Show why the daemon retains each window",
		Long: `Print how much of the backup that this host's daemon collects has expired, and then why it retains each
window of stored data. This changes nothing, because the daemon deletes the expired records by itself.
To remove a topic's deleted records sooner, run walbridge backup erase.`,
		Example: "  walbridge backup gc --dry-run",
		Args:    exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !o.dryRun { // A script must not take the listing for an erasure.
				return usage.Errorf("backup gc requires --dry-run, and erases nothing; to erase a topic's deleted records, run walbridge backup erase")
			}
			ctx := cmd.Context()
			if o.timeout.Duration > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, o.timeout.Duration)
				defer cancel()
			}
			return o.run(ctx, cmd.OutOrStdout())
		},
	}
	cmd.Flags().BoolVar(&o.dryRun, "dry-run", false, "print the totals and the windows, and change nothing (required)")
	o.timeout.addFlag(cmd, 0)
	o.daemon.addFlags(cmd)
	o.output.addFlag(cmd)
	return cmd
}

func (o *gcOptions) run(ctx context.Context, stdout io.Writer) error {
	conn, err := o.daemon.dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	return backupgc.GC{Daemon: o.daemon.target, JSON: o.output == "json"}.Run(ctx, conn, stdout)
}
