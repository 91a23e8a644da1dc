package status

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"

	"github.com/walbridge/walbridge/client/agentclient"
	"github.com/walbridge/walbridge/internal/feature"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/fault"
	"github.com/walbridge/walbridge/server/relay/health"
	"github.com/walbridge/walbridge/server/rpc/agenttest"
)

// render is like renderLines, but collapses all whitespace.
func render(t *testing.T, o TextOptions, source string) string {
	t.Helper()
	return strings.Join(strings.Fields(renderLines(t, o, source)), " ")
}

// renderLines returns the text of a status that is given in protobuf text format.
func renderLines(t *testing.T, o TextOptions, source string) string {
	t.Helper()
	return writeText(t, o, parseStatus(t, o, source))
}

// parseStatus completes a status that is given in protobuf text format. By default, an agent is connected.
func parseStatus(t *testing.T, o TextOptions, source string) *walbridgev1.GetStatusResponse {
	t.Helper()
	var status walbridgev1.GetStatusResponse
	require.NoError(t, prototext.Unmarshal([]byte(source), &status))
	status.AgentConnected = !strings.Contains(source, "agent_connected: false")
	if status.GetAgent().GetReport() != nil {
		status.Agent.State = agenttest.State(feature.Backup)
	}
	if !o.WholeCluster {
		status.Faults = fault.Summaries(fault.Find(&status))
		status.Warnings = fault.Summaries(fault.FindWarnings(&status))
	}
	status.Healthy = len(status.GetFaults()) == 0 && len(status.GetRelay().GetHealth().GetProblems()) == 0
	return &status
}

func writeText(t *testing.T, o TextOptions, status *walbridgev1.GetStatusResponse) string {
	t.Helper()
	o.SetCommand = func(key, value string) string { return "set " + key + "=" + value }
	o.ElectionCommand = "elect"
	var out strings.Builder
	require.NoError(t, WriteText(&out, status, o))
	return out.String()
}

type statusCase struct {
	name, status string
	want         []string
}

