package main

import (
	"context"
	"io"
	"net"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/client/subnets"
	"github.com/walbridge/walbridge/command/zonesync"
	"github.com/walbridge/walbridge/internal/usage"
)

type syncZonesOptions struct {
	kafka      kafkaFlags
	fixed      subnetsFlag
	selector   string
	useZoneIDs bool
	listen     listenFlag
	output     outputFormat
}

func syncZonesCommand() *cobra.Command {
	var o syncZonesOptions
	cmd := &cobra.Command{
		Use:   "sync-zones",
		Short: "Keep walbridge.subnets in step with the nodes of a Kubernetes cluster",
		Long: `Run in a pod, and keep the broker property walbridge.subnets in step with the pod CIDRs and the addresses
of the nodes. The command writes the property only if the brokers have another value. No broker restarts.

The command replaces the whole property, so pass any entries of your own to --subnets. The brokers must
run the agent. The pod's service account needs the permission to list nodes, and the Kafka principal
needs DescribeConfigs and AlterConfigs on the cluster.

If a sync fails, the brokers keep their value. The log and /readyz then report the cause and the value's
age. /metrics has the time of the last successful sync. --output sets the format of the log.`,
		Example: `  walbridge sync-zones --bootstrap-server kafka:9092 --listen :9479
  walbridge sync-zones --bootstrap-server kafka:9092 --selector pool=applications \
    --subnets 10.0.48.0/24=unknown`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.kafka.bootstrap == "" {
				return usage.Errorf("--bootstrap-server is required")
			}
			return o.run(cmd.Context(), cmd.ErrOrStderr())
		},
	}
	flags := cmd.Flags()
	o.kafka.addFlags(cmd)
	o.listen.addFlag(cmd, "localhost:9479")
	flags.Var(&o.fixed, "subnets", "entries to add to those of the nodes: SUBNET=ZONE,..., or a file with that list")
	flags.StringVar(&o.selector, "selector", "", "label selector for the nodes, as for kubectl (default: all nodes)")
	flags.BoolVar(&o.useZoneIDs, "zone-ids", false, "use AWS's AZ IDs, such as use1-az4, instead of AZ names, such as us-east-1a")
	o.output.addFlag(cmd)
	return cmd
}

func (o *syncZonesOptions) run(ctx context.Context, stderr io.Writer) error {
	kubernetes, err := zonesync.NewKubernetes(zonesync.ServiceAccountDir, o.selector)
	if err != nil {
		return usage.Wrap(err)
	}
	kafka, err := o.kafka.newClient()
	if err != nil {
		return err
	}
	defer kafka.Close()
	listener, err := net.Listen("tcp", string(o.listen))
	if err != nil {
		return err
	}
	syncer := &zonesync.Syncer{
		Admin:     kadm.NewClient(kafka),
		ListNodes: kubernetes.ListNodes,
		Sources:   subnets.Sources{Fixed: o.fixed.Lookup, UseZoneIDs: o.useZoneIDs},
		Log:       o.output.newLogger(stderr),
	}
	return syncer.Serve(ctx, listener)
}
