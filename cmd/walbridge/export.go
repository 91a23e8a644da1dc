package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/backends/quorum"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/catalog"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/lifecycle/archive"
	"github.com/walbridge/walbridge/server/restore"
)

// exporting is what the command was asked for.
type exporting struct {
	config             string
	output             outputFormat
	topic, topicID, to string
	partition          int32
	first, last        int64
}

func exportCommand() *cobra.Command {
	var e exporting
	c := &cobra.Command{
		Use:   "export --topic TOPIC --dir DIR",
		Short: "Write what is stored of a topic as Kafka's segment files",
		Long: `Export reads a topic's record batches back from the zones and the archive in --config, and writes each partition's log into a
directory below --dir, as Kafka has it. kafka-dump-log.sh can read the files. It needs no daemon and no broker, and a quorum of the zones is enough.

It starts at the log start offset. With a lower --start-offset, it also writes records that were deleted from the topic, if they are still
stored. Record batches are never split, so there may be some more records at both ends.

It exits with 3 if records are missing or stored data is corrupt, and says which.`,
		Example: `  walbridge export --topic orders --dir /tmp/orders
  walbridge export --topic orders --partition 3 --start-offset 1000 --end-offset 1999 --dir /tmp/orders
  kafka-dump-log.sh --print-data-log --files "$(ls /tmp/orders/orders-3/*.log | head -1)"`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case e.topic == "" || e.to == "":
				return usageErrorf("--topic and --dir are required, as in: walbridge export --topic orders --dir /tmp/orders")
			case e.last < e.first:
				return usageErrorf("--end-offset %d is before --start-offset %d", e.last, e.first)
			}
			return e.run(cmd)
		},
	}
	flags := c.Flags()
	flags.StringVar(&e.topic, "topic", "", "the topic's name")
	flags.StringVar(&e.topicID, "topic-id", "", "which of several topics that had the name")
	flags.Int32Var(&e.partition, "partition", -1, "write only this partition; default: all")
	flags.Int64Var(&e.first, "start-offset", -1, "the first offset; default: the log start offset")
	flags.Int64Var(&e.last, "end-offset", math.MaxInt64-1, "the last offset; default: the last one stored")
	flags.StringVar(&e.to, "dir", "", "the directory to write to; it is created")
	addRecoveryFlags(c, &e.config, &e.output)
	return c
}

func addRecoveryFlags(c *cobra.Command, file *string, output *outputFormat) {
	c.Flags().StringVar(file, "config", "/etc/walbridge/walbridge.yaml", "the daemon's configuration file, for its zones")
	output.addFlag(c)
}

func (e *exporting) run(cmd *cobra.Command) error {
	c, err := loadConfig(e.config)
	if err != nil {
		return err
	}
	zones, err := openStored(c)
	if err != nil {
		return err
	}
	defer zones.Close()
	r := recovery{zones: zones, stderr: cmd.ErrOrStderr()}
	cat := catalog.New(c.ClusterID, zones, false, func(entry *framev1.Entry) bool {
		return entry.GetTopic() == e.topic && (e.partition < 0 || entry.GetPartition() == e.partition)
	})
	if err := r.read(cmd.Context(), cat); err != nil {
		return err
	}
	logs, err := e.choose(restore.Logs(cat))
	if err != nil {
		return err
	}
	for i := range logs {
		logs[i].Dir, logs[i].Offsets.Last = e.to, e.last
		if e.first >= 0 {
			logs[i].Offsets.First = e.first
		}
		if logs[i].Exists() {
			return usageErrorf("%s exists: remove it, or choose another --dir", logs[i].Path())
		}
	}
	err = r.write(logs, func(w *restore.Writer) ([]restore.Result, error) { return w.Write(cmd.Context(), logs) })
	return r.show(cmd.OutOrStdout(), e.output, err)
}

// choose returns the logs of one topic: others may have had its name.
func (e *exporting) choose(logs []restore.Log) (chosen []restore.Log, err error) {
	ids := map[catalog.TopicID]string{}
	for _, l := range logs {
		if e.topicID == "" || e.topicID == l.TopicID.String() {
			chosen = append(chosen, l)
		}
		if stored := l.StoredAt().Format(time.RFC3339); stored > ids[l.TopicID] {
			ids[l.TopicID] = stored
		}
	}
	known := ""
	for id, stored := range ids {
		known += fmt.Sprintf("\n  --topic-id %s  stored until %s", id, stored)
	}
	switch {
	case len(logs) == 0:
		return nil, fmt.Errorf("nothing is stored of topic %s", e.topic)
	case len(chosen) == 0:
		return nil, usageErrorf("topic %s never had the id %s. There are:%s", e.topic, e.topicID, known)
	case e.topicID == "" && len(ids) > 1:
		return nil, usageErrorf("%d topics had the name %s. Choose one:%s", len(ids), e.topic, known)
	}
	return chosen, nil
}

