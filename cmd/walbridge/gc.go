package main

import (
	"context"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/internal/command/backupgc"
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
		Use:   "gc",
		Short: "Delete expired objects now, and show why the others are retained",
		Long: `Wait until the daemon has rewritten every object that has expired records. The erasure continues
after a timeout, and the next run waits for it.

For each one-minute window of stored data, gc prints whether it is retained or expired, and why.`,
		Example: "  walbridge backup gc --dry-run",
		Args:    exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), o.timeout.Duration)
			defer cancel()
			return o.run(ctx, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	cmd.Flags().BoolVar(&o.dryRun, "dry-run", false, "list the windows without deleting objects")
	o.timeout.addFlag(cmd, time.Hour)
	o.daemon.addFlags(cmd)
	o.output.addFlag(cmd)
	return cmd
}

func (o *gcOptions) run(ctx context.Context, stdout, stderr io.Writer) error {
	conn, err := o.daemon.dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	return backupgc.GC{Daemon: o.daemon.target, DryRun: o.dryRun, JSON: o.output == "json", Progress: stderr}.Run(ctx, conn, stdout)
}
