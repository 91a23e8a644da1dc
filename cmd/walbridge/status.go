package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/daemonclient"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

func statusCommand() *cobra.Command {
	var daemon daemonclient.Options
	var output outputFormat
	var kafka kafkaFlags
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the state of a running daemon",
		Long: `Show the daemon's health, buckets, uploads, relay peers and savings, and the route (direct or relayed)
of the busiest topics that this broker leads. Counters are totals since the daemon started.

With --bootstrap-server, also show the bytes that followers fetched per relayed topic. Kafka is queried
only to resolve topic IDs to names.

Exit code 1 means that the daemon is unreachable or unhealthy.`,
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
			request := &walbridgev1.GetStatusRequest{Topics: kafka.bootstrap != ""}
			status, err := walbridgev1.NewWalServiceClient(conn).GetStatus(ctx, request)
			if err != nil {
				return daemon.Explain(err)
			}
			if kafka.bootstrap != "" {
				if err := resolveTopicNames(ctx, status.GetRelay().GetTopics(), kafka); err != nil {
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
	addDaemonFlags(cmd, &daemon, defaultTarget)
	kafka.addFlags(cmd)
	output.addFlag(cmd)
	cmd.Flags().DurationVar(&timeout, "timeout", 5*time.Second, "timeout for the whole command")
	return cmd
}

func printStatus(w io.Writer, s *walbridgev1.GetStatusResponse, output outputFormat) error {
	if output == "json" {
		b, err := protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: true}.Marshal(s)
		if err != nil {
			return err
		}
		return printJSON(w, json.RawMessage(b)) // This removes protojson's randomized whitespace.
	}
	var v statusView
	v.add("daemon", "%s, incarnation %d, up %s",
		s.GetVersion(), s.GetIncarnation(), s.GetUptime().AsDuration().Round(time.Second))
	if s.GetWaitingFor() != "" {
		v.add("waiting for", "%s", s.GetWaitingFor())
	}
	v.addAgent(s.GetAgent(), s.GetRelay().GetAgentConnected())
	if s.GetBrokerId() < 0 {
		return v.print(w)
	}
	v.add("identity", "broker %d of cluster %s, rack %s, local zone %s", s.GetBrokerId(), s.GetClusterId(),
		cmp.Or(s.GetRack(), "unknown"), cmp.Or(s.GetLocalZone(), "none"))
	v.add("uploaded", "%d frames, %s; %d frames under-replicated; %d uploads failed",
		s.GetFramesWritten(), size(s.GetBytesWritten()), s.GetFramesUnderReplicated(), s.GetUploadsFailed())
	v.add("in flight", "%s of %s", size(s.GetInflightBytes()), size(s.GetMaxInflightBytes()))
	writers, p := s.GetWriters(), s.GetPool()
	v.add("writers", "%d of %d busy, %d uploads queued", writers.GetBusy(), writers.GetWriters(), writers.GetQueued())
	v.add("pool", "%d of %d writers ready, %d loading; %d created, %d acquired, %d discarded, %d failed",
		p.GetReady(), p.GetTarget(), p.GetLoading(), p.GetCreated(), p.GetAcquired(), p.GetDiscarded(), p.GetFailed())
	v.add("quorum", "%d of %d zones", s.GetQuorum(), len(s.GetZones()))
	v.addZones(s.GetZones())
	v.addGC(s.GetGc())
	v.addRelay(s.GetRelay())
	return v.print(w)
}

// maxListed limits lists of topics and partitions in text output.
const maxListed = 20

// statusView is the text output of status: a key-value summary followed by tables.
type statusView struct {
	summary table
	tables  []*table
}

func (v *statusView) add(key, format string, args ...any) {
	v.summary.add(key, fmt.Sprintf(format, args...))
}

func (v *statusView) addTable(header string, limit int) *table {
	t := &table{header: "\n" + header, limit: limit}
	v.tables = append(v.tables, t)
	return t
}

func (v *statusView) print(w io.Writer) error {
	err := v.summary.print(w)
	for _, t := range v.tables {
		err = cmp.Or(err, t.print(w))
	}
	return err
}

func (v *statusView) addZones(zones []*walbridgev1.ZoneStatus) {
	t := v.addTable("ZONE\tSTATE\tBUCKET\tLAST ERROR", 0)
	for _, z := range zones {
		state, lastError := "healthy", "-"
		if z.GetState() == walbridgev1.ZoneState_ZONE_STATE_DOWN {
			state = "down since " + z.GetDownSince().AsTime().Format(time.RFC3339)
		}
		if z.GetLastError() != "" {
			lastError = z.GetLastErrorTime().AsTime().Format(time.RFC3339) + ": " + z.GetLastError()
		}
		t.add(z.GetName(), state, z.GetUrl(), lastError)
		if n := z.GetMissingObjects(); n > 0 {
			v.add("WARNING", "reduced durability: %d RF=1 objects await re-replication to zone %s", n, z.GetName())
		}
	}
}

// addAgent adds the agent's last report. An agent that is connected only for the relay sends no reports.
func (v *statusView) addAgent(a *walbridgev1.AgentStatus, connected bool) {
	if a.GetIdentityMismatch() != "" {
		v.add("mismatch", "%s", a.GetIdentityMismatch())
	}
	r := a.GetReport()
	switch {
	case r != nil:
		v.add("agent", "%s on Kafka %s, reported at %s; uploading %d partitions, lag %d records", r.GetAgentVersion(),
			r.GetKafkaVersion(), a.GetTime().AsTime().Format(time.RFC3339), r.GetPartitions(), r.GetLagRecords())
	case connected:
		v.add("agent", "connected for the relay; upload inactive")
	default:
		v.add("agent", "has not reported")
	}
	warn := func(label string, names []string) {
		if len(names) > maxListed {
			v.add("WARNING", "%s: %s and %d more", label, strings.Join(names[:maxListed], ", "), len(names)-maxListed)
		} else if len(names) > 0 {
			v.add("WARNING", "%s: %s", label, strings.Join(names, ", "))
		}
	}
	warn("risk of data loss: not restorable until the initial upload completes", r.GetUnrestorable())
	warn("conflict: excluded topics that are uploaded because they have durable acks", r.GetConflictingTopics())
	t := v.addTable("NOT UPLOADED\tREASON", maxListed)
	for _, p := range r.GetIneligiblePartitions() {
		name := p.GetTopic()
		if p.Partition != nil {
			name = fmt.Sprintf("%s-%d", name, p.GetPartition())
		}
		t.add(name, p.GetReason())
	}
}

func (v *statusView) addGC(s *walbridgev1.GCStatus) {
	if s == nil {
		return
	}
	v.add("gc", "retention %s", s.GetRetention().AsDuration())
	if s.GetHaltReason() != "" {
		v.add("", "halted: %s", s.GetHaltReason())
		return
	}
	for _, z := range s.GetZones() {
		v.add("", "zone %s: %d objects deleted", z.GetName(), z.GetDeletedObjects())
		if z.GetLastError() != "" {
			v.add("", "  last error: %s", z.GetLastError())
		}
	}
	if a := s.GetArchive(); a.GetPendingWindows() > 0 || a.GetLastError() != "" {
		v.add("archive", "%d windows pending: %s", a.GetPendingWindows(), cmp.Or(a.GetLastError(), "in progress"))
	}
}
