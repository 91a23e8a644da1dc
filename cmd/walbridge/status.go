package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/agentclient"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/daemonclient"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
)

const watchInterval = 2 * time.Second

type statusOptions struct {
	daemon         daemonclient.Target
	kafka          kafkaFlags
	output         outputFormat
	cluster, watch bool
	timeout        time.Duration
}

func statusCommand() *cobra.Command {
	var o statusOptions
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show whether the relay works, and what it saves",
		Long: `Show the verdict, the share of cross-AZ replication that the relay avoids, the net savings, and what
the replica selector avoids. Features that are not in use are omitted.

Tables list the traffic between brokers, and the topics that stay direct with their cost and the
command that selects them. They are followed by the daemon's buckets, the backup, and the counters
since the daemon started.

The figures come from the Fetch responses of the last 10 seconds. They cover the partitions that this
broker leads. With --cluster, they cover all brokers instead, whose agents are asked over Kafka's own
protocol; that needs Describe on the cluster, and no local daemon.

Exit code 1 means that the relay is enabled but failing, that the daemon is unreachable or degraded,
or, with --cluster, that no agent has answered.`,
		Example: `  walbridge status --watch
  walbridge status --cluster --bootstrap-server broker-1:9092
  walbridge status --output json`,
		Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.cluster != (o.kafka.bootstrap != "") {
				return usageErrorf("--cluster and --bootstrap-server must be used together")
			}
			if o.timeout <= 0 {
				return usageErrorf("--timeout must be positive")
			}
			if o.watch {
				return watch(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr(), o.run)
			}
			return o.run(cmd.Context(), cmd.OutOrStdout())
		},
	}
	addTargetFlag(cmd, &o.daemon, defaultTarget)
	o.kafka.addFlags(cmd)
	o.output.addFlag(cmd)
	cmd.Flags().BoolVar(&o.cluster, "cluster", false, "show the traffic between all brokers")
	cmd.Flags().BoolVar(&o.watch, "watch", false, "refresh every 2 seconds until interrupted")
	cmd.Flags().DurationVar(&o.timeout, "timeout", 5*time.Second, "timeout for one report")
	return cmd
}

// run prints one report.
func (o *statusOptions) run(ctx context.Context, w io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	query := o.queryDaemon
	if o.cluster {
		query = o.queryCluster
	}
	status, err := query(ctx)
	if err != nil {
		return err
	}
	if err := o.print(w, status); err != nil {
		return err
	}
	if !status.GetHealthy() {
		return errors.New(verdict(status))
	}
	return nil
}

func (o *statusOptions) queryDaemon(ctx context.Context) (*walbridgev1.GetStatusResponse, error) {
	conn, err := dialDaemon(o.daemon)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	request := &walbridgev1.GetStatusRequest{Topics: o.output == "json"}
	status, err := walbridgev1.NewWalServiceClient(conn).GetStatus(ctx, request)
	if err != nil {
		return nil, o.daemon.Explain(err)
	}
	return status, nil
}

// queryCluster returns a status that has only the relay's health and the clients' traffic.
func (o *statusOptions) queryCluster(ctx context.Context) (*walbridgev1.GetStatusResponse, error) {
	client, err := o.kafka.newClient()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	reports, err := agentclient.Reports(ctx, client)
	if err != nil {
		return nil, fmt.Errorf("cluster at %s: %w", o.kafka.bootstrap, err)
	}
	relay := &walbridgev1.RelayStatus{Health: health.Merge(reports), Clients: health.SumClients(reports)}
	relay.Selectors = selectorStatuses(reports)
	for _, r := range reports {
		if r.Status == nil {
			continue
		}
		if relay.AgentConnected = true; r.Status.GetSavings().DollarsPerHour == nil {
			relay.Savings = r.Status.GetSavings() // It explains why there is no total.
		}
	}
	isKnown := relay.Health.GetVerdict() != walbridgev1.RelayVerdict_RELAY_VERDICT_UNSPECIFIED
	isHealthy := isKnown && len(relay.Health.GetProblems()) == 0
	return &walbridgev1.GetStatusResponse{BrokerId: -1, Relay: relay, Healthy: isHealthy}, nil
}

