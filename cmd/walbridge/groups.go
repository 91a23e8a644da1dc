package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/usage"
)

func groupsCommand() *cobra.Command {
	var backup backupFlags
	var name string
	var at timeFlag
	var output outputFormat
	cmd := &cobra.Command{
		Use:   "groups --group GROUP [--at TIME]",
		Short: "Print the offsets that a consumer group had within the last day",
		Long: `Print the last offsets that the backup has of a group by some time, for the topics that exist and are
selected. kafka-consumer-groups.sh --reset-offsets --from-file reads that output, and so undoes a reset or the
deletion of the group. A partition without an offset gets 0, and so does a topic in which the group has only
later offsets. This needs no daemon or broker, and changes nothing.

Exit code 3 means that the offsets of some topics are missing, or more than two minutes older than the time.`,
		Example: `  walbridge backup groups --group billing --at 2026-12-17T10:00:00Z >billing.csv
  walbridge backup groups --group billing --at 30m --output json`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if name == "" {
				return usage.Errorf("--group is required")
			}
			job, err := backup.newJob(cmd.Context(), cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			group, err := job.Group(cmd.Context(), name, at.Time)
			if err != nil {
				return err
			}
			if output == "json" {
				err = console.PrintJSON(cmd.OutOrStdout(), group)
			} else {
				err = group.WriteCSV(cmd.OutOrStdout())
				fmt.Fprint(cmd.ErrOrStderr(), group.Note())
			}
			if err == nil && len(group.Unknown) > 0 {
				return exitError{exitCorrupt, errors.New("the group is incomplete: " + group.Doubt())}
			}
			return err
		},
	}
	backup.addFlags(cmd)
	cmd.Flags().StringVar(&name, "group", "", "name of the group (required)")
	cmd.Flags().Var(&at, "at", "RFC 3339, or a duration before now (default: the end of the backup)")
	output.addFlag(cmd)
	return cmd
}
