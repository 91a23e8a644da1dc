package main

import (
	"context"
	"errors"
	"io"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/internal/command/recovery"
	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/daemonconfig"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

type restoreOptions struct {
	recovery.RestoreOptions
	job    recoveryFlags
	kafka  kafkaFlags
	output outputFormat
}

func restoreCommand() *cobra.Command {
	var o restoreOptions
	cmd := &cobra.Command{
		Use:   "restore --log-dir DIR",
		Short: "Rebuild RF=1 partitions from the backup, on empty disks",
		Long: `Write a failed broker's RF=1 partitions into the empty log directories of its replacement, from a
quorum of buckets and the archive. Then start the broker with the same node.id; its replicated
partitions catch up from their leaders. If restore is interrupted, run it again. The broker cannot
start until it has completed.

Use restore only if all log.dirs were lost. A broker does not start with duplicate partitions.

Restore queries --bootstrap-server for the lost partitions, and checks that the broker is offline.
It aborts if a replicated partition has no leader, because the broker would lead it with an empty log
and its followers would truncate. It then fences the old broker: if that host returns, its daemon exits.

Restore writes the log of each partition's last leader. That leader may have lost records of an earlier
leader and reused their offsets. The output lists such records as superseded, and --leader-epoch
restores the earlier leader's log instead.

WARNING: risk of data loss.
  - Records that had not been uploaded are lost. This includes records acknowledged with acks=all,
    unless walbridge.backup.sync.topics selected their topic.
  - With --partition, the broker recreates all other RF=1 partitions as empty logs.

Exit code 3 means that the restore completed, but records or transaction markers are missing or
corrupt; the output lists them.`,
		Example: `  sudo walbridge backup restore --cluster-id 5L6g3nShT-eMCtK--X86sw --broker 1 --log-dir /var/lib/kafka \
    --bootstrap-server broker-2:9092 --dry-run
  sudo walbridge backup restore --cluster-id 5L6g3nShT-eMCtK--X86sw --broker 1 --log-dir /disk1/kafka \
    --log-dir /disk2/kafka --bootstrap-server broker-2:9092`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case len(o.LogDirs) == 0:
				return usageErrorf("--log-dir is required for each directory in the broker's log.dirs")
			case o.kafka.bootstrap == "":
				return usageErrorf("--bootstrap-server is required: a restore needs a surviving cluster")
			}
			return o.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&o.LogDirs, "log-dir", nil, "a directory in the broker's log.dirs (required, repeatable)")
	flags.StringArrayVar(&o.Partitions, "partition", nil, "restore only this partition, such as orders-3 (repeatable)")
	flags.Int32Var(&o.BrokerID, "broker", unknownBroker, "node.id of the broker (default: that of this host's broker, if known)")
	flags.BoolVar(&o.DryRun, "dry-run", false, "list the partitions without fencing or writing")
	hideDefaults(cmd, "broker")
	o.job.addFlags(cmd)
	o.kafka.addFlags(cmd)
	o.output.addFlag(cmd)
	return cmd
}

func (o *restoreOptions) run(ctx context.Context, stdout, stderr io.Writer) error {
	job, err := o.job.newJob(ctx, stderr)
	if err != nil {
		return err
	}
	o.Owner = incarnation.Self(buildVersion())
	if o.BrokerID < 0 {
		o.BrokerID = job.Config.BrokerID
	}
	if o.BrokerID < 0 {
		return usageErrorf("the node id is unknown: pass --broker")
	}
	o.Kafka, err = o.kafka.newClient()
	if err != nil {
		return err
	}
	defer o.Kafka.Close()
	report, err := job.Restore(ctx, o.RestoreOptions)
	return finishRecovery(stdout, o.output, report, err)
}

// recoveryFlags are the flags that restore and export share.
type recoveryFlags struct {
	config       configFlags
	leaderEpochs map[string]int
}

func (f *recoveryFlags) addFlags(cmd *cobra.Command) {
	f.config.addFlags(cmd)
	cmd.Flags().StringToIntVar(&f.leaderEpochs, "leader-epoch", nil,
		"use a partition's log as of this leader epoch, such as orders-3=5 (repeatable)")
	hideDefaults(cmd, "leader-epoch")
}

// newJob loads the configuration, and returns a job that shows its progress on stderr.
func (f *recoveryFlags) newJob(ctx context.Context, stderr io.Writer) (recovery.Job, error) {
	c, err := f.config.load(ctx)
	if err != nil {
		return recovery.Job{}, err
	}
	return recovery.Job{
		Config:       c,
		Open:         func(zones []config.Zone) []backends.Zone { return daemonconfig.OpenZones(ctx, zones) },
		Progress:     func(line func() string) func() { return console.ShowProgress(stderr, line) },
		LeaderEpochs: f.leaderEpochs,
	}, nil
}

// finishRecovery prints the result of a restore or export and returns the command's error. The report is nil if
// the job failed before it wrote anything.
func finishRecovery(w io.Writer, output outputFormat, r *recovery.Report, err error) error {
	switch {
	case errors.As(err, new(recovery.UsageError)):
		return exitError{exitUsage, err}
	case r == nil:
		return err
	case err == nil && !r.OK:
		err = exitError{exitCorrupt, errors.New("data loss: records or transaction markers are missing or corrupt")}
	}
	if output == "json" {
		return errors.Join(err, console.PrintJSON(w, r))
	}
	return errors.Join(err, r.WriteText(w))
}
