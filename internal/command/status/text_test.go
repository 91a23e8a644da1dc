package status

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/fault"
	"github.com/walbridge/walbridge/server/relay/health"
)

// render returns the text of a status that is given in protobuf text format. It collapses all whitespace.
func render(t *testing.T, o TextOptions, source string) string {
	t.Helper()
	var status walbridgev1.GetStatusResponse
	require.NoError(t, prototext.Unmarshal([]byte(source), &status))
	status.Faults = fault.Find(&status)
	o.SetCommand = func(key, value string) string { return "set " + key + "=" + value }
	var out strings.Builder
	require.NoError(t, WriteText(&out, &status, o))
	return strings.Join(strings.Fields(out.String()), " ")
}

func TestPrintStatus(t *testing.T) {
	ineligible := strings.Repeat(` ineligible_partitions {topic: "orders" partition: 0 reason: "compacted"}`, 25)
	for _, tc := range []struct {
		name, status string // status is in protobuf text format
		want         []string
	}{
		{"no report", ``, []string{"agent has not reported"}},
		{"waiting", `waiting_for: "a quorum of buckets"`, []string{"waiting for a quorum of buckets"}},
		{"identity mismatch", `agent {identity_mismatch: "broker 2"}`, []string{"mismatch broker 2", "not reported"}},
		{"zone down", `zones {name: "a" url: "s3://a" state: ZONE_STATE_DOWN last_error: "denied" missing_objects: 2}`,
			[]string{"a down since", "s3://a", "denied", "WARNING reduced durability: 2 objects"}},
		{"agent report", `agent {report {agent_version: "1.2" kafka_version: "4.0.2" partitions: 12 lag_records: 34
			unrestorable: ["clicks-1", "clicks-2"]` + ineligible + `}}`, []string{
			"1.2 on Kafka 4.0.2", "12 partitions, lag 34 records", "risk of data loss", "completes: clicks-1, clicks-2",
			"NOT BACKED UP REASON orders-0 compacted", "and 5 more",
		}},
		{"unsupported features", `agent {unsupported_features {name: "relay" reason: "no hook" enabled: true}
			unsupported_features {name: "synchronous backup" reason: "too old"}}`, []string{
			"verdict DEGRADED: enabled but not supported on this broker: relay daemon",
			"agent loaded; relay and backup inactive unsupported relay: no hook unsupported synchronous backup: too old",
		}},
		{"synchronous partitions", `agent {report {sync_partitions {topic: "a"} sync_partitions {topic: "b" lacks_flush: true}}}`, []string{
			"SYNCHRONOUS STATE a-0 ok: a quorum stores each record before its ack b-0", "needs flush.messages=1",
		}},
		{"stalled", `quorum: 2 zones {name: "a" state: ZONE_STATE_DOWN} zones {name: "b"}
			agent {sync_stalled: true report {sync_partitions {topic: "a" stalled: true}}}`, []string{
			"acks time out: there is no quorum of buckets", "remove their topics", "a-0 STALLED",
		}},
		{"silent agent", `agent {sync_stalled: true report {sync_partitions {topic: "a"}}}`, []string{"the broker or its backup is not running"}},
		{"not synchronous", `agent {report {ineligible_partitions {topic: "a" reason: "it is compacted" sync_selected: true}}}`, []string{
			"verdict DEGRADED", "topic a is selected, but not synchronous: it is compacted",
		}},
		{"not ready", `waiting_for: "a quorum of buckets" zones {name: "a"}`,
			[]string{"verdict DEGRADED: the daemon is not ready", "a unknown"}},
		{"bucket refuses writes", `zones {name: "a" proxy: "squid:3128"} relay {zones {name: "a" error: "denied"}}`,
			[]string{"a avoided by the relay since", "denied", "zone a uses the HTTP proxy squid:3128"}},
		{"failing", `relay {agent_connected: true savings {dollars_per_hour: -0.02} health {
			verdict: RELAY_VERDICT_FAILING dollars_per_hour: 0.384 missing {key: 2 value: "refused\x1b"}
			traffic {replicated_bytes_per_second: 8e6 avoided_ratio: 0.499}
			problems {leaders: 2 followers: 1 cause {reason: "a" detail: "refused" remedy: "start it"}}
			flows {leader: 1 follower: 3 traffic {replicated_bytes_per_second: 4e6 avoided_ratio: 0.999}}
			flows {leader: 2 follower: 1 failing: true cause {reason: "a" detail: "refused" remedy: "start it"}}
			direct_topics {topic: "orders" bytes_per_second: 4e6
			cause {reason: "policy" detail: "slow" remedy: "batch"}}}}`, []string{
			"verdict FAILING", "avoided 49% of 8.00 MB/s", "net savings $280 per month on this broker",
			"problem leader 2, follower 1: refused # start it partial",
			"the partitions that broker 2 leads are not included: refused L",
			"2 1 0.00 MB/s 0.00 MB/s 0% FAILING refused 1 3 4.00 MB/s 0.00 MB/s 99% ok -",
			"orders 4.00 MB/s unknown slow # batch daemon",
		}},
		{"actions", `relay {agent_connected: true health {
			direct_topics {topic: "orders" bytes_per_second: 4e6 dollars_per_month: 210.2 relay_topics: "[it's,orders]"}}}`,
			[]string{"orders 4.00 MB/s $210", "# To relay orders: set walbridge.relay.topics=[it's,orders]"}},
		{"no broker reports", `relay {health {missing {key: 2 value: "refused"}}}`,
			[]string{"verdict UNKNOWN: no broker's agent has responded partial"}},
		{"counters", `relay {routing_config {topics: "clicks.*"} savings {avoided_bytes: 52428800}
			routes {topic: "clicks" relayed: true reason: "selected" bytes_per_second: 20e6}}`, []string{
			"verdict unknown", "walbridge.relay.topics=clicks.*", "clicks 20.00 MB/s selected", "50.0 MiB avoided",
		}},
		{"minor cause", `relay {health {flows {traffic {replicated_bytes_per_second: 4e6 avoided_ratio: 0.98}
			cause {detail: "direct by policy" bytes_per_second: 6e4}}}}`, []string{"98% ok for 1%: direct by policy"}},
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
		{"a change in the last minute", `relay {agent_connected: true health {seconds_since_change: 20 dollars_per_hour: -2}}`,
			[]string{"a daemon net savings -$1,460 per month on this broker, at the rate of the last minute, which the latest change"}},
		{"backup", `frames_written: 1 gc {retention {seconds: 60}}`, []string{"backup 1 frames", "gc retention 1m0s"}},
		{"price", `frames_written: 1 zones {name: "a"} zones {name: "b"} writes_per_second: 40 write_dollars_per_month: 237.6`,
			[]string{"writes 40.0 a second in the last minute; their requests to 2 buckets cost $238 a month"}},
		{"unknown price", `frames_written: 1 writes_per_second: 4`, []string{"4.0 a second in the last minute; their price is unknown"}},
		{"rejected section", `agent {report {rejected_sections {topic: "a" partition: 3 base_offset: 5 last_offset: 9 reason: "CRC"}}}`,
			[]string{"verdict DEGRADED", "raise limits.copy_bytes", "kafka-delete-records.sh", "a-3 5 to 9 CRC"}},
		{"pool without the backup", `pool {ready: 6 created: 16 acquired: 10 acquired_warm: 9}`,
			[]string{"pool 6 writers ready; 9 of 10 were ready when a write needed them"}},
		{"quorum", `frames_written: 1 quorum: 1 zones {name: "a" state: ZONE_STATE_HEALTHY} zones {name: "b" state: ZONE_STATE_FAILING}`,
			[]string{"verdict DEGRADED: zone b is failing", "quorum 1 of 2 buckets must store each upload; available: 1", "b failing"}},
		{"idle synchronous partition without a quorum", `quorum: 1 agent {report {sync_partitions {topic: "a"}}}`, []string{"a-0 STALLED"}},
		{"no quorum", `frames_written: 1 quorum: 2 zones {name: "a" state: ZONE_STATE_HEALTHY} zones {name: "b" state: ZONE_STATE_DOWN}`,
			[]string{"verdict DEGRADED: the backup has no quorum; zone b is down", "quorum LOST: 2 of 2 buckets"}},
		{"emptied bucket", `frames_written: 1 quorum: 1 zones {name: "a" state: ZONE_STATE_INCOMPLETE}`,
			[]string{"verdict DEGRADED: zone a awaits its rebuild", "available: 1"}},
		{"GC halted without uploads", `gc {halt_reason: "superseded"}`, []string{"gc halted: superseded"}},
		{"unknown prices", `relay {agent_connected: true savings {unknown_prices: ["write_1000", "read_gb"]}}`,
			[]string{"set relay.prices to a file with write_1000, read_gb"}},
		{"assumed prices", `relay {agent_connected: true savings {assumed_prices: ["write_1000", "read_gb"]}}`,
			[]string{"prices assumed to be those of AWS us-east-1", "a file with write_1000, read_gb"}},
		{"free cross-AZ traffic", `relay {agent_connected: true savings {cross_az_free: true}}`,
			[]string{"savings none"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for _, want := range tc.want {
				require.Contains(t, render(t, TextOptions{}, tc.status), want)
			}
		})
	}
}

