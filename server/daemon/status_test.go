package daemon_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/test/bufconn"

	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/internal/feature"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/rpc/agenttest"
)

// An idle daemon has no failed write from which it could know that a bucket has vanished.
func TestStatusChecksIdleBuckets(t *testing.T) {
	r := start(t, nil)
	check := func() *walbridgev1.GetStatusResponse {
		_, err := r.client.ReportAgent(t.Context(), &walbridgev1.ReportAgentRequest{})
		require.NoError(t, err)
		status, err := r.client.GetStatus(t.Context(), &walbridgev1.GetStatusRequest{CheckBuckets: true})
		require.NoError(t, err)
		return status
	}
	require.True(t, check().GetHealthy())

	r.plans[1].Set(faulty.Faults{Fail: 1}, faulty.Read)
	status := check()
	require.False(t, status.GetHealthy())
	require.Equal(t, walbridgev1.ZoneState_ZONE_STATE_HEALTHY, status.GetZones()[0].GetState())
	require.NotEqual(t, walbridgev1.ZoneState_ZONE_STATE_HEALTHY, status.GetZones()[1].GetState())
	require.NotEmpty(t, status.GetZones()[1].GetLastError())
}

// The latency is that of the quorum, so one slow bucket does not raise it. It covers only the last minute.
func TestStatusShowsSlowWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slow, warning = 250 * time.Millisecond, "slow writes delay synchronous acks"
		r := startOn(t, bufconn.Listen(1<<20), nil)
		statusAfterUploads := func() *walbridgev1.GetStatusResponse {
			time.Sleep(time.Minute)
			require.Nil(t, r.status(t).GetMeanWriteLatency())
			for range 10 {
				r.upload(t)
			}
			report := &walbridgev1.AgentReport{SyncPartitions: []*walbridgev1.SyncPartition{{Topic: "orders"}}}
			_, err := r.client.ReportAgent(t.Context(), &walbridgev1.ReportAgentRequest{Report: report})
			require.NoError(t, err)
			return r.status(t)
		}
		r.plans[0].Set(faulty.Faults{Latency: faulty.Constant(slow)}, faulty.Append)
		status := statusAfterUploads()
		require.Zero(t, status.GetMeanWriteLatency().AsDuration())
		require.NotContains(t, status.GetWarnings(), warning)

		r.plans[1].Set(faulty.Faults{Latency: faulty.Constant(slow)}, faulty.Append)
		status = statusAfterUploads()
		require.Equal(t, slow, status.GetMeanWriteLatency().AsDuration())
		require.Contains(t, status.GetWarnings(), warning)
	})
}

// No upload needs the archive, so only a check notices that every recovery would fail.
func TestStatusChecksTheArchive(t *testing.T) {
	plan := faulty.NewPlan(1)
	r := start(t, func(o *daemon.Options) { o.Archive = faulty.Wrap(mem.New(mem.Options{}), plan) })
	check := func() *walbridgev1.GetStatusResponse {
		state := agenttest.State(feature.Backup)
		state.Selections = []*walbridgev1.SelectedTopics{{Property: "list", Feature: feature.Backup, UnmatchedPatterns: []string{"typo"}}}
		_, err := r.client.ReportAgent(t.Context(), &walbridgev1.ReportAgentRequest{State: state})
		require.NoError(t, err)
		status, err := r.client.GetStatus(t.Context(), &walbridgev1.GetStatusRequest{CheckBuckets: true})
		require.NoError(t, err)
		return status
	}
	require.NotContains(t, check().GetFaults(), "the archive is unavailable")
	require.Contains(t, check().GetWarnings(), "a pattern in list matches no topic")

	plan.Set(faulty.Faults{Fail: 1}, faulty.Read)
	require.Contains(t, check().GetFaults(), "the archive is unavailable")

	plan.Set(faulty.Faults{}, faulty.Read)
	eventually(t, "the archive has recovered", func() bool { return check().GetHealthy() })
}
