package main

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/backends/s3/ec2test"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/client/daemonclient"
	"github.com/walbridge/walbridge/command/daemonconfig"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/internal/feature"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/rpc/agenttest"
)

var (
	behindNAT    = ec2test.State{Subnet: "subnet-b"}
	withEndpoint = ec2test.State{Subnet: "subnet-a"}
	withoutIAM   = ec2test.State{Subnet: "subnet-b", DeniedAction: "DescribeRouteTables"}
)

const natRemedy = "# create a gateway endpoint for com.amazonaws.us-east-1.s3express in vpc-1, and associate it with rtb-main"

// awsHost is a daemon with the binary's own dependencies, on a fake EC2 instance with a fake directory bucket.
type awsHost struct {
	ec2     *ec2test.Server
	s3      *s3test.Server
	metrics *prometheus.Registry
	target  string
	agent   agenttest.Agent
}

// newAWSHost starts the fakes, but not the daemon.
func newAWSHost(t *testing.T, state ec2test.State) *awsHost {
	bucket, err := s3test.Start(s3test.Options{OnViolation: t.Errorf})
	require.NoError(t, err)
	t.Cleanup(bucket.Close)
	return &awsHost{ec2: ec2test.Start(t, s3test.AccessKey, s3test.SecretKey, state), s3: bucket}
}

// start runs the daemon. The bucket's URL ends with query, and the relay's section has the additional setting.
func (h *awsHost) start(t *testing.T, query, setting string) {
	h.target = "unix://" + t.TempDir() + "/s"
	path := writeFile(t, fmt.Sprintf(`{cluster_id: cluster, broker_id: 1, listen: %q, log: {level: error},
zones: [{name: a, url: "s3://%s?region=us-east-1%s"}], relay: {latency_target: 500ms, %s}}`,
		h.target, h.s3.Bucket(), query, setting))
	c, err := daemonconfig.Load(path)
	require.NoError(t, err)
	env := daemonEnvironment(path)
	h.metrics = env.Registry
	env.RouteCheckInterval = 50 * time.Millisecond
	// Only the bucket's own requests go to the fake. The route check sees the URL of a bucket in AWS.
	env.OpenBucket = func(bucketURL string, timeout time.Duration, logger *slog.Logger) backends.Bucket {
		return registry.OpenLazy(strings.TrimSuffix(bucketURL, query)+"&endpoint="+h.s3.URL(), timeout, logger)
	}
	done := make(chan error, 1)
	go func() { done <- daemon.Main(t.Context(), c, env) }()
	t.Cleanup(func() { require.NoError(t, <-done) })
}

// connectAgent waits until the daemon is ready, and opens a session that has the relay enabled.
func (h *awsHost) connectAgent(t *testing.T) walbridgev1.AgentService_SessionClient {
	h.awaitStatus(t, func(_ int, text string) bool {
		return strings.Contains(text, "are available")
	})
	conn, err := daemonclient.Target(h.target).Dial()
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	h.agent = agenttest.Agent{Conn: conn, Broker: 1}
	go agenttest.KeepReporting(t.Context(), conn, agenttest.State(feature.Relay))
	session, err := walbridgev1.NewAgentServiceClient(conn).Session(t.Context())
	require.NoError(t, err)
	require.NoError(t, session.Send(h.agent.Report(&walbridgev1.FollowerTraffic{BrokerId: 2})))
	return session
}

// awaitStatus runs walbridge status until its exit code and its output match, and returns the output.
func (h *awsHost) awaitStatus(t *testing.T, matches func(code int, text string) bool) (text string) {
	t.Helper()
	require.NoError(t, await.Until(t.Context(), time.Minute, "the status matches", func(context.Context) error {
		var code int
		code, text, _ = walbridge(t, "status", "--target", h.target)
		if !matches(code, text) {
			return fmt.Errorf("exit code %d:\n%s", code, text)
		}
		return nil
	}))
	return text
}

func (h *awsHost) awaitStatusText(t *testing.T, wantCode int, want string) string {
	t.Helper()
	return h.awaitStatus(t, func(code int, text string) bool { return code == wantCode && strings.Contains(text, want) })
}

// awaitInlineReason waits until the session gives the agent this reason.
func awaitInlineReason(t *testing.T, session walbridgev1.AgentService_SessionClient, want string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; {
		response, err := session.Recv()
		require.NoError(t, err)
		if response.GetInlineReason() == want {
			return
		}
		require.True(t, time.Now().Before(deadline), "the reason is still %q", response.GetInlineReason())
	}
}

// routeStates returns the states for which the metric walbridge_bucket_route is set.
func (h *awsHost) routeStates(t *testing.T) (states []string) {
	families, err := h.metrics.Gather()
	require.NoError(t, err)
	for _, family := range families {
		if family.GetName() == "walbridge_bucket_route" {
			for _, metric := range family.GetMetric() {
				if metric.GetGauge().GetValue() != 0 {
					states = append(states, metric.GetLabel()[0].GetValue())
				}
			}
		}
	}
	return states
}

// frames returns the keys of the objects with records. The others are the daemon's claims and markers.
func (h *awsHost) frames() []string {
	return slices.DeleteFunc(h.s3.Keys(), func(key string) bool {
		content, _, _ := h.s3.Object(key)
		return len(content) < 100_000
	})
}

