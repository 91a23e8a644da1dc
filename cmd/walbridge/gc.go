package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/lifecycle/gc"
)

// collection is what the command was asked for.
type collection struct {
	daemon  client
	dryRun  bool
	config  string
	broker  int32
	before  moment
	yes     bool
	output  format
	timeout time.Duration
}

func gcCommand() *cobra.Command {
	var g collection
	c := &cobra.Command{
		Use:   "gc",
		Short: "Delete old data now, or show why it is kept; delete the data of a removed broker",
		Long: `Every minute, the daemon deletes stored data that is older than the retention. Gc makes the daemon at --target do this now.
For each minute of data, it prints why that stays or goes. With --dry-run, it deletes nothing.

With --broker, gc deletes the data of a broker that will not come back. This needs no daemon, only the zones in --config. Without
--yes, it only lists what would be lost.

With --before, it deletes only older data, and also works for the broker on this host. Use this for data that the daemon keeps
because no agent says whether it is still needed: the upload was switched off, or the broker has lost its disks. If the broker was
restored, this data can be the only copy of its records, until the topics' retention has deleted all that are older.`,
		Example: `  walbridge gc --dry-run
  walbridge purge --broker 7
  walbridge purge --broker 7 --yes
  walbridge purge --broker 1 --before 48h`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), g.timeout)
			defer cancel()
			if g.broker >= 0 {
				return g.ofBroker(ctx, cmd.OutOrStdout())
			}
			if g.yes || !g.before.IsZero() {
				return coded{exitUsage, errors.New("--yes and --before are for --broker only")}
			}
			if cmd.Flags().Changed("config") {
				return coded{exitUsage, errors.New("--config is for --broker only: without it, gc asks the daemon at --target")}
			}
			return g.own(ctx, cmd.OutOrStdout())
		},
	}
	flags := c.Flags()
	flags.BoolVar(&g.dryRun, "dry-run", false, "delete nothing")
	flags.StringVar(&g.daemon.target, "target", "unix:///run/walbridge/walbridge.sock",
		"the daemon's address: unix:///path or tcp://host:port")
	g.daemon.addFlags(c)
	flags.Int32Var(&g.broker, "broker", -1, "delete the stored data of this broker")
	flags.Var(&g.before, "before", "with --broker: delete only data stored before this time, or this long ago, such as 48h")
	flags.BoolVar(&g.yes, "yes", false, "with --broker: delete the data instead of listing it")
	flags.StringVar(&g.config, "config", "/etc/walbridge/walbridge.yaml", "with --broker: the daemon's configuration file, for its zones")
	g.output.addFlag(c)
	flags.DurationVar(&g.timeout, "timeout", time.Hour, "timeout of the whole command")
	return c
}

// minute is a line of the JSON output; its fields are only ever added to.
type minute struct {
	Minute      time.Time `json:"minute"`
	Incarnation uint32    `json:"incarnation"`
	Kind        string    `json:"kind"`
	Goes        bool      `json:"goes"`
	Reason      string    `json:"reason"`
}

// own has the daemon sweep.
func (g *collection) own(ctx context.Context, w io.Writer) error {
	conn, err := g.daemon.dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	stream, err := walbridgev1.NewWalServiceClient(conn).RunGC(ctx, &walbridgev1.RunGCRequest{DryRun: g.dryRun})
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	minutes := map[string]int{} // by verdict
	for err == nil {
		var r *walbridgev1.RunGCResponse
		if r, err = stream.Recv(); err != nil {
			break
		}
		m := minute{r.GetWindow().AsTime(), r.GetIncarnation(), r.GetKind(), r.GetExpired(), r.GetReason()}
		verdict := "stays"
		if m.Goes {
			verdict = "goes"
		}
		minutes[verdict]++
		if g.output == "json" {
			err = json.NewEncoder(w).Encode(m)
		} else {
			_, err = fmt.Fprintf(t, "%s\t%s\t%s\t%010d\t%s\n", m.Minute.Format("2006-01-02T15:04Z"), verdict, m.Kind, m.Incarnation, m.Reason)
		}
	}
	if err := t.Flush(); err != nil {
		return err
	}
	if !errors.Is(err, io.EOF) {
		return fmt.Errorf("daemon at %s: %w%s", g.daemon.target, err, g.daemon.hint(err))
	}
	if g.output == "text" {
		_, err = fmt.Fprintf(w, "%d minutes of data stay, %d go\n", minutes["stays"], minutes["goes"])
		return err
	}
	return nil
}

// aliveFor is how long after the last object of a broker its daemon is taken to run.
const aliveFor = 10 * time.Minute

// ofBroker lists what a broker has stored, and deletes it if that was confirmed.
func (g *collection) ofBroker(ctx context.Context, w io.Writer) error {
	c, err := loadConfig(g.config)
	if err != nil {
		return err
	}
	before := g.before.Time
	if before.IsZero() {
		if g.broker == c.BrokerID {
			return coded{exitUsage, fmt.Errorf("broker %d is this host's own, whose daemon deletes by itself; with --before "+
				"what is older can be deleted", g.broker)}
		}
		before = time.Now().AddDate(1, 0, 0) // Its clock may be ahead.
	} else { // Objects are named after the minute in which they were opened, and take frames later.
		before = before.Add(-time.Duration(c.Pool.MaxItemAge + c.Combine.ObjectAge))
	}
	opts := gc.Options{ClusterID: c.ClusterID, BrokerID: g.broker, Quorum: c.Quorum, Zones: openStores(c.Stores())}
	for _, z := range opts.Zones {
		defer z.Bucket.Close()
	}
	found, err := gc.OfBroker(ctx, opts, before)
	if err != nil {
		return err
	}
	alive := g.before.IsZero() && slices.ContainsFunc(found.Stored, func(s gc.Stored) bool { return time.Since(s.Last) < aliveFor })
	deletes := g.yes && !g.dryRun && !alive
	if err := g.list(w, found.Stored, deletes); err != nil {
		return err
	}
	if alive {
		return fmt.Errorf("broker %d has stored data within the last %v: stop its daemon first", g.broker, aliveFor)
	}
	if len(found.Stored) == 0 || !deletes {
		return nil
	}
	return found.Delete(ctx)
}

// list prints what was found, and whether it is deleted now.
func (g *collection) list(w io.Writer, stored []gc.Stored, deletes bool) error {
	if g.output == "json" {
		for _, s := range stored {
			if err := json.NewEncoder(w).Encode(s); err != nil {
				return err
			}
		}
		return nil
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, s := range stored {
		what := "of replicated partitions"
		if s.Kind != "replicated" {
			what = "perhaps the only copy of something"
		}
		fmt.Fprintf(t, "%010d\t%s to %s\t%d objects\t%v\t%s\n", s.Incarnation, s.First.Format("2006-01-02T15:04Z"),
			s.Last.Format("2006-01-02T15:04Z"), s.Objects, size(s.Bytes), what)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	verb := "would be deleted"
	switch {
	case len(stored) == 0:
		verb = "has nothing there"
	case deletes:
		verb = "is deleted now"
	case !g.yes:
		verb += "; --yes does it"
	}
	_, err := fmt.Fprintf(w, "What broker %d stored: %s\n", g.broker, verb)
	return err
}
