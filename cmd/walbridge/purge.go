package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/server/wal/gc"
)

// activeWindow is how long after its last write a broker's daemon is assumed to be running.
const activeWindow = 10 * time.Minute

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
		Example: `  walbridge purge --broker 7
  walbridge purge --broker 7 --yes
  walbridge purge --broker 1 --before 48h`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.broker < 0 {
				return usageErrorf("--broker is required, and must not be negative")
			}
			if o.before.After(time.Now()) { // It would select objects that a running daemon is still writing.
				return usageErrorf("--before %v is in the future", &o.before)
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), o.timeout)
			defer cancel()
			return o.run(ctx, cmd.OutOrStdout())
		},
	}
	flags := cmd.Flags()
	flags.Int32Var(&o.broker, "broker", -1, "node.id of the broker (required)")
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
	before := o.before.Add(-c.MaxObjectOpenTime())
	if o.before.IsZero() {
		if o.broker == c.BrokerID {
			return usageErrorf("broker %d is the local broker: use --before to delete its older objects", o.broker)
		}
		before = time.Now().AddDate(1, 0, 0) // The broker's clock may have been ahead.
	}
	opts := gc.Options{ClusterID: c.ClusterID, BrokerID: o.broker, Quorum: c.Quorum, Zones: openZones(ctx, c.Buckets())}
	for _, z := range opts.Zones {
		defer z.Bucket.Close()
	}
	found, err := gc.PlanPurge(ctx, opts, before)
	if err != nil {
		return err
	}
	active := o.before.IsZero() &&
		slices.ContainsFunc(found.Usage, func(s gc.Usage) bool { return time.Since(s.Last) < activeWindow })
	if err := o.print(w, found.Usage, active); err != nil {
		return err
	}
	if active {
		return fmt.Errorf("broker %d wrote objects within the last %v: stop its daemon first", o.broker, activeWindow)
	}
	if len(found.Usage) == 0 || !o.yes {
		return nil
	}
	return found.Delete(ctx)
}

func (o *purgeOptions) print(w io.Writer, stored []gc.Usage, active bool) error {
	if o.output == "json" {
		for _, s := range stored {
			if err := printJSON(w, s); err != nil {
				return err
			}
		}
		return nil
	}
	t := table{header: "INCARNATION\tFIRST WINDOW\tLAST WINDOW\tOBJECTS\tSIZE\tCONTENTS"}
	for _, s := range stored {
		contents := "replicated partitions"
		if s.Kind == "relayed" {
			contents = "relayed batches"
		} else if s.Kind != "replicated" {
			contents = "RF=1 data: may be the only copy"
			t.footer = "WARNING: purging RF=1 data can cause permanent data loss.\n"
		}
		first, last := s.First.Format(windowLayout), s.Last.Format(windowLayout)
		t.add(s.Incarnation, first, last, s.Objects, size(s.Bytes), contents)
	}
	switch {
	case len(stored) == 0:
		t.footer += fmt.Sprintf("No objects found for broker %d.", o.broker)
	case active:
		t.footer += "No objects were deleted."
	case o.yes:
		t.footer += fmt.Sprintf("Deleting these objects of broker %d.", o.broker)
	default:
		t.footer += "No objects were deleted. Run again with --yes to delete them."
	}
	return t.print(w)
}
