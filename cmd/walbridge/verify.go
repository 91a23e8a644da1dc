package main

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/internal/command/recovery"
	"github.com/walbridge/walbridge/internal/console"
)

// listOptions are the flags of list and verify.
type listOptions struct {
	backup   backupFlags
	readData bool
	output   outputFormat
}

func listCommand() *cobra.Command {
	var o listOptions
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the topics in the backup",
		Long: `Print each topic in the buckets and the archive. A topic is complete if the backup has every record
that Kafka had at the printed time. This reads no records, and needs no daemon or broker.`,
		Example: "  walbridge backup list",
		Args:    exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := o.list(cmd)
			return err
		},
	}
	o.backup.addFlags(cmd)
	o.output.addFlag(cmd)
	return cmd
}

func verifyCommand() *cobra.Command {
	var o listOptions
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Check that a replay of each topic would be complete",
		Long: `Print the same as walbridge backup list, and fail unless each topic is complete, expired or deselected.

Exit codes: 0 complete, 1 the buckets are unreadable or have no backup, 3 records are or may be missing.`,
		Example: `  walbridge backup verify
  walbridge backup verify --read-data --output json`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			listing, err := o.list(cmd)
			switch {
			case err != nil:
				return err
			case listing.HasLoss():
				return exitError{exitCorrupt, errors.New(missingRecords)}
			case len(listing.Warnings) > 0:
				return errors.New("some clusters were not verified; to verify only one, pass --cluster-id")
			case !slices.ContainsFunc(listing.Topics, func(t recovery.ListedTopic) bool { return !t.Deselected }):
				return errors.New("no topic is backed up")
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&o.readData, "read-data", false, "also read and decode every record, which finds corrupt data")
	o.backup.addFlags(cmd)
	o.output.addFlag(cmd)
	return cmd
}

// list prints the listing, and returns it.
func (o *listOptions) list(cmd *cobra.Command) (*recovery.Listing, error) {
	job, err := o.backup.newJob(cmd.Context(), cmd.ErrOrStderr())
	if err != nil {
		return nil, err
	}
	listing, err := job.List(cmd.Context(), o.readData)
	if err != nil {
		return nil, err
	}
	if o.output == "json" {
		return listing, console.PrintJSON(cmd.OutOrStdout(), listing)
	}
	return listing, listing.WriteText(cmd.OutOrStdout())
}
