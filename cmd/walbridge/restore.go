package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/kafkaclient"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/catalog"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/fence"
	"github.com/walbridge/walbridge/server/incarnation"
	"github.com/walbridge/walbridge/server/restore"
)

// restoring is what the command was asked for.
type restoring struct {
	config            string
	output            outputFormat
	dirs, partitions  []string
	broker            int32
	bootstrap, client string
	only, dryRun      bool
}

func restoreCommand() *cobra.Command {
	var r restoring
	c := &cobra.Command{
		Use:   "restore --log-dir DIR",
		Short: "Rebuild the partitions with one replica of a broker that lost its disks (experimental)",
		Long: `Restore writes the logs of a lost broker's partitions with one replica into the empty log directories of its new host. The data
comes from the archive, if there is one, and the zones in --config; a quorum of these is enough. Then start the broker as usual, with the same node.id. It gets
all other partitions from their other replicas.

It is for a broker that lost all its log.dirs. If one of several disks is left, do not use it: it would also write the partitions
that are still there, and the broker does not start with two copies.

It restores what the upload had stored. Records that were not stored yet when the host was lost are gone. Producers with acks=all
waited for that only if the broker had walbridge.durable.acks.enable=true.

It first asks another broker, the --bootstrap-server, which partitions were lost, whether the broker is really gone, and whether it was
a controller. It also refuses if a replicated partition has no leader: the broker would lead it with an empty log, and the other
replicas would truncate theirs.

Before it reads any data, it keeps the lost host from storing more. If that host was only frozen or cut off and comes back, its daemon
stops. With --only-broker nothing does that: make sure that the old host is off.

If it is interrupted, run it again; until it has finished, the broker cannot start. With --partition, the other partitions stay lost.
Exit code 3 means that it has finished, but records or the ends of transactions are missing, or stored data is corrupt; it says which.`,
		Example: `  sudo walbridge restore --log-dir /var/lib/kafka --bootstrap-server broker-2:9092 --dry-run
  sudo walbridge restore --log-dir /disk1/kafka --log-dir /disk2/kafka --bootstrap-server broker-2:9092`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case len(r.dirs) == 0:
				return usageErrorf("--log-dir is required: each directory in the broker's log.dirs")
			case r.client != "" && r.bootstrap == "":
				return usageErrorf("--command-config is of no use without --bootstrap-server")
			case r.bootstrap == "" && !r.only && !r.dryRun:
				return usageErrorf("--bootstrap-server is required: another broker knows whether healthy replicas would " +
					"truncate their logs. If the cluster has no other broker, use --only-broker")
			}
			return r.run(cmd)
		},
	}
	flags := c.Flags()
	flags.StringArrayVar(&r.dirs, "log-dir", nil, "a log directory of the broker; repeat it for each")
	flags.StringArrayVar(&r.partitions, "partition", nil, "restore only this partition, such as orders-3; may be repeated")
	flags.Int32Var(&r.broker, "broker", -1, "the broker's node.id; default: broker_id in --config")
	flags.StringVar(&r.bootstrap, "bootstrap-server", "", "other brokers of the cluster, to ask about the lost one: host:port,…")
	flags.BoolVar(&r.only, "only-broker", false, "the cluster has no other broker to ask")
	flags.StringVar(&r.client, "command-config", "", "the client.properties of Kafka's own tools, for TLS and SASL")
	flags.BoolVar(&r.dryRun, "dry-run", false, "only say what would be restored")
	addRecoveryFlags(c, &r.config, &r.output)
	return c
}

func (r *restoring) run(cmd *cobra.Command) error {
	c, err := loadConfig(r.config)
	if err != nil {
		return err
	}
	b := restore.Broker{Cluster: c.ClusterID, ID: c.BrokerID, Dirs: r.dirs}
	if r.broker >= 0 {
		b.ID = r.broker
	}
	if err := b.Check(); err != nil {
		return exitError{exitUsage, err}
	}
	var client *kgo.Client
	var assigned map[catalog.Partition]bool
	var epoch int64
	if r.bootstrap != "" {
		client, err = kafkaclient.New(r.bootstrap, r.client)
		if err != nil {
			return exitError{exitUsage, err}
		}
		defer client.Close()
		if assigned, epoch, err = b.LostPartitions(cmd.Context(), client); err != nil {
			return err
		}
	}
	if client != nil && !r.dryRun {
		if err := endStarts(cmd.Context(), c, b.ID, epoch); err != nil {
			return fmt.Errorf("keep the lost host from storing more: %w", err)
		}
	}
	zones, err := openStored(c)
	if err != nil {
		return err
	}
	defer zones.Close()
	result := recovery{zones: zones, stderr: cmd.ErrOrStderr(), DryRun: r.dryRun}
	wanted := func(p catalog.Partition) bool {
		return len(r.partitions) == 0 || slices.Contains(r.partitions, p.String())
	}
	topics := map[string]bool{}
	cat := catalog.New(c.ClusterID, zones, true, func(e *framev1.Entry) bool {
		p := catalog.PartitionOf(e)
		if !wanted(p) {
			return false
		}
		topics[e.GetTopic()] = true
		return assigned == nil || assigned[p]
	})
	if err := result.read(cmd.Context(), cat); err != nil {
		return err
	}
	if client != nil {
		if err := restore.CheckDescribeAccess(cmd.Context(), client, slices.Sorted(maps.Keys(topics))); err != nil {
			return err
		}
	}
	for p := range assigned {
		if wanted(p) && cat.Sections[p] == nil {
			result.NotStored = append(result.NotStored, p.String())
		}
	}
	slices.Sort(result.NotStored)
	logs := restore.Logs(cat)
	if assigned == nil {
		logs = b.LastLedLogs(logs)
	}
	b.AssignDirs(logs)
	if r.dryRun {
		if client == nil && !r.only {
			fmt.Fprintln(cmd.ErrOrStderr(), "no other broker was asked, so some of these partitions may not be lost; to restore, pass --bootstrap-server")
		}
		for _, l := range logs {
			result.Partitions = append(result.Partitions, l.Plan())
		}
	} else {
		err = result.write(logs, func(w *restore.Writer) ([]restore.Result, error) { return b.Restore(cmd.Context(), w, logs) })
	}
	for _, p := range result.Partitions {
		result.open = result.open || len(p.OpenTransactions) > 0
	}
	return result.show(cmd.OutOrStdout(), r.output, err)
}

// endStarts ends all starts of the broker with lower epochs: their daemons acknowledge nothing more of single replicas.
func endStarts(ctx context.Context, c *config.Config, broker int32, epoch int64) error {
	zones, err := quorum.New(openStores(c.Zones), quorum.Options{
		Quorum: c.Quorum, ZoneTimeout: 10 * time.Second, ReadTimeout: 10 * time.Second,
	})
	if err != nil {
		return err
	}
	err = fence.Broker{Zones: zones, Cluster: c.ClusterID, ID: broker}.Fence(ctx, epoch, incarnation.Self(buildVersion()))
	go zones.Close() // A zone that does not answer is not needed, and would hold up the restore.
	return err
}
