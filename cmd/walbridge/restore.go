package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/command/daemonconfig"
	"github.com/walbridge/walbridge/command/recovery"
	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/usage"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

type restoreOptions struct {
	recovery.RestoreOptions
	serverProperties string
	config           configFlags
	kafka            kafkaFlags
	output           outputFormat
}

func restoreCommand() *cobra.Command {
	var o restoreOptions
	cmd := &cobra.Command{
		Use:   "restore --server-properties FILE --bootstrap-server HOST:PORT",
		Short: "Rebuild the RF=1 partitions of a lost disk, before the broker starts",
		Long: `Run restore before every start of a broker, and start the broker only if restore exits with 0.

It stops a start only to protect records that were selected for the backup. If no log directory is
empty or missing, restore does nothing, and needs no network. Otherwise it waits until the broker's
session has expired, fences the old broker, and writes the missing RF=1 partitions into the empty log
directories. It formats those directories last. If restore is interrupted, the next run continues.

Exit code 3 means that records are or may be missing; the output lists them. The log directories then
stay unformatted until a run is complete or has --accept-data-loss.

On a healthy broker, --dry-run checks the flags, the cluster and the buckets. A restore needs another
broker of the cluster; without one, use walbridge backup replay.`,
		Example: `  sudo walbridge backup restore --server-properties /etc/kafka/server.properties \
    --bootstrap-server broker-2:9092
  sudo walbridge backup restore --broker 1 --log-dir /disk1/kafka --log-dir /disk2/kafka \
    --bootstrap-server broker-2:9092 --dry-run`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return o.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&o.serverProperties, "server-properties", "", "the broker's configuration file, with its node.id and log.dirs")
	flags.StringArrayVar(&o.LogDirs, "log-dir", nil, "without --server-properties: each directory in log.dirs (repeatable)")
	flags.Int32Var(&o.NodeID, "broker", unknownBroker, "without --server-properties: the broker's node.id")
	flags.BoolVar(&o.AcceptDataLoss, "accept-data-loss", false, "format the log directories and exit with 0 even if records are missing")
	flags.BoolVar(&o.DryRun, "dry-run", false, "check the flags and print the plan, without fencing, reading records or writing")
	hideDefaults(cmd, "broker")
	o.config.addFlags(cmd)
	flags.Lookup("cluster-id").Usage = "the Kafka cluster's id (default: from --bootstrap-server)"
	o.kafka.addFlags(cmd)
	o.output.addFlag(cmd)
	cmd.SetFlagErrorFunc(suggestReplay)
	return cmd
}

// suggestReplay explains a --topic flag. Other tools call the return of a topic a restore, so users try this command first.
func suggestReplay(cmd *cobra.Command, err error) error {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if ok && unknown.GetSpecifiedName() == "topic" {
		return usage.Errorf("restore rebuilds a broker's disk, and has no --topic. To get a topic back, use %s", recovery.ReplayCommand)
	}
	return cmd.Root().FlagErrorFunc()(cmd, err)
}

// broker returns the broker that the flags describe. Its NodeID may be unknownBroker.
func (o *restoreOptions) broker() (recovery.ServerProperties, error) {
	switch {
	case o.serverProperties == "" && len(o.LogDirs) == 0:
		return recovery.ServerProperties{}, errors.New("--server-properties or --log-dir is required")
	case o.kafka.bootstrap == "":
		return recovery.ServerProperties{}, errors.New("--bootstrap-server is required; without a surviving broker, use " +
			recovery.ReplayCommand)
	case o.serverProperties == "":
		return o.ServerProperties, nil
	case len(o.LogDirs) > 0 || o.NodeID != unknownBroker:
		return recovery.ServerProperties{}, errors.New("--server-properties replaces --log-dir and --broker")
	}
	return recovery.ReadServerProperties(o.serverProperties)
}

func (o *restoreOptions) run(ctx context.Context, stdout, stderr io.Writer) error {
	broker, err := o.broker()
	if err != nil {
		return usage.Wrap(err)
	}
	report, err := recovery.CheckFormatted(broker.LogDirs)
	if err != nil {
		return err
	}
	if report != nil && !o.DryRun {
		return printReport(stdout, o.output, report)
	}

	c, err := o.config.load()
	if err != nil {
		return err
	}
	if broker.NodeID < 0 {
		broker.NodeID = c.BrokerID
	}
	if broker.NodeID < 0 {
		return usage.Errorf("the node id is unknown: pass --broker")
	}
	c.LocalZone = cmp.Or(c.LocalZone, c.ZoneOf(broker.Rack))
	client, err := o.kafka.newClient()
	if err != nil {
		return err
	}
	defer client.Close()
	o.ServerProperties = broker
	o.BootstrapServers = strings.Split(o.kafka.bootstrap, ",")
	o.Cluster = recovery.NewCluster(client)
	o.Owner = incarnation.Self(buildVersion())
	report, err = newRecoveryJob(ctx, c, stderr).Restore(ctx, o.RestoreOptions)
	const dataLoss = "records are or may be missing, so the broker cannot start. To start it without them, pass --accept-data-loss. " +
		"If the buckets have them, " + recovery.ReplayCommand + " then returns them"
	return finishRecovery(stdout, o.output, report, err, dataLoss)
}

// newRecoveryJob returns a job that shows its progress on stderr.
func newRecoveryJob(ctx context.Context, c *config.Config, stderr io.Writer) recovery.Job {
	return recovery.Job{
		Config:   c,
		Open:     func(zones []config.Zone) []backends.Zone { return daemonconfig.OpenZones(ctx, zones) },
		Progress: func(line func() string) func() { return console.ShowProgress(stderr, line) },
	}
}

// finishRecovery prints the result of a restore, an export or a replay, and returns the command's error. The report is nil if
// the job failed before it wrote anything. dataLoss is the message for a report that is not OK.
func finishRecovery(w io.Writer, output outputFormat, r *recovery.Report, err error, dataLoss string) error {
	switch {
	case r == nil || usage.IsError(err):
		return err
	case err == nil && !r.OK && !r.Accepted:
		err = exitError{exitCorrupt, errors.New(dataLoss)}
	}
	return errors.Join(err, printReport(w, output, r))
}

func printReport(w io.Writer, output outputFormat, r *recovery.Report) error {
	if output == "json" {
		return console.PrintJSON(w, r)
	}
	return r.WriteText(w)
}