// wantRelayed checks that a batch is stored, and can be read.
func (h *awsHost) wantRelayed(t *testing.T) *walbridgev1.CopyLogSegmentDataResponse {
	t.Helper()
	batch := agenttest.Batch(300_000)
	stored, err := h.agent.Copy(t.Context(), batch)
	require.NoError(t, err)
	require.Empty(t, stored.GetInlineReason())
	require.NotEmpty(t, h.frames())
	read, err := h.agent.Fetch(t.Context(), stored)
	require.NoError(t, err)
	require.Equal(t, batch, read)
	return stored
}

func (h *awsHost) wantDeclined(t *testing.T) {
	t.Helper()
	before := h.frames()
	declined, err := h.agent.Copy(t.Context(), agenttest.Batch(300_000))
	require.NoError(t, err)
	require.Equal(t, "nat_route", declined.GetInlineReason())
	require.Equal(t, before, h.frames())
}

func TestNATRoute(t *testing.T) {
	t.Run("NAT gateway, repaired and broken again", func(t *testing.T) {
		h := newAWSHost(t, behindNAT)
		h.start(t, "", "")
		session := h.connectAgent(t)
		awaitInlineReason(t, session, "nat_route")
		h.wantDeclined(t)
		require.Empty(t, h.frames())
		text := h.awaitStatusText(t, exitFailed, natRemedy)
		require.Contains(t, text, "through nat-1")
		require.Equal(t, []string{"nat"}, h.routeStates(t))

		// Several checks fail, each of which makes seven requests.
		h.ec2.Set(withoutIAM)
		enough := h.ec2.Requests() + 30
		require.Eventually(t, func() bool { return h.ec2.Requests() > enough }, time.Minute, 10*time.Millisecond)
		h.wantDeclined(t)

		h.ec2.Set(withEndpoint)
		awaitInlineReason(t, session, "")
		stored := h.wantRelayed(t)
		h.awaitStatusText(t, exitOK, "verdict")

		h.ec2.Set(behindNAT)
		awaitInlineReason(t, session, "nat_route")
		h.wantDeclined(t)
		reads := h.s3.Bytes(s3test.GetObject)
		_, err := h.agent.Fetch(t.Context(), stored)
		require.ErrorContains(t, err, "through nat-1")
		require.Less(t, h.s3.Bytes(s3test.GetObject)-reads, int64(100_000), "the batch was read")
	})

	for name, tc := range map[string]struct {
		ec2            ec2test.State
		query, setting string
		state          []string
		notice         []string
	}{
		"gateway endpoint": {ec2: withEndpoint, state: []string{"free"}},
		"custom endpoint":  {ec2: behindNAT, query: "&endpoint=http://store.example"},
		"override": {
			ec2: behindNAT, setting: "allow_nat_route: true", state: []string{"nat_allowed"},
			notice: []string{"relay.allow_nat_route is true", natRemedy},
		},
		"no permission": {
			ec2: withoutIAM, state: []string{"unverified"},
			notice: []string{"unverified", "UnauthorizedOperation", "# on AWS, confirm"},
		},
		"no metadata": {
			ec2: ec2test.State{Hangs: true}, state: []string{"unverified"},
			notice: []string{"unverified", "its metadata is inaccessible", "# on AWS, confirm"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newAWSHost(t, tc.ec2)
			h.start(t, tc.query, tc.setting)
			awaitInlineReason(t, h.connectAgent(t), "")
			h.wantRelayed(t)
			require.Equal(t, tc.state, h.routeStates(t))
			text := h.awaitStatusText(t, exitOK, "verdict")
			for _, want := range tc.notice {
				require.Contains(t, text, want)
			}
			if tc.notice == nil {
				require.NotContains(t, text, "unverified")
				require.NotContains(t, text, "gateway")
			}
		})
	}
}

// The relay's objects are written without If-None-Match, and all others with it. The backup continues behind a NAT gateway.
func TestOnlyRelayOmitsCondition(t *testing.T) {
	h := newAWSHost(t, withEndpoint)
	h.start(t, "", "")
	session := h.connectAgent(t)
	awaitInlineReason(t, session, "")
	h.wantRelayed(t)
	relayed := h.frames()

	h.ec2.Set(behindNAT)
	awaitInlineReason(t, session, "nat_route")
	require.NoError(t, h.agent.BackUp(t.Context(), agenttest.Batch(300_000)))
	require.Len(t, h.frames(), len(relayed)+1)

	for _, key := range h.s3.Keys() {
		isConditional := h.s3.PutHeader(key).Get("If-None-Match") == "*"
		require.Equal(t, !slices.Contains(relayed, key), isConditional, key)
	}
}

// In a pod without a service account, the instance metadata does not respond.
func TestDaemonWithoutCredentials(t *testing.T) {
	h := newAWSHost(t, ec2test.State{Hangs: true})
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	h.start(t, "", "")
	h.awaitStatus(t, func(_ int, text string) bool {
		_, reason, _ := strings.Cut(text, "waiting for")
		reason, _, _ = strings.Cut(reason, "\n")
		return strings.Contains(reason, "give the pod a service account")
	})
}
