package main

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/client/subnets"
	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/usage"
)

type zonesOptions struct {
	subnets.Sources
	nodesPath string
	output    outputFormat
}

func zonesCommand() *cobra.Command {
	var o zonesOptions
	cmd := &cobra.Command{
		Use:   "zones",
		Short: "Print walbridge.subnets for a VPC or a Kubernetes cluster",
		Long: `Print the broker property walbridge.subnets, from which the agent derives a client's zone. The output is
one line for the --add-config option of kafka-configs.sh. The command itself changes nothing.

--vpc lists the subnets of an AWS VPC. It uses the default AWS credentials, or those of AWS_PROFILE, and
needs ec2:DescribeSubnets. This also covers EKS pods that get their addresses from the VPC, as they do
by default.

--nodes reads the output of kubectl get nodes -o json, and lists each node's pod CIDRs and addresses.
Use it on GKE, where a subnet spans all zones. walbridge sync-zones keeps that value up to date.

You can combine both sources. Addresses that appear in more than one zone are marked as unknown. The
zones must be named like the brokers' broker.rack, so pass --zone-ids if the racks are AZ IDs.`,
		Example: `  walbridge zones --region us-east-1 --vpc vpc-0123456789abcdef0
  setting=$(kubectl get nodes -o json | walbridge zones --nodes -) &&
    kafka-configs.sh --bootstrap-server broker-1:9092 --alter --entity-type brokers --entity-default \
      --add-config "$setting"`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	flags := cmd.Flags()
	flags.StringSliceVar(&o.VPCIDs, "vpc", nil, "ID of an AWS VPC with clients; repeat the flag for several VPCs")
	flags.StringVar(&o.Region, "region", "", "AWS region of the VPCs (default: from the environment or the profile)")
	flags.StringVar(&o.nodesPath, "nodes", "", "file with the output of kubectl get nodes -o json, or - for standard input")
	flags.BoolVar(&o.UseZoneIDs, "zone-ids", false, "print AWS's AZ IDs, such as use1-az4, instead of AZ names, such as us-east-1a")
	o.output.addFlag(cmd)
	return cmd
}

func (o *zonesOptions) run(cmd *cobra.Command) error {
	err := o.validate()
	if err != nil {
		return err
	}
	if o.nodesPath != "" {
		o.Nodes, err = o.readNodes(cmd.InOrStdin())
		if err != nil {
			return usage.Errorf("--nodes %s: %w; pass the output of kubectl get nodes -o json", o.nodesPath, err)
		}
	}
	setStage, stopProgress := console.ShowStages(cmd.ErrOrStderr())
	result, err := o.Collect(cmd.Context(), setStage)
	stopProgress()
	if err != nil {
		return err
	}
	if o.output == "json" {
		return console.PrintJSON(cmd.OutOrStdout(), result)
	}
	for _, warning := range result.Warnings {
		fmt.Fprintf(cmd.ErrOrStderr(), "Warning: %s.\n", warning)
	}
	// Without the brackets, kafka-configs.sh would take each comma for the start of another property.
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "walbridge.subnets=[%s]\n", result.Value)
	return err
}

func (o *zonesOptions) validate() error {
	if len(o.VPCIDs) == 0 && o.nodesPath == "" {
		return usage.Errorf("--vpc or --nodes is required")
	}
	for _, vpcID := range o.VPCIDs {
		if !strings.HasPrefix(vpcID, "vpc-") {
			return usage.Errorf("--vpc %q: must be a VPC's ID, such as vpc-0123456789abcdef0", vpcID)
		}
	}
	return nil
}

func (o *zonesOptions) readNodes(stdin io.Reader) (subnets.Nodes, error) {
	if o.nodesPath == "-" {
		return subnets.ReadNodes(stdin, o.ZoneLabel())
	}
	file, err := os.Open(o.nodesPath)
	if err != nil {
		return subnets.Nodes{}, err
	}
	defer file.Close()
	return subnets.ReadNodes(file, o.ZoneLabel())
}
