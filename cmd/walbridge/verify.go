package main

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/internal/command/backupverify"
	"github.com/walbridge/walbridge/server/config"
)

type verifyOptions struct {
	config configFlags
	broker int32
	since  timeFlag
	// rate is in bytes per second.
	rate   config.Bytes
	output outputFormat
}

func verifyCommand() *cobra.Command {
	o := verifyOptions{rate: 64 << 20}
	cmd := &cobra.Command{
		Use:   "verify [BUCKET-URL|OBJECT-URL]",
		Short: "Verify the integrity of stored data",
		Long: `Read the objects in all buckets and the archive, verify their checksums and record batches, and compare
their replicas. No daemon is needed. An object that all buckets have lost goes unnoticed.

With a URL, read only that bucket or object, verify its checksums, and list its frames and entries.
This needs no configuration. The URL is that of a bucket, optionally followed by an object name. JSON
output then has one line per object. Empty objects were pre-warmed but never written, which is normal.
A truncated object counts as corrupt, because no other replica is read.

Exit codes: 0 verified, 1 some data could not be read or a bucket has no backup, 3 data is corrupt.`,
		Example: `  walbridge backup verify --since 30m
  walbridge backup verify --since 2026-12-17T10:00:00Z --rate 200MiB --output json
  walbridge backup verify --output json file:///srv/walbridge/zone-a | jq .frames[].entries[].topic`,
		Args: usageArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if len(args) == 1 {
				err = o.inspect(cmd, args[0])
			} else {
				err = o.verify(cmd)
			}
			if errors.Is(err, backupverify.ErrCorrupt) {
				return exitError{exitCorrupt, err}
			}
			return err
		},
	}
	flags := cmd.Flags()
	flags.Int32Var(&o.broker, "broker", unknownBroker, "verify only this broker's objects (default: all brokers)")
	flags.Var(&o.since, "since", "verify only data written since this time or duration, such as 30m")
	flags.Var(&o.rate, "rate", "read limit per second across all buckets; 0B disables it")
	hideDefaults(cmd, "broker")
	o.config.addFlags(cmd)
	o.output.addFlag(cmd)
	return cmd
}

func (o *verifyOptions) verify(cmd *cobra.Command) error {
	c, err := o.config.load(cmd.Context())
	if err != nil {
		return err
	}
	verification := backupverify.Verification{
		Broker:         o.broker,
		Since:          o.since.Time,
		BytesPerSecond: int64(o.rate),
		JSON:           o.output == "json",
	}
	return verification.Run(cmd.Context(), c, cmd.OutOrStdout(), cmd.ErrOrStderr())
}

func (o *verifyOptions) inspect(cmd *cobra.Command, url string) error {
	for _, name := range []string{"broker", "since", "rate", "config", "cluster-id", "meta-properties"} {
		if cmd.Flags().Changed(name) {
			return usageErrorf("--%s cannot be used with a URL; only --output can", name)
		}
	}
	location, err := backupverify.ParseLocation(url)
	if err != nil {
		return exitError{exitUsage, err}
	}
	inspection := backupverify.Inspection{Location: location, JSON: o.output == "json"}
	return inspection.Run(cmd.Context(), cmd.OutOrStdout())
}
