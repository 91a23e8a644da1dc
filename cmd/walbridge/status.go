package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/daemonclient"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

func statusCommand() *cobra.Command {
	var daemon daemonclient.Options
	var output outputFormat
	var bootstrap, properties string
	var timeout time.Duration
	c := &cobra.Command{
		Use:   "status",
		Short: "Show the state of a running daemon",
		Long: `Status shows the zones, writers and copies in flight of the daemon at --target, how followers fetch, and what that saves.
It lists the busiest topics that this broker leads, each with its route (direct or relayed) and the reason.

With --bootstrap-server it also shows how many bytes of each relayed topic followers fetched from this broker through the store and
from the leader. The daemon counts topics by id; status asks Kafka for their names.

It exits with 1 if the daemon does not answer or is not healthy.`,
		Example: `  walbridge status --output json
  walbridge status --bootstrap-server broker-1:9092
  walbridge status --target tcp://broker-1:9476 --cacert ca.pem --cert me.pem --key me.key`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			conn, err := dialDaemon(daemon)
			if err != nil {
				return err
			}
			defer conn.Close()
			status, err := walbridgev1.NewWalServiceClient(conn).GetStatus(ctx, &walbridgev1.GetStatusRequest{Topics: bootstrap != ""})
			if err != nil {
				return daemon.Explain(err)
			}
			if bootstrap != "" {
				if err := nameTopics(ctx, status.GetRelay().GetTopics(), bootstrap, properties); err != nil {
					return err
				}
			}
			if err := printStatus(cmd.OutOrStdout(), status, output); err != nil {
				return err
			}
			if !status.GetHealthy() {
				return fmt.Errorf("daemon at %s is degraded", daemon.Target)
			}
			return nil
		},
	}
	addDaemonFlags(c, &daemon, defaultTarget)
	c.Flags().StringVar(&bootstrap, "bootstrap-server", "", "also show topics, whose names this cluster has: host:port,…")
	c.Flags().StringVar(&properties, "command-config", "", "the client.properties of Kafka's own tools, for TLS and SASL")
	output.addFlag(c)
	c.Flags().DurationVar(&timeout, "timeout", 5*time.Second, "how long to wait for an answer")
	return c
}

func printStatus(w io.Writer, s *walbridgev1.GetStatusResponse, output outputFormat) error {
	if output == "json" {
		b, err := protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: true}.Marshal(s)
		if err != nil {
			return err
		}
		// protojson randomizes its whitespace on purpose, but scripts want stable output.
		var v map[string]any
		if err := json.Unmarshal(b, &v); err != nil {
			return err
		}
		e := json.NewEncoder(w)
		e.SetIndent("", "  ")
		return e.Encode(v)
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	row := func(key, format string, args ...any) { fmt.Fprintf(t, "%s\t%s\n", key, fmt.Sprintf(format, args...)) }
	row("daemon", "%s, incarnation %d, up %s", s.GetVersion(), s.GetIncarnation(),
		s.GetUptime().AsDuration().Round(time.Second))
	row("serves", "broker %d of cluster %s", s.GetBrokerId(), s.GetClusterId())
	if s.GetWaitingFor() != "" {
		row("waiting for", "%s", s.GetWaitingFor())
	}
	printAgent(row, s.GetAgent(), s.GetRelay().GetAgentConnected())
	row("written", "%d frames, %d bytes; %d frames not in every zone; %d copies failed", s.GetFramesWritten(),
		s.GetBytesWritten(), s.GetFramesUnderReplicated(), s.GetUploadsFailed())
	row("in flight", "%d of %d bytes", s.GetInflightBytes(), s.GetMaxInflightBytes())
	row("lanes", "%d of %d busy, %d copies queued", s.GetWriters().GetBusy(), s.GetWriters().GetWriters(), s.GetWriters().GetQueued())
	p := s.GetPool()
	row("pool", "%d of %d writers ready, %d loading; created %d, used %d, discarded %d, failed %d", p.GetReady(),
		p.GetTarget(), p.GetLoading(), p.GetCreated(), p.GetAcquired(), p.GetDiscarded(), p.GetFailed())
	row("quorum", "%d of %d zones", s.GetQuorum(), len(s.GetZones()))
	for _, z := range s.GetZones() {
		state := "healthy"
		if z.GetState() == walbridgev1.ZoneState_ZONE_STATE_DOWN {
			state = "down since " + z.GetDownSince().AsTime().Format(time.RFC3339)
		}
		row("zone "+z.GetName(), "%s, %s", state, z.GetUrl())
		if z.GetLastError() != "" {
			row("", "%s: %s", z.GetLastErrorTime().AsTime().Format(time.RFC3339), z.GetLastError())
		}
		if n := z.GetMissingObjects(); n > 0 {
			row("", "it lacks %d objects of partitions with one replica, and gets them when it answers", n)
		}
	}
	printSweep(row, s.GetGc())
	printRelay(row, s.GetRelay())
	printRoutes(t, s.GetRelay().GetRoutes())
	return t.Flush()
}

// printAgent prints the agent's last report. An agent that uploads nothing sends none, but may be connected for the
// relay.
func printAgent(row func(key, format string, args ...any), a *walbridgev1.AgentStatus, connected bool) {
	if a.GetIdentityMismatch() != "" {
		row("rejected", "%s", a.GetIdentityMismatch())
	}
	r := a.GetReport()
	if r == nil && connected {
		row("agent", "connected for the relay; it uploads nothing")
		return
	}
	if r == nil {
		row("agent", "has not reported")
		return
	}
	row("agent", "%s in Kafka %s, reported at %s; leads %d selected partitions, %d records not stored yet",
		r.GetAgentVersion(), r.GetKafkaVersion(), a.GetTime().AsTime().Format(time.RFC3339), r.GetPartitions(), r.GetLagRecords())
	const shown = 20
	list := func(label string, names []string) {
		if len(names) > shown {
			row("", "%s: %s and %d more", label, strings.Join(names[:shown], ", "), len(names)-shown)
		} else if len(names) > 0 {
			row("", "%s: %s", label, strings.Join(names, ", "))
		}
	}
	list("not restorable yet, as their logs are still being stored", r.GetUnrestorable())
	list("conflict: excluded topics that are uploaded because they have durable acks", r.GetConflictingTopics())
	for i, refusal := range r.GetIneligiblePartitions() {
		if i == shown {
			row("", "and %d more; see --output json", len(r.GetIneligiblePartitions())-shown)
			break
		}
		name := refusal.GetTopic()
		if refusal.Partition != nil {
			name = fmt.Sprintf("%s-%d", name, refusal.GetPartition())
		}
		row("", "%s is not uploaded: %s", name, refusal.GetReason())
	}
}

// printSweep prints how old data is deleted.
func printSweep(row func(key, format string, args ...any), s *walbridgev1.GCStatus) {
	if s == nil {
		return
	}
	row("retention", "%s", s.GetRetention().AsDuration())
	if s.GetHaltReason() != "" {
		row("", "nothing is deleted: %s", s.GetHaltReason())
		return
	}
	for _, z := range s.GetZones() {
		row("", "zone %s: %d objects deleted", z.GetName(), z.GetDeletedObjects())
		if z.GetLastError() != "" {
			row("", "zone %s: %s", z.GetName(), z.GetLastError())
		}
	}
	if a := s.GetArchive(); a.GetPendingWindows() > 0 || a.GetLastError() != "" {
		row("archive", "%d minutes of data are in the zones only; %s", a.GetPendingWindows(), cmp.Or(a.GetLastError(), "it takes them now"))
	}
}