// statusCases returns statuses of a daemon in protobuf text format, with parts of their text.
func statusCases() []statusCase {
	return []statusCase{
		{"no agent", `agent_connected: false`, []string{"verdict DEGRADED: no agent is connected problem nothing is", "# start the broker"}},
		{"waiting", `waiting_for: "a quorum of buckets" zones {name: "a"}`,
			[]string{"DEGRADED: the daemon is not ready", "waiting for a quorum of buckets", "buckets not in use yet"}},
		{"nothing enabled", `relay {has_session: true health {verdict: RELAY_VERDICT_DISABLED}}`, []string{"neither the relay nor the backup"}},
		{"the relay cannot run on this Kafka", `agent {report {partitions: 1}}`, []string{"verdict backing up"}},
		{"nothing is selected", `agent {report {}}`, []string{"verdict idle: the backup"}},
		{"selections", `agent {state {features {name: NAME_SYNC_BACKUP state: STATE_RUNNING}
			selections {property: "sync" feature: NAME_SYNC_BACKUP topics: ["a", "b", "c", "d", "e", "f"] total: 200 unmatched_patterns: "order"}
			selections {property: "key" feature: NAME_RELAY topics: "g" total: 1}}}`, []string{
			"topics sync: a, b, c, d, e and 195 more WARNING no topic matches order in sync # create the topic",
			"WARNING key has no effect, because the relay is off",
		}},
		{"topic key without followers", `relay {has_session: true} agent {state {features {name: NAME_RELAY state: STATE_RUNNING}
			selections {property: "key" feature: NAME_RELAY unaffected_topics: "a"}}}`, []string{"key has no effect on these RF=1 or internal topics: a"}},
		{"imbalanced leaders", `relay {has_session: true health {direct_topics {topic: "a" bytes_per_second: 1e6 dollars_per_month: 49
			has_imbalanced_leaders: true cause {detail: "imbalanced leaders"}}}}`, []string{"$49 imbalanced leaders # To balance the leaders: elect"}},
		{"missing objects", `zones {name: "a" missing_objects: 2}`, []string{"WARNING reduced durability: 2 objects"}},
		{"agent report", `relay {health {verdict: RELAY_VERDICT_DISABLED}} agent {report {partitions: 12 lag_records: 34 lag_ms: 250
			sync_partitions {topic: "a"} sync_partitions {topic: "b" lacks_flush: true} unrestorable: ["clicks-1", "clicks-2"]}}`,
			[]string{
				"verdict backing up", "partitions: 12, synchronous: 2, records not uploaded yet: 34", "completes: clicks-1, clicks-2",
				"lag 0.2 s for new records", "need flush.messages=1 to survive a power loss: b",
			}},
		{"bucket refuses writes", `zones {name: "a" proxy: "squid:3128" state: ZONE_STATE_HEALTHY} relay {zones {name: "a" error: "denied"}}`,
			[]string{"the relay avoids the bucket in a: denied", "a via squid:3128"}},
		{"failing", `relay {has_session: true savings {dollars_per_hour: -0.02} health {
			verdict: RELAY_VERDICT_FAILING dollars_per_hour: 0.384 missing {key: 2 value: "refused\x1b"} missing {key: 3 value: "refused\x1b"}
			traffic {replicated_bytes_per_second: 8e6 avoided_ratio: 0.499}
			problems {leaders: 2 followers: 1 cause {reason: "a" detail: "refused" remedy: "start it"}}}}`, []string{
			"verdict FAILING", "avoided 49% of 8.00 MB/s", "net savings $280 per month on this broker",
			"problem leader 2, follower 1: refused # start it partial broker 2, 3 is not included: refused daemon",
		}},
		{"direct topic", `relay {health {direct_topics {topic: "orders" bytes_per_second: 4e6 cause {reason: "policy" detail: "slow" remedy: "batch"}}}}`,
			[]string{"orders 4.00 MB/s unknown slow # batch"}},
		{"actions", `relay {has_session: true health {
			direct_topics {topic: "orders" bytes_per_second: 4e6 dollars_per_month: 210.2 relay_topics: "[it's,orders]"}}}`,
			[]string{"orders 4.00 MB/s $210", "# To relay orders: set walbridge.relay.topics=[it's,orders]"}},
		{"no broker reports", `relay {health {missing {key: 2 value: "refused"}}}`,
			[]string{"verdict UNKNOWN: no broker's agent has responded partial"}},
		{"counters", `relay {savings {avoided_bytes: 52428800}
			routes {topic: "clicks" relayed: true reason: "selected" bytes_per_second: 20e6}}`, []string{
			"relayed clicks", "50.0 MiB avoided",
		}},
		{"selector", `relay {health {cross_az_price: 0.02} clients {selector_enabled: true
			per_second {consumed_avoided: 12e6 consumed_cross_az: 3e5 unknown_zone: 1e6}}}`, []string{
			"selector avoids 97% of 12.30 MB/s of cross-AZ consumption, $587 per month",
			"unknown zones transfer 1.00 MB/s # add their subnets to walbridge.subnets",
		}},
		{"both selectors", `relay {health {cross_az_price: 0.02} clients {selector_enabled: true
			per_second {consumed_avoided: 4e6 consumed_avoided_by_kafka: 3e6 consumed_cross_az: 1e6}}}`, []string{
			"selector avoids 50% of 2.00 MB/s of cross-AZ consumption, $49 per month not included: 3.00 MB/s that Kafka's own",
		}},
		{"only Kafka's selector", `relay {clients {per_second {consumed_avoided: 3e6 consumed_avoided_by_kafka: 3e6}}}`,
			[]string{"selector disabled; Kafka's own replica selector avoids 3.00 MB/s of cross-AZ consumption daemon"}},
		{"recent changes", `relay {health {seconds_since_change: 4.6} clients {seconds_since_change: 0}}`, []string{
			"changing the relay was started, stopped or reconfigured 4 s ago, and that is still taking effect; check again in 16 s",
			"changing the replica selector was switched 0 s ago",
		}},
		{"a change in the last minute", `relay {has_session: true health {seconds_since_change: 20 dollars_per_hour: -2}}`,
			[]string{"a daemon net savings -$1,460 per month on this broker, at the rate of the last minute, which the latest change"}},
		{"price", `frames_written: 1 zones {name: "a"} zones {name: "b"} writes_per_second: 40 write_bytes_per_second: 5e6 write_dollars_per_month: 237.6`,
			[]string{"writes 40.0 a second and 5.00 MB/s in the last minute; they cost $238 a month"}},
		{"slow host", `frames_written: 1 writes_per_second: 4 mean_write_latency {nanos: 255000000} awaited_writes_per_second: 4 ` +
			`mean_awaited_write_latency {nanos: 255000000} agent {report {sync_partitions {}}}`,
			[]string{"latency 255.0 ms per write", "WARNING slow writes delay synchronous acks", "move its leaders"}},
		{"unknown price", `frames_written: 1 writes_per_second: 4`, []string{"in the last minute; their price is unknown"}},
		{"pool without the backup", `pool {ready: 6 created: 16 acquired: 10 acquired_warm: 9}`,
			[]string{"pool pre-warmed writers: 6 ready, 9 used"}},
		{"quorum", `frames_written: 1 quorum: 1 zones {name: "a" state: ZONE_STATE_HEALTHY} zones {name: "b" state: ZONE_STATE_FAILING}`,
			[]string{"verdict DEGRADED: unavailable bucket in b", "buckets 1 of 2 are available; the backup needs 1"}},
		{"GC is behind", `gc {lag {seconds: 9000}}`, []string{"WARNING GC is 150 minutes behind"}},
		{"GC fails", `gc {zones {name: "a" last_error: "denied"}}`, []string{"WARNING the last pass of GC failed in a: denied"}},
		{"unknown prices", `relay {has_session: true savings {unknown_prices: ["write_1000", "read_gb"]}}`,
			[]string{"set relay.prices to a file with write_1000, read_gb"}},
		{"assumed prices", `relay {has_session: true savings {assumed_prices: ["write_1000", "read_gb"]}}`,
			[]string{"prices assumed to be those of AWS us-east-1", "a file with write_1000, read_gb"}},
		{"free cross-AZ traffic", `relay {has_session: true savings {cross_az_free: true}}`,
			[]string{"savings none"}},
		{"archive", `frames_written: 1 archive_error: "denied"`, []string{"DEGRADED: the archive is unavailable", "replayed: denied"}},
		{"compacted", `agent {report {ineligible_topics {topic: "orders" reason: "compacted"}}}`, []string{"DEGRADED", "orders (compacted)"}},
		{"bucket without the backup", `zones {name: "a" state: ZONE_STATE_DOWN}`, []string{"DEGRADED: unavailable bucket in a"}},
	}
}

