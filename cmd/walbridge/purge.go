package main

import (
	"context"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/internal/command/cleanup"
)

type purgeOptions struct {
	config  configFlags
	broker  int32
	before  timeFlag
	yes     bool
	output  outputFormat
	timeout time.Duration
}

func purgeCommand() *cobra.Command {
	var o purgeOptions
	cmd := &cobra.Command{
		Use:   "purge --broker ID",
		Short: "Permanently delete a broker's objects, regardless of retention",
		Long: `Delete the objects of a decommissioned broker from all buckets and the archive. No daemon is needed.
Without --yes, purge only lists them.

With --before, only older objects are deleted, and the broker may be running. Use this for objects
that GC retains indefinitely because the backup was disabled or the broker lost its disks.

WARNING: risk of data loss. Objects of RF=1 partitions may be the only copy of their records. After a
restore, they remain the only backup until topic retention has deleted all restored records.`,
		Example: `  walbridge backup purge --broker 7
  walbridge backup purge --broker 7 --yes
  walbridge backup purge --broker 1 --before 48h`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.broker < 0 {
				return usageErrorf("--broker is required, and must not be negative")
			}
			if o.before.After(time.Now()) { // A future time would select objects that a running daemon is still writing.
				return usageErrorf("--before %v is in the future", &o.before)
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), o.timeout)
			defer cancel()
			return o.run(ctx, cmd.OutOrStdout())
		},
	}
	flags := cmd.Flags()
	flags.Int32Var(&o.broker, "broker", unknownBroker, "node.id of the broker (required)")
	flags.Var(&o.before, "before", "delete only objects older than this time or duration, such as 48h")
	flags.BoolVar(&o.yes, "yes", false, "delete the objects instead of listing them")
	flags.DurationVar(&o.timeout, "timeout", time.Hour, "timeout for the whole command")
	hideDefaults(cmd, "broker")
	o.config.addFlags(cmd)
	o.output.addFlag(cmd)
	return cmd
}

func (o *purgeOptions) run(ctx context.Context, w io.Writer) error {
	c, err := o.config.load(ctx)
	if err != nil {
		return err
	}
	if o.before.IsZero() && o.broker == c.BrokerID {
		return usageErrorf("broker %d is the local broker: use --before to delete its older objects", o.broker)
	}
	purge := cleanup.Purge{Broker: o.broker, Before: o.before.Time, Delete: o.yes, JSON: o.output == "json"}
	return purge.Run(ctx, c, w)
}
