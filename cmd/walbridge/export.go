package main

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/command/daemonconfig"
	"github.com/walbridge/walbridge/command/recovery"
	"github.com/walbridge/walbridge/internal/usage"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/config"
)

func exportCommand() *cobra.Command {
	var o recovery.ExportOptions
	var backup backupFlags
	var output outputFormat
	cmd := &cobra.Command{
		Use:   "export --topic TOPIC --dir DIR",
		Short: "Export the backup of a topic as Kafka segment files",
		Long: `Read a topic from the buckets and the archive, and write one directory per partition in Kafka's log
format. This needs a quorum of buckets, but no daemon or broker. Do not copy the files into a cluster,
which can then lose new records; use walbridge backup replay.

A lower --start-offset also exports the deleted records that the buckets still have.
Record batches are not split, so the output may extend beyond the requested offsets.

Exit code 3 means that records are or may be missing; the output lists them.`,
		Example: `  walbridge backup export --topic orders --dir /tmp/orders
  walbridge backup export --topic orders --partition 3 --start-offset 1000 --end-offset 1999 --dir /tmp/orders
  kafka-dump-log.sh --print-data-log --files "$(ls /tmp/orders/orders-3/*.log | head -1)"`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.Topic == "" || o.Dir == "" {
				return usage.Errorf("--topic and --dir are required")
			}
			if o.EndOffset < max(o.StartOffset, 0) {
				return usage.Errorf("--end-offset %d is before --start-offset %d", o.EndOffset, max(o.StartOffset, 0))
			}
			o.EndOffset = min(o.EndOffset, storedlog.MaxOffset)
			job, err := backup.newJob(cmd.Context(), cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			report, err := job.Export(cmd.Context(), o)
			return finishRecovery(cmd.OutOrStdout(), output, report, err, "data loss: records are or may be missing")
		},
	}
	backup.addFlags(cmd)
	addSelectionFlags(cmd, &o.Selection)
	flags := cmd.Flags()
	flags.Int64Var(&o.StartOffset, "start-offset", -1, "first offset (default: the first that is not deleted)")
	flags.Int64Var(&o.EndOffset, "end-offset", storedlog.MaxOffset, "last offset, inclusive (default: the last stored)")
	flags.StringVar(&o.Dir, "dir", "", "output directory, created if necessary (required)")
	hideDefaults(cmd, "start-offset", "end-offset")
	output.addFlag(cmd)
	return cmd
}

// addSelectionFlags adds the flags with which export and replay select logs.
func addSelectionFlags(cmd *cobra.Command, s *recovery.Selection) {
	flags := cmd.Flags()
	flags.StringVar(&s.Topic, "topic", "", "topic name (required)")
	flags.StringVar(&s.TopicID, "topic-id", "", "topic ID, if several topics had that name")
	flags.Int32Var(&s.Partition, "partition", -1, "only this partition")
	flags.StringToIntVar(&s.LeaderEpochs, "leader-epoch", nil, "use a partition's log as of this leader epoch, such as orders-3=5 (repeatable)")
	hideDefaults(cmd, "partition", "leader-epoch")
}

// backupFlags locate the backup, for a command that only reads it.
type backupFlags struct {
	configPath string
	clusterID  string
}

func (f *backupFlags) addFlags(cmd *cobra.Command) {
	addConfigFlag(cmd, &f.configPath)
	cmd.Flags().StringVar(&f.clusterID, "cluster-id", "", "read only this cluster's backup (default: the configuration's cluster_id, or all)")
}

// newJob never takes the cluster id from a running daemon, which may serve the cluster that replaces the lost one.
func (f *backupFlags) newJob(ctx context.Context, stderr io.Writer) (recovery.Job, error) {
	c, err := daemonconfig.Load(f.configPath)
	if err != nil {
		return recovery.Job{}, err
	}
	if f.clusterID != "" {
		if err := config.CheckClusterID(f.clusterID); err != nil {
			return recovery.Job{}, usage.Errorf("--cluster-id: %w", err)
		}
		c.ClusterID = f.clusterID
	}
	return newRecoveryJob(ctx, c, stderr), nil
}
