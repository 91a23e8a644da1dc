package main

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/internal/command/recovery"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/config"
)

// missingRecords is the message of an export or a replay that exits with exitCorrupt.
const missingRecords = "data loss: records are missing or corrupt"

func exportCommand() *cobra.Command {
	var selection selectionFlags
	var dir string
	var output outputFormat
	cmd := &cobra.Command{
		Use:   "export --topic TOPIC --dir DIR",
		Short: "Export the backup of a topic as Kafka segment files",
		Long: `Read a topic from the buckets and the archive, and write one directory per partition in Kafka's log
format. This needs a quorum of buckets, but no daemon or broker. Do not copy the files into a cluster,
which can then lose new records; use walbridge backup replay.

A lower --start-offset also exports the deleted and the tiered records that the buckets still have.
Record batches are not split, so the output may extend beyond the requested offsets.

Exit code 3 means that records are missing or corrupt; the output lists them.`,
		Example: `  walbridge backup export --topic orders --dir /tmp/orders
  walbridge backup export --topic orders --partition 3 --start-offset 1000 --end-offset 1999 --dir /tmp/orders
  kafka-dump-log.sh --print-data-log --files "$(ls /tmp/orders/orders-3/*.log | head -1)"`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if selection.Topic == "" || dir == "" {
				return usageErrorf("--topic and --dir are required")
			}
			job, err := selection.newJob(cmd.Context(), cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			report, err := job.Export(cmd.Context(), selection.Selection, dir)
			return finishRecovery(cmd.OutOrStdout(), output, report, err, missingRecords)
		},
	}
	selection.addFlags(cmd)
	cmd.Flags().StringVar(&dir, "dir", "", "output directory, created if necessary (required)")
	output.addFlag(cmd)
	return cmd
}

// selectionFlags are the flags with which export and replay select records.
type selectionFlags struct {
	recovery.Selection
	leaderEpochs map[string]int
	configPath   string
	clusterID    string
}

func (f *selectionFlags) addFlags(cmd *cobra.Command) {
	addConfigFlag(cmd, &f.configPath)
	flags := cmd.Flags()
	flags.StringVar(&f.clusterID, "cluster-id", "", "read only this cluster's backup (default: the configuration's cluster_id, or all)")
	flags.StringVar(&f.Topic, "topic", "", "topic name")
	flags.StringVar(&f.TopicID, "topic-id", "", "topic ID, if several topics had that name")
	flags.Int32Var(&f.Partition, "partition", -1, "only this partition")
	flags.Int64Var(&f.StartOffset, "start-offset", -1, "first offset (default: the first that is neither deleted nor tiered)")
	flags.Int64Var(&f.EndOffset, "end-offset", storedlog.MaxOffset, "last offset, inclusive (default: the last stored)")
	flags.StringToIntVar(&f.leaderEpochs, "leader-epoch", nil, "use a partition's log as of this leader epoch, such as orders-3=5 (repeatable)")
	hideDefaults(cmd, "partition", "start-offset", "end-offset", "leader-epoch")
}

// newJob validates the flags. It never takes the cluster id from a running daemon, which may serve the cluster that replaces
// the lost one.
func (f *selectionFlags) newJob(ctx context.Context, stderr io.Writer) (recovery.Job, error) {
	if f.EndOffset < max(f.StartOffset, 0) {
		return recovery.Job{}, usageErrorf("--end-offset %d is before --start-offset %d", f.EndOffset, max(f.StartOffset, 0))
	}
	f.EndOffset = min(f.EndOffset, storedlog.MaxOffset)
	c, err := loadConfig(f.configPath)
	if err != nil {
		return recovery.Job{}, err
	}
	if f.clusterID != "" {
		if err := config.CheckClusterID(f.clusterID); err != nil {
			return recovery.Job{}, usageErrorf("--cluster-id: %w", err)
		}
		c.ClusterID = f.clusterID
	}
	job := newRecoveryJob(ctx, c, stderr)
	job.LeaderEpochs = f.leaderEpochs
	return job, nil
}