// The test counts the lines of the local text, so that it also notices a finding that bypasses package fault.
func TestClusterShowsEveryLocalFinding(t *testing.T) {
	for _, tc := range statusCases() {
		t.Run(tc.name, func(t *testing.T) {
			local := parseStatus(t, TextOptions{}, tc.status)
			if local.Relay == nil {
				local.Relay = &walbridgev1.RelayStatus{}
			}
			response := &walbridgev1.AgentResponse{
				Status: local.GetRelay(), State: local.GetAgent().GetState(), Faults: local.GetFaults(), Warnings: local.GetWarnings(),
			}
			cluster := merge(map[int32]health.Report{7: agentclient.ReportOf(response)})
			localText := writeText(t, TextOptions{}, local)
			clusterText := writeText(t, TextOptions{WholeCluster: true}, cluster)

			require.Equal(t, strings.Count(localText, "WARNING"), strings.Count(clusterText, "WARNING"), localText+clusterText)
			for _, summary := range slices.Concat(local.GetFaults(), local.GetWarnings()) {
				require.NotEmpty(t, summary)
				require.Contains(t, strings.Join(strings.Fields(clusterText), " "), summary+" (broker 7)")
			}
			require.False(t, len(local.GetFaults()) > 0 && cluster.GetHealthy())
		})
	}
}