// watch repeats a report until ctx is done, and continues after errors other than usage errors. On a terminal, each
// report replaces the previous one.
func watch(ctx context.Context, stdout, stderr io.Writer, report func(context.Context, io.Writer) error) error {
	for tick := time.Tick(watchInterval); ; {
		var b bytes.Buffer
		err := report(ctx, &b)
		if _, isUsage := errors.AsType[exitError](err); isUsage {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		default:
		}
		text := b.String()
		if width, height, ok := terminalSize(stdout); ok {
			text = redraw(cmp.Or(text, fmt.Sprintln(err)), width, height)
		} else if text == "" {
			fmt.Fprintln(stderr, "walbridge:", err)
		}
		if _, err := io.WriteString(stdout, text); err != nil {
			return err
		}
		select {
		case <-tick:
		case <-ctx.Done():
			return nil
		}
	}
}

func terminalSize(w io.Writer) (width, height int, ok bool) {
	f, ok := w.(*os.File)
	if !ok {
		return 0, 0, false
	}
	width, height, err := term.GetSize(int(f.Fd()))
	return cmp.Or(width, 80), cmp.Or(height, 24), err == nil
}

// redraw returns the escape sequences that replace the screen with as many lines of text as fit without scrolling.
func redraw(text string, width, height int) string {
	const home, eraseLine, eraseBelow = "\x1b[H", "\x1b[K", "\x1b[J"
	screen := home
	for line := range strings.SplitSeq(strings.TrimSuffix(text, "\n"), "\n") {
		if height -= 1 + len(line)/width; height <= 0 {
			break
		}
		screen += line + eraseLine + "\n"
	}
	return screen + eraseBelow
}

// verdict summarizes the status in one line. It starts in upper case if the daemon is not healthy.
func verdict(s *walbridgev1.GetStatusResponse) string {
	var faults []string
	if s.GetWaitingFor() != "" {
		faults = append(faults, "the daemon is not ready")
	}
	if s.GetAgent().GetIdentityMismatch() != "" {
		faults = append(faults, "the daemon's configuration does not match the broker")
	}
	for _, f := range s.GetAgent().GetUnsupportedFeatures() {
		if f.GetEnabled() {
			faults = append(faults, "enabled but not supported on this broker: "+f.GetName())
		}
	}
	if n := len(s.GetAgent().GetReport().GetBlockedPartitions()); n > 0 {
		faults = append(faults, fmt.Sprintf("%d partitions with durable acks are blocked", n))
	} else if s.GetAgent().GetBlocked() {
		faults = append(faults, "durable acks are unavailable: the broker or its backup is not running")
	}
	for _, z := range s.GetZones() {
		if z.GetState() == walbridgev1.ZoneState_ZONE_STATE_DOWN {
			faults = append(faults, "zone "+z.GetName()+" is down")
		}
	}
	if s.GetGc().GetHaltReason() != "" {
		faults = append(faults, "GC is halted")
	}
	switch h := s.GetRelay().GetHealth(); {
	case len(h.GetProblems()) > 0:
		return strings.Join(append([]string{health.Describe(h)}, faults...), "; ")
	case len(faults) > 0:
		return "DEGRADED: " + strings.Join(faults, "; ")
	case h.GetVerdict() == walbridgev1.RelayVerdict_RELAY_VERDICT_UNSPECIFIED && len(h.GetMissing()) > 0:
		return "UNKNOWN: no broker's agent has answered"
	case h.GetVerdict() == walbridgev1.RelayVerdict_RELAY_VERDICT_DISABLED && s.GetRelay().GetClients().GetSelectorEnabled():
		return "selector only: the replica selector is enabled, and the relay is not"
	case h.GetVerdict() == walbridgev1.RelayVerdict_RELAY_VERDICT_DISABLED && !s.GetRelay().GetAgentConnected():
		return "disabled: no broker runs the relay with a daemon"
	case h.GetVerdict() == walbridgev1.RelayVerdict_RELAY_VERDICT_IDLE && s.GetBrokerId() >= 0:
		return health.Describe(h) + " from this broker"
	default:
		return health.Describe(h)
	}
}