// openStored opens the zones for long reads, with the archive if there is one.
func openStored(c *config.Config) (catalog.Store, error) {
	stores := openStores(c.Buckets())
	options := quorum.Options{ReadTimeout: 10 * time.Second, HedgeDelay: time.Second, SweepTimeout: 10 * time.Minute}
	ofZones := options
	ofZones.Quorum, ofZones.Local = c.Quorum, c.LocalZone
	zones, err := quorum.New(stores[:len(c.Zones)], ofZones)
	if err != nil || c.Archive == "" {
		return zones, err
	}
	archived, err := quorum.New(stores[len(c.Zones):], options)
	return &archive.TieredBucket{Bucket: zones, Archive: archived}, err
}

// recovery reads logs back from the zones. Its exported part is the JSON output, whose fields are only ever added to.
type recovery struct {
	OK bool `json:"ok"`
	// DryRun means that nothing was written.
	DryRun     bool             `json:"dry_run,omitempty"`
	Partitions []restore.Result `json:"partitions"`
	// NotStored are partitions that the broker had, but of which the zones have nothing.
	NotStored []string `json:"not_stored,omitempty"`
	// Corrupt counts objects that could not be read to their end, and Problems has the first of them.
	Corrupt  int               `json:"corrupt"`
	Problems []catalog.Problem `json:"problems"`
	Error    string            `json:"error,omitempty"`

	zones  catalog.Store
	stderr io.Writer
	// open means that consumers may wait for the end of a transaction.
	open bool
}

func (r *recovery) read(ctx context.Context, c *catalog.Catalog) error {
	hide := showProgress(r.stderr, func() string { return fmt.Sprintf("read the indexes of %d objects", c.Objects()) })
	defer hide()
	if err := c.Read(ctx); err != nil {
		return fmt.Errorf("find out what is stored: %w", err)
	}
	r.Corrupt, r.Problems = c.Corrupt, append([]catalog.Problem{}, c.Problems...)
	return nil
}

func (r *recovery) write(logs []restore.Log, write func(*restore.Writer) ([]restore.Result, error)) (err error) {
	total := int64(0)
	for _, l := range logs {
		total += l.Plan().Bytes
	}
	w := restore.NewWriter(r.zones)
	hide := showProgress(r.stderr, func() string {
		return fmt.Sprintf("%s of %s written", size(w.Bytes()), size(total))
	})
	defer hide()
	r.Partitions, err = write(w)
	return err
}

// show prints the result, and returns the error that the command ends with.
func (r *recovery) show(w io.Writer, output outputFormat, err error) error {
	missing := 0
	for _, p := range r.Partitions {
		missing += len(p.Missing)
	}
	r.OK = err == nil && missing == 0 && r.Corrupt == 0 && !r.open
	if err != nil {
		r.Error = err.Error()
	}
	if output == "json" {
		if err := json.NewEncoder(w).Encode(r); err != nil {
			return err
		}
	} else {
		r.print(w, err == nil)
	}
	if err == nil && !r.OK {
		return exitError{exitCorrupt, errors.New("records or the ends of transactions are missing, or stored data is corrupt: see above")}
	}
	return err
}

func (r *recovery) print(w io.Writer, whole bool) {
	for _, p := range r.Problems {
		fmt.Fprintf(w, "%s: %s\n", p.Object, p.Error)
	}
	if !whole {
		return
	}
	bytes := int64(0)
	for _, p := range r.Partitions {
		bytes += p.Bytes
		fmt.Fprintf(w, "%s: offsets %d to %d, %s\n", p.Dir, p.First, p.Next-1, size(p.Bytes))
		for _, m := range p.Missing {
			fmt.Fprintf(w, "  %d to %d are missing: %s\n", m.First, m.Last, m.Reason)
		}
		for _, offset := range p.OpenTransactions {
			fmt.Fprintf(w, "  the transaction that begins at %d has no end\n", offset)
		}
	}
	for _, p := range r.NotStored {
		fmt.Fprintf(w, "%s: nothing is stored, so the broker creates it anew, empty\n", p)
	}
	verb := "written"
	if r.DryRun {
		verb = "would be written"
	}
	fmt.Fprintf(w, "%d partitions with %s %s\n", len(r.Partitions), size(bytes), verb)
}