func TestClusterIsIdleWithoutSelectedPartitions(t *testing.T) {
	idle := reportOf(feature.Backup)
	idle.Status.Health = &walbridgev1.RelayHealth{Verdict: walbridgev1.RelayVerdict_RELAY_VERDICT_DISABLED}
	busy := idle
	busy.BackupPartitions = 1
	require.Regexp(t, "^idle", Verdict(merge(map[int32]health.Report{1: idle, 2: idle})))
	require.Regexp(t, "^backing up", Verdict(merge(map[int32]health.Report{1: busy, 2: idle})))
}

func TestClusterNamesIneligibleTopics(t *testing.T) {
	report := reportOf(feature.Backup)
	report.IneligibleTopics = []*walbridgev1.IneligibleTopic{{Topic: "_schemas", Reason: "compacted"}}
	text := writeText(t, TextOptions{WholeCluster: true}, merge(map[int32]health.Report{1: report, 2: report}))
	require.Equal(t, 1, strings.Count(text, "_schemas: compacted"), text)
}

func TestPrintStatus(t *testing.T) {
	for _, tc := range statusCases() {
		t.Run(tc.name, func(t *testing.T) {
			for _, want := range tc.want {
				require.Contains(t, render(t, TextOptions{}, tc.status), want)
			}
		})
	}
}

// reportOf returns the report of a broker that runs these features, and whose daemon has these faults.
func reportOf(running feature.Name, faults ...string) health.Report {
	return health.Report{Status: &walbridgev1.RelayStatus{}, State: agenttest.State(running), Faults: faults}
}

func TestClusterFaults(t *testing.T) {
	failed := &walbridgev1.AgentState{Features: feature.List{{Name: feature.SyncBackup, State: feature.Failed}}}
	const cannotRun = "the synchronous backup is enabled, but cannot run"
	noAgent := health.Report{Failure: "it does not run the agent"}
	for _, tc := range []struct {
		name          string
		first, second health.Report
		want          []string
	}{
		{"each fault is named once", reportOf(feature.Backup, "no quorum"), reportOf(feature.Backup, "no quorum", "GC is halted"),
			[]string{"GC is halted (broker 2)", "no quorum (broker 1, 2)"}},
		{"the relay needs no agent on each broker", reportOf(feature.Relay, "GC is halted"), noAgent, []string{"GC is halted (broker 1)"}},
		{"the backup needs every agent", reportOf(feature.Backup), noAgent, []string{"the state of the backup is unknown (broker 2)"}},
		{"a dead daemon", reportOf(feature.Backup), health.Report{State: reportOf(feature.Backup).State},
			[]string{"the daemon does not respond (broker 2)"}},
		{"a failure needs no daemon", health.Report{State: failed}, noAgent, []string{cannotRun + " (broker 1)"}},
		{"the daemon repeats a failure", reportOf(feature.SyncBackup),
			health.Report{Status: &walbridgev1.RelayStatus{}, State: failed, Faults: []string{cannotRun}}, []string{cannotRun + " (broker 2)"}},
		{"a broker lacks the list", reportOf(feature.SyncBackup), reportOf(feature.Accounting),
			[]string{"walbridge.backup.sync.topics is empty, unlike on other brokers (broker 2)"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			require.Equal(t, tc.want, merge(map[int32]health.Report{1: tc.first, 2: tc.second}).GetFaults())
		})
	}
}

