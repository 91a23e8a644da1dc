package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/kafkaclient"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/verify"
	"github.com/walbridge/walbridge/server/verify/topics"
)

// verification is what the command was asked for.
type verification struct {
	config            string
	broker            int32
	from, to          timeFlag
	rate              config.Bytes
	bootstrap, client string
	output            outputFormat
}

func verifyCommand() *cobra.Command {
	v := verification{rate: 64 << 20}
	c := &cobra.Command{
		Use:   "verify",
		Short: "Read stored data back from the zones, and check it",
		Long: `Verify reads stored objects back from every zone in --config, and from the archive. It verifies all checksums and record batches, and
compares the zones with each other. It needs no daemon.

With --bootstrap-server, it also compares the record batches with their topics, and looks for gaps: records that are not stored,
although earlier and later ones are. This reads as much from the brokers as they have uploaded. If you verify everything (no
--since, --until or --broker), the records of partitions with one replica must be stored from the start of the log.

It exits with 0 if everything is correct, 3 if data is corrupt, different or missing, and 1 if some data could not be read.`,
		Example: `  walbridge verify --since 30m
  walbridge verify --since 2026-12-17T10:00:00Z --until 2026-12-17T11:00:00Z --rate 200MiB --output json
  walbridge verify --bootstrap-server broker-1:9092 --command-config client.properties`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !v.from.IsZero() && !v.to.IsZero() && v.to.Before(v.from.Time) {
				return usageErrorf("--until %v is before --since %v", v.to, v.from)
			}
			if v.client != "" && v.bootstrap == "" {
				return usageErrorf("--command-config is of no use without --bootstrap-server")
			}
			return v.run(cmd)
		},
	}
	flags := c.Flags()
	flags.StringVar(&v.config, "config", "/etc/walbridge/walbridge.yaml", "the daemon's configuration file, for its zones")
	flags.Int32Var(&v.broker, "broker", -1, "verify only the data of this broker; default: all brokers")
	flags.Var(&v.from, "since", "verify only data stored since this time, or this long ago, such as 30m; default: everything")
	flags.Var(&v.to, "until", "verify only data stored until this time; default: now")
	flags.Var(&v.rate, "rate", "how much to read per second, from all zones together; 0B: no limit")
	flags.StringVar(&v.bootstrap, "bootstrap-server", "", "compare with the topics of this cluster: host:port,…")
	flags.StringVar(&v.client, "command-config", "", "the client.properties of Kafka's own tools, for TLS and SASL")
	v.output.addFlag(c)
	return c
}

// verified is the JSON output; its fields are only ever added to.
type verified struct {
	OK bool `json:"ok"`
	verify.Report
	// Archive is there if the configuration has one.
	Archive *verify.Report `json:"archive,omitempty"`
	// Topics is there with --bootstrap-server.
	Topics *topics.Report `json:"topics,omitempty"`
	// Error is why not everything was read.
	Error string `json:"error,omitempty"`
}

func (v *verification) run(cmd *cobra.Command) error {
	c, err := loadConfig(v.config)
	if err != nil {
		return err
	}
	stores := openStores(c.Buckets())
	for _, z := range stores {
		defer z.Bucket.Close()
	}
	zones, archived := stores[:len(c.Zones)], stores[len(c.Zones):]
	opts := verify.Options{
		Cluster: c.ClusterID, Zones: zones, From: v.from.Time, To: v.to.Time, Quorum: c.Quorum, BytesPerSecond: int64(v.rate),
	}
	if v.broker >= 0 {
		opts.Broker = &v.broker
	}
	if !v.from.IsZero() {
		opts.From = v.from.Add(-c.MaxObjectOpenTime())
	}
	var comparison *topics.Comparison
	if v.bootstrap != "" {
		client, err := kafkaclient.New(v.bootstrap, v.client)
		if err != nil {
			return exitError{exitUsage, err}
		}
		defer client.Close()
		comparison = topics.New(client)
		opts.OnFrame = comparison.CompareFrame
	}
	var result verified
	result.Report, err = verifyStores(cmd, opts)
	if c.Archive != "" { // After the zones: what they do not have any more is there by now.
		opts.Zones, opts.Quorum = archived, 1
		found, failed := verifyStores(cmd, opts)
		result.Archive, err = &found, errors.Join(err, failed)
	}
	if err == nil && comparison != nil {
		var found topics.Report
		found, err = comparison.Finish(cmd.Context(), v.from.IsZero() && v.to.IsZero() && v.broker < 0)
		result.Topics = &found
	}
	return v.show(cmd.OutOrStdout(), result, err)
}

