package daemon_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/faulty"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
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