func TestClusterListsTheCostliestFlows(t *testing.T) {
	text := render(t, TextOptions{WholeCluster: true}, `relay {health {
		flows {leader: 1 follower: 2 traffic {replicated_bytes_per_second: 4e6 avoided_ratio: 1}}
		flows {leader: 1 follower: 3 traffic {replicated_bytes_per_second: 4e6 cross_az_bytes_per_second: 6e4 avoided_ratio: 0.98}
			cause {detail: "direct by policy" bytes_per_second: 6e4}}
		flows {leader: 2 follower: 1 failing: true traffic {replicated_bytes_per_second: 4e6}}}}`)
	require.True(t, strings.HasSuffix(text, "REASON 1 3 4.00 MB/s 0.06 MB/s 98% for 1%: direct by policy 1 2 4.00 MB/s 0.00 MB/s 100% -"), text)
}

// A large broker uses every feature, and then loses its buckets.
func TestStatusFitsOnAScreen(t *testing.T) {
	const cause = `cause {reason: "policy" detail: "not selected" remedy: "select it"}`
	relay := `relay {has_session: true savings {avoided_bytes: 1} clients {selector_enabled: true} routes {topic: "a" relayed: true}
		health {verdict: RELAY_VERDICT_WORKING dollars_per_hour: 1 traffic {replicated_bytes_per_second: 1e6 avoided_ratio: 0.9}` +
		strings.Repeat(` flows {traffic {replicated_bytes_per_second: 1e6} `+cause+`}`, 100) +
		strings.Repeat(` direct_topics {topic: "b" bytes_per_second: 1e6 relay_topics: "[a,b]" `+cause+`}`, 100) + `}}`
	backup := `quorum: 2 pool {created: 1} agent {report {` + strings.Repeat(`sync_partitions {topic: "a"} `, 100) + `}}`
	healthy := strings.Repeat(`zones {name: "a" state: ZONE_STATE_HEALTHY} `, 3)
	down := strings.Repeat(`zones {name: "a" state: ZONE_STATE_DOWN last_error: "403 Forbidden"} `, 3) + `gc {halt_reason: "403 Forbidden"}`

	failing := renderLines(t, TextOptions{}, relay+backup+down)
	require.Equal(t, 1, strings.Count(failing, "403"), failing)
	for _, text := range []string{
		failing,
		renderLines(t, TextOptions{}, relay+backup+healthy),
		renderLines(t, TextOptions{WholeCluster: true}, relay),
	} {
		require.LessOrEqual(t, strings.Count(text, "\n"), 24, text)
	}
}

func TestStatusOmitsUnusedFeatures(t *testing.T) {
	follower := render(t, TextOptions{}, `gc {retention {seconds: 3600} zones {name: "a"}} relay {has_session: true
		health {verdict: RELAY_VERDICT_IDLE direct_topics {topic: "tiny" bytes_per_second: 100 relay_topics: "[tiny]"}}
		zones {name: "a" reads: 7 read_bytes: 20971520} zones {name: "b"} clients {per_second {unknown_zone: 1 consumed_avoided: 5e6}}
		peers {broker_id: 2 reads: 7 read_bytes: 20971520 mean_read {nanos: 5000000}} peers {broker_id: 3}}`)
	require.NotRegexp(t, "backup|upload|writers|pool|quorum|retention|selector|subnets|avoided|savings|0 bytes|tiny|changing", follower)

	require.Equal(t, "verdict selector only: the replica selector is enabled, and the relay is not "+
		"selector avoids 100% of 2.00 MB/s of cross-AZ consumption", render(t, TextOptions{WholeCluster: true},
		`agent {state {features {name: NAME_SELECTOR state: STATE_RUNNING}}}
		relay {health {verdict: RELAY_VERDICT_DISABLED} clients {selector_enabled: true per_second {consumed_avoided: 2e6}}}`))
}