// verifyStores reads stores that should have the same.
func verifyStores(cmd *cobra.Command, opts verify.Options) (verify.Report, error) {
	verifier := verify.New(opts)
	hide := showProgress(cmd.ErrOrStderr(), func() string {
		p := verifier.Progress()
		return fmt.Sprintf("%d of %d minutes, %s read, %d problems", p.Windows, p.TotalWindows, size(p.Bytes), p.Corrupt)
	})
	defer hide()
	return verifier.Run(cmd.Context())
}

// show prints the result, and returns the error that the command ends with.
func (v *verification) show(w io.Writer, r verified, err error) error {
	wrong := int64(r.Corrupt)
	if r.Archive != nil {
		wrong += int64(r.Archive.Corrupt)
	}
	if r.Topics != nil {
		wrong += r.Topics.Mismatched + r.Topics.Missing
	}
	r.OK = err == nil && wrong == 0
	if err != nil {
		r.Error = err.Error()
	}
	if v.output == "json" {
		if err := json.NewEncoder(w).Encode(r); err != nil {
			return err
		}
	} else {
		p := func(format string, args ...any) { fmt.Fprintf(w, format+"\n", args...) }
		printStores(p, r.Report)
		if r.Archive != nil {
			printStores(p, *r.Archive)
		}
		if r.Topics != nil {
			r.printTopics(p)
		}
	}
	switch {
	case wrong > 0:
		return exitError{exitCorrupt, errors.Join(errors.New("stored data is corrupt, different or missing"), err)}
	case err != nil:
		return fmt.Errorf("not everything was read: %w", err)
	}
	return nil
}

func printStores(p func(format string, args ...any), r verify.Report) {
	for _, f := range r.Problems {
		if f.Zone != "" {
			f.Zone += ": "
		}
		p("%s%s: %s", f.Zone, f.Object, f.Error)
	}
	if more := r.Corrupt - len(r.Problems); more > 0 {
		p("and %d more", more)
	}
	for _, z := range r.Zones {
		p("zone %s: %d objects", z.Name, z.Objects)
	}
	p("%d minutes with %d objects, %d frames and %d entries: %d are corrupt", r.Windows, r.Objects, r.Frames, r.Entries, r.Corrupt)
	if r.BelowQuorum > 0 {
		p("%d frames are in too few zones: they were never acknowledged, or copies were lost", r.BelowQuorum)
	}
	if r.Truncated > 0 {
		p("%d copies end within a frame, as after a daemon was killed", r.Truncated)
	}
	p("%s read", size(r.Bytes))
}

func (r *verified) printTopics(p func(format string, args ...any)) {
	for _, problem := range r.Topics.Problems {
		p("%s", problem)
	}
	behind, skipped := int64(0), int64(0)
	for _, t := range r.Topics.Partitions {
		behind += max(0, t.LogEnd-t.StoredTo-1)
		for _, m := range t.Missing {
			if t.Replicas > 1 {
				skipped += m.Last - m.First + 1
				continue
			}
			p("%s-%d: the offsets %d to %d are not stored", t.Topic, t.Partition, m.First, m.Last)
		}
	}
	p("%d record batches are as the leaders have them, %d are different, %d are not in the topics any more", r.Topics.Matched,
		r.Topics.Mismatched, r.Topics.NotInLog)
	p("%d partitions: %d offsets are missing, %d were skipped that have other replicas, %d are not stored yet",
		len(r.Topics.Partitions), r.Topics.Missing, skipped, behind)
}
