package status

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/internal/shell/shelltest"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/report/plan"
	"github.com/walbridge/walbridge/server/relay/health"
)

func TestRemediesAreShellScripts(t *testing.T) {
	options := TextOptions{
		WholeCluster: true,
		SetCommand:   func(key, value string) string { return plan.ToolOptions{}.Set(key, value).Command },
	}
	remedyLine := regexp.MustCompile(`(?m)^.*REMEDY.*\n`)
	for _, name := range shelltest.HostileNames {
		cause := func(reason string) *walbridgev1.RelayCause {
			return &walbridgev1.RelayCause{Reason: reason, Remedy: "REMEDY " + name}
		}
		topic := &walbridgev1.DirectTopic{Topic: name, BytesPerSecond: 1e6, RelayTopics: name, Cause: cause("topic")}
		health := &walbridgev1.RelayHealth{
			Problems:     []*walbridgev1.RelayProblem{{Cause: cause("problem")}},
			Flows:        []*walbridgev1.RelayFlow{{Traffic: &walbridgev1.RelayTraffic{ReplicatedBytesPerSecond: 1}, Cause: cause("flow")}},
			DirectTopics: []*walbridgev1.DirectTopic{topic, topic},
			BucketRoutes: map[int32]*walbridgev1.BucketRoute{
				1: {State: walbridgev1.BucketRouteState_BUCKET_ROUTE_STATE_NAT, Detail: "NAT", Remedy: "REMEDY " + name},
			},
		}
		var out strings.Builder
		status := &walbridgev1.GetStatusResponse{Healthy: true, Relay: &walbridgev1.RelayStatus{Health: health}}
		require.NoError(t, WriteText(&out, status, options))

		remedies := remedyLine.FindAllString(out.String(), -1)
		require.Len(t, remedies, 4)
		require.Zero(t, shelltest.Run(t, strings.Join(remedies, "")))

		sections := strings.Split(out.String(), "\n\n")
		require.Equal(t, 1, shelltest.Run(t, sections[len(sections)-1]))
	}
}

// Only broker 1 has the relay enabled. Its problem must not hide that broker 2 has the same failure.
func TestProblemHidesOnlyItsOwnBrokers(t *testing.T) {
	nat := &walbridgev1.BucketRoute{State: walbridgev1.BucketRouteState_BUCKET_ROUTE_STATE_NAT, Detail: "through nat-1"}
	behindNAT := func(broker int32) health.Report {
		own := health.Assess(health.Observation{Broker: broker, AgentConnected: true, Enabled: broker == 1, BucketRoute: nat})
		return health.Report{Status: &walbridgev1.RelayStatus{Enabled: broker == 1, Health: own}}
	}
	text := writeText(t, TextOptions{WholeCluster: true}, merge(map[int32]health.Report{1: behindNAT(1), 2: behindNAT(2)}))
	require.Contains(t, text, "leader 1: through nat-1")
	require.Contains(t, text, "brokers [2]: ")

	reports := map[int32]health.Report{1: {Failure: "refused", NeedsDaemon: true}, 2: {Failure: "refused"}}
	text = writeText(t, TextOptions{WholeCluster: true}, merge(reports))
	require.Contains(t, text, "leader 1: refused")
	require.Contains(t, text, "broker 2 is not included: refused")
}
