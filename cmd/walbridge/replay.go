package main

import (
	"cmp"
	"context"
	"io"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/internal/command/recovery"
	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/kafkaclient"
	"github.com/walbridge/walbridge/internal/shell"
	"github.com/walbridge/walbridge/server/backup/replay"
)

type replayOptions struct {
	selection    selectionFlags
	since, until timeFlag
	toTopic      string
	kafka        kafkaFlags
	output       outputFormat
}

func replayCommand() *cobra.Command {
	var o replayOptions
	cmd := &cobra.Command{
		Use:   "replay [--topic TOPIC --bootstrap-server HOST:PORT]",
		Short: "Produce the backup of a topic into any cluster, or list the topics in the backup",
		Long: `Read a topic from the buckets and the archive, and produce its records into any Kafka cluster. This needs
a quorum of buckets, but no daemon and no agent. Without --topic, replay lists the topics in the buckets.

Each record keeps its partition, order, key, value, headers and timestamp. Offsets start at 0. Aborted
and open transactions are omitted. --since also reaches records that Kafka had already deleted.

Replay creates the topic if necessary. It refuses a topic that has other records, or that would reject,
change or at once delete these ones. If it is interrupted, run it again with the same flags.

Exit code 3 means that records are missing or corrupt. The output lists them, and the others are replayed.`,
		Example: `  walbridge backup replay
  walbridge backup replay --topic orders --bootstrap-server broker-1:9092
  walbridge backup replay --topic orders --to-topic orders-old --since 2026-12-17T10:00:00Z \
    --bootstrap-server broker-1:9092`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return o.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	o.selection.addFlags(cmd)
	flags := cmd.Flags()
	flags.Var(&o.since, "since", "only records from this time on: RFC 3339, or a duration before now")
	flags.Var(&o.until, "until", "only records before this time")
	flags.StringVar(&o.toTopic, "to-topic", "", "name of the topic that receives the records (default: --topic)")
	o.kafka.addFlags(cmd)
	o.output.addFlag(cmd)
	return cmd
}

func (o *replayOptions) run(ctx context.Context, stdout, stderr io.Writer) error {
	topic := o.selection.Topic
	switch {
	case topic == "" && cmp.Or(o.toTopic, o.selection.TopicID) != "":
		return usageErrorf("--to-topic and --topic-id require --topic")
	case topic != "" && o.kafka.bootstrap == "":
		return usageErrorf("--topic requires --bootstrap-server")
	case !o.until.IsZero() && !o.until.After(o.since.Time):
		return usageErrorf("--until %v is not after --since %v", &o.until, &o.since)
	}
	job, err := o.selection.newJob(ctx, stderr)
	if err != nil {
		return err
	}
	if topic == "" {
		return o.list(ctx, job, stdout)
	}

	client, err := o.kafka.connect(ctx)
	if err != nil {
		return err
	}
	client.Close() // It has only checked the address and the credentials.
	toolFlags := "--bootstrap-server " + shell.Quote(o.kafka.bootstrap)
	if o.kafka.properties != "" {
		toolFlags += " --command-config " + shell.Quote(o.kafka.properties)
	}
	report, err := job.Replay(ctx, recovery.ReplayOptions{
		Selection: o.selection.Selection,
		Period:    replay.Period{Since: o.since.Time, Until: o.until.Time},
		ToTopic:   cmp.Or(o.toTopic, topic),
		ToolFlags: toolFlags,
		Connect: func(opts ...kgo.Opt) (*kgo.Client, error) {
			opts = append(opts, kafkaclient.WarnIfUnreachable(console.Warnf))
			return kafkaclient.New(o.kafka.bootstrap, o.kafka.properties, opts...)
		},
	})
	return finishRecovery(stdout, o.output, report, err, missingRecords)
}

func (o *replayOptions) list(ctx context.Context, job recovery.Job, w io.Writer) error {
	listing, err := job.List(ctx)
	if err != nil {
		return err
	}
	if o.output == "json" {
		return console.PrintJSON(w, listing)
	}
	return listing.WriteText(w)
}