func TestClusterNamesEachFaultOnce(t *testing.T) {
	reports := map[int32]health.Report{1: {Faults: []string{"no quorum"}}, 2: {}, 3: {Faults: []string{"no quorum", "GC is halted"}}}
	require.Equal(t, []string{"GC is halted (broker 3)", "no quorum (broker 1, 3)"}, mergeFaults(reports))
}

func TestStatusOmitsUnusedFeatures(t *testing.T) {
	follower := render(t, TextOptions{}, `gc {retention {seconds: 3600} zones {name: "a"}} relay {agent_connected: true
		health {verdict: RELAY_VERDICT_IDLE direct_topics {topic: "tiny" bytes_per_second: 100 relay_topics: "[tiny]"}}
		zones {name: "a" reads: 7 read_bytes: 20971520} zones {name: "b"} clients {per_second {unknown_zone: 1 consumed_avoided: 5e6}}
		peers {broker_id: 2 reads: 7 read_bytes: 20971520 mean_read {nanos: 5000000}} peers {broker_id: 3}}`)
	require.NotRegexp(t, "backup|upload|writers|pool|quorum|retention|selector|subnets|avoided|savings|0 bytes|tiny|changing", follower)

	require.Equal(t, "verdict selector only: the replica selector is enabled, and the relay is not "+
		"selector avoids 100% of 2.00 MB/s of cross-AZ consumption", render(t, TextOptions{WholeCluster: true},
		`relay {health {verdict: RELAY_VERDICT_DISABLED} clients {selector_enabled: true per_second {consumed_avoided: 2e6}}}`))
}
