package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/client/daemonclient"
	"github.com/walbridge/walbridge/command/status"
	"github.com/walbridge/walbridge/internal/usage"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

type statusOptions struct {
	daemon  daemonFlags
	kafka   kafkaFlags
	output  outputFormat
	cluster bool
	timeout timeoutFlag
}

func statusCommand() *cobra.Command {
	var o statusOptions
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show whether the relay and the backup work, and what the relay saves",
		Long: `Show the verdict, the share of cross-AZ replication that the relay avoids, the net savings, and what
the replica selector avoids. Features that are not in use are omitted.

The figures come from the Fetch responses of the last 10 seconds. They cover the partitions that this
broker leads. With --cluster, they cover all brokers instead. The command then queries the brokers'
agents over Kafka's own protocol, so it needs Describe on the cluster, but no local daemon.

Exit code 1 means that the relay or the backup has a problem, or that no daemon or no agent responds.`,
		Example: `  walbridge status
  walbridge status --cluster --bootstrap-server broker-1:9092
  walbridge status --output json`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.cluster != (o.kafka.bootstrap != "") {
				return usage.Errorf("--cluster and --bootstrap-server must be used together")
			}
			return o.run(cmd.Context(), cmd.OutOrStdout())
		},
	}
	o.daemon.addFlags(cmd)
	o.kafka.addFlags(cmd)
	o.output.addFlag(cmd)
	cmd.Flags().BoolVar(&o.cluster, "cluster", false, "show the traffic between all brokers")
	o.timeout.addFlag(cmd, 5*time.Second)
	return cmd
}

func (o *statusOptions) run(ctx context.Context, w io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, o.timeout.Duration)
	defer cancel()
	query := o.queryDaemon
	if o.cluster {
		query = o.queryCluster
	}
	current, err := query(ctx)
	if err != nil {
		return err
	}
	if err := o.print(w, current); err != nil {
		return err
	}
	if !current.GetHealthy() {
		return errors.New("not healthy")
	}
	return nil
}

func (o *statusOptions) queryDaemon(ctx context.Context) (*walbridgev1.GetStatusResponse, error) {
	conn, err := o.daemon.dial()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	request := &walbridgev1.GetStatusRequest{Topics: o.output == "json", CheckBuckets: true}
	current, err := walbridgev1.NewAdminServiceClient(conn).GetStatus(ctx, request)
	if err != nil {
		err = o.daemon.target.Explain(err)
		if errors.Is(err, daemonclient.ErrNotRunning) {
			err = fmt.Errorf("%w; until it runs, the acks of any topics in walbridge.backup.sync.topics time out", err)
			if o.daemon.target == defaultTarget {
				err = fmt.Errorf("%w. If it has another socket, pass --config", err)
			}
		}
		return nil, err
	}
	return current, nil
}

func (o *statusOptions) queryCluster(ctx context.Context) (*walbridgev1.GetStatusResponse, error) {
	client, err := o.kafka.newClient()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	current, err := status.FromCluster(ctx, client)
	if err != nil {
		return nil, fmt.Errorf("cluster at %s: %w", o.kafka.bootstrap, err)
	}
	return current, nil
}

func (o *statusOptions) print(w io.Writer, current *walbridgev1.GetStatusResponse) error {
	if o.output == "json" {
		return status.WriteJSON(w, current)
	}
	tools := o.kafka.toolOptions()
	return status.WriteText(w, current, status.TextOptions{
		WholeCluster:    o.cluster,
		SetCommand:      func(key, value string) string { return tools.Set(key, value).Command },
		ElectionCommand: tools.ElectPreferredLeaders().Command,
	})
}