func (o *statusOptions) print(w io.Writer, s *walbridgev1.GetStatusResponse) error {
	if o.output == "json" {
		b, err := protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: true}.Marshal(s)
		if err != nil {
			return err
		}
		return printJSON(w, json.RawMessage(b)) // This removes protojson's randomized whitespace.
	}
	var v statusView
	v.addFields()
	v.add("verdict", "%s", verdict(s))
	v.addHealth(s.GetRelay(), o.cluster)
	v.addActions(s.GetRelay().GetHealth(), o.kafka)
	if o.cluster {
		v.addSelectorEvents(s.GetRelay().GetSelectors())
		return v.print(w)
	}
	v.addFields()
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
	usesUpload := s.GetAgent().GetReport() != nil || s.GetFramesWritten() > 0 || s.GetUploadsFailed() > 0
	if usesUpload {
		v.addUploads(s)
	}
	v.addZones(s)
	v.addGC(s.GetGc(), usesUpload)
	v.addRelay(s.GetRelay())
	return v.print(w)
}

func (v *statusView) addUploads(s *walbridgev1.GetStatusResponse) {
	v.add("backup", "%d frames, %s; %d frames under-replicated; %d uploads failed",
		s.GetFramesWritten(), size(s.GetBytesWritten()), s.GetFramesUnderReplicated(), s.GetUploadsFailed())
	v.add("in flight", "%s of %s", size(s.GetInflightBytes()), size(s.GetMaxInflightBytes()))
	writers, p := s.GetWriters(), s.GetPool()
	v.add("writers", "%d of %d busy, %d uploads queued", writers.GetBusy(), writers.GetWriters(), writers.GetQueued())
	v.add("pool", "%d of %d writers ready, %d loading; %d created, %d acquired, %d discarded, %d failed",
		p.GetReady(), p.GetTarget(), p.GetLoading(), p.GetCreated(), p.GetAcquired(), p.GetDiscarded(), p.GetFailed())
	v.add("quorum", "%d of %d zones", s.GetQuorum(), len(s.GetZones()))
}

// maxListed limits lists of topics and partitions in text output.
const maxListed = 20

// statusView is the text output of status: sections of key-value fields, and tables.
type statusView struct {
	sections []*table
	// fields is the section that add appends to.
	fields *table
	// explained identifies the causes whose remedies have been added.
	explained []string
}

func (v *statusView) addFields() { v.fields = v.addTable("", 0) }

func (v *statusView) add(key, format string, args ...any) {
	v.fields.add(key, fmt.Sprintf(format, args...))
}

func (v *statusView) addTable(header string, limit int) *table {
	t := &table{header: header, limit: limit}
	v.sections = append(v.sections, t)
	return t
}

func (v *statusView) print(w io.Writer) (err error) {
	for i, t := range v.sections {
		if i > 0 && len(t.rows) > 0 {
			fmt.Fprintln(w)
		}
		err = cmp.Or(err, t.print(w))
	}
	return err
}

