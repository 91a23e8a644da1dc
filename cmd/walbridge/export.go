package main

import (
	"math"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/internal/command/backuprestore"
)

func exportCommand() *cobra.Command {
	var o backuprestore.ExportOptions
	var jobFlags recoveryFlags
	var output outputFormat
	cmd := &cobra.Command{
		Use:   "export --topic TOPIC --dir DIR",
		Short: "Export the backup of a topic as Kafka segment files",
		Long: `Read a topic from the buckets and the archive, and write one directory per partition in Kafka's log
format. This needs a quorum of buckets, but no daemon or broker.

A lower --start-offset also exports the deleted and the tiered records that the buckets still have.
Record batches are not split, so the output may extend beyond the requested offsets.

Exit code 3 means that records are missing or corrupt; the output lists them.`,
		Example: `  walbridge backup export --topic orders --dir /tmp/orders
  walbridge backup export --topic orders --partition 3 --start-offset 1000 --end-offset 1999 --dir /tmp/orders
  kafka-dump-log.sh --print-data-log --files "$(ls /tmp/orders/orders-3/*.log | head -1)"`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case o.Topic == "" || o.Dir == "":
				return usageErrorf("--topic and --dir are required")
			case o.EndOffset < o.StartOffset:
				return usageErrorf("--end-offset %d is before --start-offset %d", o.EndOffset, o.StartOffset)
			}
			c, err := jobFlags.config.load(cmd.Context())
			if err != nil {
				return err
			}
			report, err := jobFlags.newJob(cmd.Context(), c, cmd.ErrOrStderr()).Export(cmd.Context(), o)
			return finishRecovery(cmd.OutOrStdout(), output, report, err, "data loss: records are missing or corrupt")
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&o.Topic, "topic", "", "topic name (required)")
	flags.StringVar(&o.TopicID, "topic-id", "", "topic ID, if the topic was deleted and recreated")
	flags.Int32Var(&o.Partition, "partition", -1, "partition to export (default: all)")
	flags.Int64Var(&o.StartOffset, "start-offset", -1, "first offset (default: the first that is neither deleted nor tiered)")
	flags.Int64Var(&o.EndOffset, "end-offset", math.MaxInt64-1, "last offset, inclusive (default: the last stored)")
	flags.StringVar(&o.Dir, "dir", "", "output directory, created if necessary (required)")
	hideDefaults(cmd, "partition", "start-offset", "end-offset")
	jobFlags.addFlags(cmd)
	output.addFlag(cmd)
	return cmd
}
