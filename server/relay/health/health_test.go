package health

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// seconds returns n samples in which a follower read stored bytes from a bucket and fetched direct bytes of "orders".
func seconds(n int, stored, direct int64, reason Reason) []Sample {
	s := Sample{Replicated: stored + direct, CrossAZ: direct, Relayed: stored}
	if reason != "" {
		s.Add(Cause{Reason: reason}, "orders", direct)
	}
	return slices.Repeat([]Sample{s}, n)
}

// summarize returns the verdict, the avoided percentage and the problems.
func summarize(h *walbridgev1.RelayHealth) string {
	text := fmt.Sprintf("%s %.0f", strings.TrimPrefix(h.Verdict.String(), "RELAY_VERDICT_"), 100*h.Traffic.AvoidedRatio)
	for _, p := range h.Problems {
		text += fmt.Sprint(" ", p.Cause.Reason, p.Leaders, p.Followers)
	}
	return text
}

func TestVerdict(t *testing.T) {
	relayed, then := func(n int) []Sample { return seconds(n, 100, 0, "") }, slices.Concat[[]Sample]
	for _, tc := range []struct {
		name    string
		samples []Sample
		want    string
	}{
		{"no fetches", seconds(10, 0, 0, ""), "IDLE 0"},
		{"all relayed", relayed(10), "WORKING 100"},
		{"mostly direct by policy", seconds(10, 10, 90, Policy), "WORKING 10"},
		{"all direct by policy", seconds(10, 0, 100, Policy), "DIRECT 0"},
		{"catching up", seconds(10, 0, 100, CatchUp), "DIRECT 0"},
		{"crashed leader", then(relayed(3), seconds(2, 0, 100, NoDaemon), seconds(5, 0, 0, "")), "WORKING 60"},
		{"one short cooldown", then(relayed(8), seconds(2, 0, 100, Slow)), "WORKING 80"},
		{"a few timeouts", seconds(10, 91, 9, StoreUnavailable), "WORKING 91"},
		{"dead daemon", then(relayed(7), seconds(3, 0, 100, NoDaemon)), "FAILING 70 no_daemon[1] [2]"},
		{"dead daemon, no records", seconds(3, 0, 0, NoDaemon), "FAILING 0 no_daemon[1] [2]"},
		{"one of eight fetchers direct", seconds(10, 70, 10, CatchUp), "WORKING 88"},
		{"between cooldowns", then(seconds(2, 0, 100, Slow), relayed(3), seconds(2, 0, 100, Slow), relayed(3)),
			"FAILING 60 slow[1] [2]"},
		{"recovered", then(seconds(2, 0, 100, Slow), relayed(8)), "WORKING 80"},
		{"the largest fault is reported",
			then(seconds(3, 0, 1000, Policy), seconds(4, 0, 100, Misconfigured), seconds(3, 0, 100, Slow)),
			"FAILING 0 misconfigured[1] [2]"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			flows := []Flow{{Leader: 1, Follower: 2, Samples: tc.samples}}
			require.Equal(t, tc.want, summarize(Assess(Observation{AgentConnected: true, Enabled: true, Flows: flows})))
			require.Equal(t, "UNSPECIFIED 0", summarize(Assess(Observation{Flows: flows})))
		})
	}
	disabled := Observation{Broker: 2, AgentConnected: true, Flows: []Flow{{Samples: seconds(10, 0, 100, Disabled)}}}
	require.Equal(t, "DISABLED 0", summarize(Assess(disabled)))
	disabled.RoutingError = "invalid pattern"
	require.Equal(t, "FAILING 0 misconfigured[2] []", summarize(Assess(disabled)))
}

func TestRareCausesHaveNoRemedy(t *testing.T) {
	cause := func(samples ...[]Sample) *walbridgev1.RelayCause {
		return Flow{Samples: slices.Concat(samples...)}.assess().Cause
	}
	rare := cause(seconds(10, 99, 1, StoreUnavailable))
	require.Equal(t, "sent inline: bucket writes fail or time out", rare.Detail)
	require.Empty(t, rare.Remedy)
	require.Empty(t, cause(seconds(10, 98, 2, "below_min_size")).Remedy)
	require.NotEmpty(t, cause(seconds(10, 91, 9, StoreUnavailable)).Remedy)
	require.NotEmpty(t, cause(seconds(7, 100, 0, ""), seconds(3, 0, 0, NoDaemon)).Remedy, "the flow is failing")
	require.Nil(t, cause(seconds(10, 100, 0, "")))
}