func (v *statusView) addZones(s *walbridgev1.GetStatusResponse) {
	t := v.addTable("ZONE\tSTATE\tBUCKET\tLAST ERROR", 0)
	for _, z := range s.GetZones() {
		state, lastError := "healthy", "-"
		if s.GetWaitingFor() != "" {
			state = "unknown"
		}
		if z.GetLastError() != "" {
			lastError = z.GetLastErrorTime().AsTime().Format(time.RFC3339) + ": " + z.GetLastError()
		}
		for _, relayed := range s.GetRelay().GetZones() {
			if relayed.GetName() == z.GetName() && relayed.GetError() != "" {
				state = "avoided by the relay since " + relayed.GetSince().AsTime().Format(time.RFC3339)
				lastError = relayed.GetError()
			}
		}
		if z.GetState() == walbridgev1.ZoneState_ZONE_STATE_DOWN {
			state = "down since " + z.GetDownSince().AsTime().Format(time.RFC3339)
		}
		t.add(z.GetName(), state, z.GetUrl(), lastError)
		if z.GetProxy() != "" {
			v.add("WARNING", "zone %s uses the HTTP proxy %s, whose traffic may cost more than the relay saves",
				z.GetName(), z.GetProxy())
		}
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
		v.add("agent", "%s on Kafka %s, reported at %s; backing up %d partitions, lag %d records", r.GetAgentVersion(),
			r.GetKafkaVersion(), a.GetTime().AsTime().Format(time.RFC3339), r.GetPartitions(), r.GetLagRecords())
	case connected:
		v.add("agent", "connected for the relay")
	case len(a.GetUnsupportedFeatures()) > 0:
		v.add("agent", "loaded; relay and backup inactive")
	default:
		v.add("agent", "has not reported")
	}
	for _, f := range a.GetUnsupportedFeatures() {
		v.add("unsupported", "%s: %s", f.GetName(), f.GetReason())
	}
	warn := func(label string, names []string) {
		if len(names) > maxListed {
			v.add("WARNING", "%s: %s and %d more", label, strings.Join(names[:maxListed], ", "), len(names)-maxListed)
		} else if len(names) > 0 {
			v.add("WARNING", "%s: %s", label, strings.Join(names, ", "))
		}
	}
	warn("risk of data loss: not restorable until the initial upload completes", r.GetUnrestorable())
	if ids := r.GetBrokersWithoutDurableAcks(); len(ids) > 0 {
		v.add("WARNING", "risk of data loss: brokers %v lack the agent or walbridge.durable.acks.enable=true", ids)
	}
	blocked := v.addTable("BLOCKED\tLOG END\tREASON", maxListed)
	for _, p := range r.GetBlockedPartitions() {
		name, reason := fmt.Sprintf("%s-%d", p.GetTopic(), p.GetPartition()), cmp.Or(p.GetError(), "recovering")
		blocked.add(name, p.GetLogEndOffset(), reason)
	}
	t := v.addTable("NOT BACKED UP\tREASON", maxListed)
	for _, p := range r.GetIneligiblePartitions() {
		name := p.GetTopic()
		if p.Partition != nil {
			name = fmt.Sprintf("%s-%d", name, p.GetPartition())
		}
		t.add(name, p.GetReason())
	}
}

// addGC adds GC's failures. The retention and the counters matter only to the backup.
func (v *statusView) addGC(s *walbridgev1.GCStatus, usesUpload bool) {
	if s.GetHaltReason() != "" {
		v.add("gc", "halted: %s", s.GetHaltReason())
		return
	}
	if s != nil && usesUpload {
		v.add("gc", "retention %s", s.GetRetention().AsDuration())
	}
	for _, z := range s.GetZones() {
		if usesUpload && z.GetDeletedObjects() > 0 {
			v.add("gc", "zone %s: %d objects deleted", z.GetName(), z.GetDeletedObjects())
		}
		if z.GetLastError() != "" {
			v.add("gc", "zone %s: last error: %s", z.GetName(), z.GetLastError())
		}
	}
	if a := s.GetArchive(); a.GetPendingWindows() > 0 || a.GetLastError() != "" {
		v.add("RF=1 data", "%d windows to archive; %s", a.GetPendingWindows(), cmp.Or(a.GetLastError(), "in progress"))
	}
}
