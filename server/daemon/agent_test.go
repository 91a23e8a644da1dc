package daemon_test

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/daemon"
)

// Status and metrics show the agent's last report.
func TestAgentReports(t *testing.T) {
	registry := prometheus.NewRegistry()
	r := start(t, func(o *daemon.Options) { o.Registerer = registry })
	if st := r.status(t); st.Agent != nil || !st.GetHealthy() {
		t.Errorf("before a report: %v", st)
	}
	var last *walbridgev1.AgentReport
	for n := range uint64(2) {
		last = &walbridgev1.AgentReport{
			AgentVersion: "1.2", KafkaVersion: "4.0.2", LogDirs: []string{"/var/lib/kafka"},
			Partitions: 12, LagRecords: n,
			IneligiblePartitions: []*walbridgev1.IneligiblePartition{{Topic: "compacted", Reason: "is compacted"}},
			Unrestorable:         []string{"orders-1"},
		}
		_, err := r.client.ReportAgent(t.Context(), &walbridgev1.ReportAgentRequest{
			ClusterId: cluster, BrokerId: broker, Report: last,
		})
		require.NoError(t, err)
	}
	st := r.status(t)
	if !proto.Equal(st.GetAgent().GetReport(), last) || st.GetAgent().GetTime() == nil || !st.GetHealthy() {
		t.Errorf("got %v, want %v", st.GetAgent(), last)
	}
	families, err := registry.Gather()
	require.NoError(t, err)
	got := map[string]float64{}
	for _, f := range families {
		got[f.GetName()] = f.GetMetric()[0].GetGauge().GetValue()
	}
	for name, want := range map[string]float64{
		"partitions": 12, "lag_records": 1, "ineligible_partitions": 1, "unrestorable_partitions": 1, "identity_mismatch": 0,
	} {
		if v, ok := got["walbridge_agent_"+name]; !ok || v != want {
			t.Errorf("walbridge_agent_%s is %v, want %v", name, v, want)
		}
	}
	_, err = r.client.ReportAgent(t.Context(), &walbridgev1.ReportAgentRequest{ClusterId: cluster, BrokerId: broker})
	wantError(t, err, codes.InvalidArgument, "INVALID")
}

// Requests from another broker are rejected and make the daemon unhealthy. Each distinct mismatch is logged once.
func TestIdentityMismatch(t *testing.T) {
	s := section(100)
	for name, send := range map[string]func(r *testDaemon, cluster string, broker int32) error{
		"copy": func(r *testDaemon, cluster string, broker int32) error {
			h := header(s)
			h.ClusterId, h.BrokerId = cluster, broker
			_, err := r.copySections(t.Context(), h, 100, s)
			return err
		},
		"report": func(r *testDaemon, cluster string, broker int32) error {
			_, err := r.client.ReportAgent(t.Context(), &walbridgev1.ReportAgentRequest{
				ClusterId: cluster, BrokerId: broker, Report: &walbridgev1.AgentReport{},
			})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			var log lockedBuffer
			r := start(t, func(o *daemon.Options) { o.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
			for range 3 {
				wantError(t, send(r, "other", broker), codes.FailedPrecondition, "IDENTITY")
				wantError(t, send(r, cluster, broker+1), codes.FailedPrecondition, "IDENTITY")
			}
			st := r.status(t)
			if st.GetHealthy() || !strings.Contains(st.GetAgent().GetIdentityMismatch(), "broker 8 of cluster") ||
				st.GetAgent().Report != nil {
				t.Errorf("got %v", st)
			}
			if n := strings.Count(log.String(), "level=WARN msg=\"broker rejected"); n != 2 {
				t.Errorf("logged %d times, want 2: %s", n, log.String())
			}
		})
	}
}

func (r *testDaemon) status(t *testing.T) *walbridgev1.GetStatusResponse {
	t.Helper()
	st, err := r.client.GetStatus(t.Context(), &walbridgev1.GetStatusRequest{})
	require.NoError(t, err)
	return st
}

type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}