func TestMerge(t *testing.T) {
	route := &walbridgev1.TopicRoute{Topic: "orders", Reason: "is slow", Remedy: "batch", Rule: walbridgev1.TopicRule_TOPIC_RULE_NONE}
	report := func(leader int32, samples []Sample) Report {
		flows := []Flow{{Leader: leader, Follower: 3, Samples: samples}}
		h := Assess(Observation{AgentConnected: true, Flows: flows})
		h.DirectTopics = DirectTopics(flows, []*walbridgev1.TopicRoute{route}, "logs-.*")
		h.DirectTopics[0].DollarsPerMonth = proto.Float64(10)
		return Report{Status: &walbridgev1.RelayStatus{
			Enabled: true, Health: h, Savings: &walbridgev1.RelaySavings{DollarsPerHour: proto.Float64(1)},
		}}
	}
	mostlyRelayed := seconds(10, 75, 25, Policy)
	reports := map[int32]Report{1: report(1, mostlyRelayed), 2: report(2, mostlyRelayed)}
	h := Merge(reports)
	require.Equal(t, "WORKING 75", summarize(h))
	require.Equal(t, 2.0, h.GetDollarsPerHour())
	require.Len(t, h.DirectTopics, 1)
	topic := h.DirectTopics[0]
	require.Equal(t, []any{50.0, 20.0, "is slow", "batch", "[logs-.*,orders]"},
		[]any{topic.BytesPerSecond, topic.GetDollarsPerMonth(), topic.Cause.Detail, topic.Cause.Remedy, topic.RelayTopics})

	reports[2].Status.RoutingConfig = &walbridgev1.RoutingConfig{Topics: "override"}
	require.Empty(t, Merge(reports).DirectTopics[0].RelayTopics)

	route.Relayed = true
	topic = report(1, mostlyRelayed).Status.Health.DirectTopics[0]
	require.Equal(t, "was direct until recently; now relayed", topic.Cause.Detail)
	require.Empty(t, topic.Cause.Remedy)
	require.False(t, topic.HasImbalancedLeaders)

	route.DirectPartitions = 1
	require.True(t, Merge(map[int32]Report{1: report(1, mostlyRelayed), 2: report(2, mostlyRelayed)}).DirectTopics[0].HasImbalancedLeaders)

	reports[2] = report(2, seconds(10, 25, 75, Slow))
	require.Equal(t, "FAILING 50 slow[2] [3]", summarize(Merge(reports)))

	reports[2] = Report{Failure: "refused"}
	h = Merge(reports)
	require.Equal(t, "WORKING 75", summarize(h), "broker 2 has crashed")
	require.Equal(t, map[int32]string{2: "refused"}, h.Missing)
	reports[2] = Report{Failure: "refused", NeedsDaemon: true}
	require.Equal(t, "FAILING 75 no_daemon[2] []", summarize(Merge(reports)), "its daemon has crashed")
	require.Equal(t, "UNSPECIFIED 0", summarize(Merge(map[int32]Report{1: {Failure: "denied"}})))
}

func TestReasons(t *testing.T) {
	for reason, e := range reasons {
		require.True(t, e.summary != "" && (e.remedy != "" || !e.isFault), "%s is not explained", reason)
		require.NotContains(t, e.remedy, "doctor", "doctor prints the remedy")
	}
	require.Len(t, reasons, 13)
	require.Equal(t, Slow, Parse("from a future release", Slow))
}

func TestDescribe(t *testing.T) {
	for want, samples := range map[string][]Sample{
		"working: followers read records from the buckets":                                               seconds(10, 50, 50, Policy),
		"partly working: 7% avoided; main cause: topics that are not selected, or await a leader change": seconds(10, 75, 925, Policy),
		"direct: no records go through the buckets; main cause: " + CatchUp.Summary() + " (followers 2, 3)": seconds(
			10, 0, 100, CatchUp),
	} {
		flows := []Flow{{Follower: 3, Samples: samples}, {Follower: 2, Samples: samples}}
		require.Equal(t, want, Describe(Assess(Observation{AgentConnected: true, Enabled: true, Flows: flows})))
	}
}

func TestDirectTopicNamesTheFollower(t *testing.T) {
	flows := []Flow{{Follower: 2, Samples: seconds(10, 100, 0, "")}, {Follower: 3, Samples: seconds(10, 0, 100, Disabled)}}
	require.Equal(t, "follower 3: "+Disabled.Summary(), DirectTopics(flows, nil, "")[0].Cause.Detail)
}

func TestDetailsSeparateProblems(t *testing.T) {
	h := Merge(map[int32]Report{
		1: {Failure: "refused", NeedsDaemon: true}, 2: {Failure: "denied", NeedsDaemon: true},
		3: {Failure: "refused", NeedsDaemon: true},
	})
	require.Equal(t, "FAILING 0 no_daemon[1 3] [] no_daemon[2] []", summarize(h))
}

func TestSelectorNeedsNoDaemon(t *testing.T) {
	agent := Report{Failure: "no daemon", Clients: &walbridgev1.ClientTraffic{
		SelectorEnabled: true, PerSecond: &walbridgev1.ClientBytes{ConsumedAvoided: 3},
	}}
	reports := map[int32]Report{1: agent, 2: agent, 3: {Failure: "no agent"}}
	require.Equal(t, "DISABLED 0", summarize(Merge(reports)))
	require.Equal(t, map[int32]string{3: "no agent"}, Merge(reports).Missing)
	require.True(t, SumClients(reports).SelectorEnabled)
	require.Equal(t, 6.0, SumClients(reports).PerSecond.ConsumedAvoided)

	reports[3] = Report{Status: &walbridgev1.RelayStatus{Enabled: true}}
	require.Len(t, Merge(reports).Missing, 2, "the relay's figures are incomplete")
}

func TestClusterHasTheLatestChange(t *testing.T) {
	report := func(seconds *float64) Report {
		return Report{
			Status:  &walbridgev1.RelayStatus{Health: &walbridgev1.RelayHealth{SecondsSinceChange: seconds}},
			Clients: &walbridgev1.ClientTraffic{SecondsSinceChange: seconds},
		}
	}
	reports := map[int32]Report{1: report(nil), 2: {Failure: "refused"}}
	require.Nil(t, Merge(reports).SecondsSinceChange)
	require.Nil(t, SumClients(reports).SecondsSinceChange)
	reports[3] = report(new(4.0))
	reports[4] = report(new(90.0))
	require.Equal(t, 4.0, Merge(reports).GetSecondsSinceChange())
	require.Equal(t, 4.0, SumClients(reports).GetSecondsSinceChange())
}
