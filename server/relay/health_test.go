package relay_test

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/faulty"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
	"github.com/walbridge/walbridge/server/relay/relaytest"
)

// fetchDirectly makes the follower report 2,000 direct bytes per second for two windows, and returns its health.
func (f *fixture) fetchDirectly() *walbridgev1.RelayHealth {
	f.t.Helper()
	f.follower.Metadata.Fetched = []*walbridgev1.FetchedTraffic{
		{Leader: 1, DirectResponses: 1, DirectBytes: map[string]uint64{relaytest.Topic: 1000}},
	}
	f.report(f.follower)
	advance(2 * health.Window * health.Interval)
	return f.follower.Relay.StatusOf(f.t.Context(), walbridgev1.RelayScope_RELAY_SCOPE_BROKER).Health
}

// requireProblem checks that direct fetches from the leader make the follower fail for the reason.
func (f *fixture) requireProblem(reason health.Reason) {
	f.t.Helper()
	problems := f.fetchDirectly().Problems
	require.Len(f.t, problems, 1)
	require.EqualValues(f.t, reason, problems[0].Cause.Reason, problems[0].Cause.Detail)
}

func TestCausesOfDirectFetches(t *testing.T) {
	topic := func(f *fixture) *walbridgev1.TopicTraffic { return f.leader.Metadata.Traffic.Topics[0] }
	cooldown := func(cause string) func(*fixture) {
		return func(f *fixture) {
			f.follower.Metadata.Fallbacks = map[int32]string{1: "fallback with a 60 s cooldown: " + cause}
		}
	}
	for reason, cause := range map[health.Reason]func(*fixture){
		health.Disabled: func(f *fixture) { f.follower.Metadata.Enabled = false },
		health.Fenced:   func(f *fixture) { f.follower.Metadata.Brokers[0].Fenced = true },
		health.CatchUp:  func(f *fixture) { topic(f).Followers[0].LaggingPartitions = []int32{0} },
		health.Policy: func(f *fixture) {
			topic(f).Rule = walbridgev1.TopicRule_TOPIC_RULE_EXCLUDED
			cooldown("a fetch is overdue")(f)
		},
		health.NotMoved:         func(*fixture) {},
		health.NoRack:           func(f *fixture) { f.follower.Metadata.Brokers[0].Rack = "" },
		health.Incompatible:     cooldown("metadata.version is too old: fetches carry no broker epoch"),
		health.Authentication:   func(f *fixture) { f.leader.Metadata.SecurityProtocol = "SASL_PLAINTEXT" },
		health.Slow:             cooldown("a fetch is overdue"),
		health.StoreUnavailable: cooldown("the leader's daemon cannot write to any bucket in time"),
	} {
		var log bytes.Buffer
		faults := map[bool]int{true: 1}[reason.IsFault()]
		runCluster(t, string(reason), func(t *testing.T, f *fixture) {
			cause(f)
			f.report(f.leader)
			h := f.fetchDirectly()
			require.Len(t, h.Flows, 1)
			require.EqualValues(t, reason, h.Flows[0].Cause.Reason)
			require.Equal(t, reason.IsFault(), h.Verdict == walbridgev1.RelayVerdict_RELAY_VERDICT_FAILING)
			require.InDelta(t, 2000, h.Traffic.CrossAzBytesPerSecond, 100)
			require.Equal(t, reason != health.Fenced, h.DirectTopics[0].Cause.Remedy != "")
			require.Contains(t, scrape(f.follower), fmt.Sprint("failing ", faults))
		}, func(o *relaytest.Options) {
			o.Logger = slog.New(slog.NewTextHandler(io.MultiWriter(&log, t.Output()), nil))
		})
		require.Equal(t, faults, bytes.Count(log.Bytes(), []byte("relay: failing")), reason)
	}
	runCluster(t, "different secrets", func(_ *testing.T, f *fixture) {
		f.follower.Metadata.Credentials = &walbridgev1.Credentials{Secret: secret + "x"}
		f.report(f.follower)
		f.setLeaderHung(true) // Makes the link reconnect.
		advance(time.Second)
		f.setLeaderHung(false)
		f.requireProblem(health.Authentication)
	}, (&security{t: t, protocol: "SASL_PLAINTEXT"}).apply)
	runCluster(t, "hung daemon", func(_ *testing.T, f *fixture) {
		f.setLeaderHung(true)
		f.requireProblem(health.Slow)
	})
	runCluster(t, "dead daemon", func(_ *testing.T, f *fixture) {
		f.leader.Stop()
		f.requireProblem(health.PeerUnreachable)
	})
	runCluster(t, "a rejected connection explains the cooldown", func(t *testing.T, f *fixture) {
		f.leader.Metadata.Brokers[0].Port = 1
		f.report(f.leader)
		_, err := f.tryFetch(nil)
		require.Error(t, err)
		cooldown("a relayed request failed")(f)
		f.requireProblem(health.BrokerRejected)
	})
	runCluster(t, "same rack", func(t *testing.T, f *fixture) {
		f.leader.Metadata.Brokers[0].Rack = f.leader.Metadata.Brokers[1].Rack
		f.report(f.leader)
		h := f.fetchDirectly()
		require.Equal(t, walbridgev1.RelayVerdict_RELAY_VERDICT_IDLE, h.Verdict)
		require.Empty(t, h.Missing)
	})
}

func TestHealthOfRelayedFetches(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		fetch := func() *walbridgev1.RelayHealth {
			for range 10 * health.Window {
				f.fetchNext()
				advance(health.Interval / 10)
			}
			advance(health.Interval)
			return f.Hosts[2].Relay.StatusOf(t.Context(), walbridgev1.RelayScope_RELAY_SCOPE_CLUSTER).Health
		}
		h := fetch()
		require.Equal(t, walbridgev1.RelayVerdict_RELAY_VERDICT_WORKING, h.Verdict)
		require.EqualValues(t, 10*health.Window*fetchBytes, h.Traffic.ReplicatedBytes)
		require.InDelta(t, 0.98, h.Traffic.AvoidedRatio, 0.02)
		require.Subset(t, scrape(f.follower),
			[]string{`replicated_bytes_total{leader="1"} 1.4e+06`, "agent_connected 1"})

		f.faults.Set(faulty.Faults{Corrupt: 1}, faulty.Read)
		h = fetch()
		require.Len(t, h.Problems, 1)
		require.Contains(t, []string{"read_failed", "store_unavailable"}, h.Problems[0].Cause.Reason)
		require.Contains(t, scrape(f.leader), "failing 1")
	}, func(o *relaytest.Options) { o.Hosts, o.Zones = 3, o.Zones[:1] })
}
